"""Describe a patient whom a search found."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date
from typing import Final

from handlers.patients.model import ComparisonResult, Likeness
from handlers.patients.names import parse_generation, repair_encoding
from handlers.patients.namesakes import read_animal_name, select_distinct_records
from handlers.patients.persons import LoadedPatient
from messages.history_report import ListedPerson
from store.patients.identities import Identity

_MIDDLE_NAME: Final = "PAT09"
_NAME_SUFFIX: Final = "PAT11"
_CITY: Final = "PAT14"


@dataclass(frozen=True, slots=True)
class Match:
    """A patient whom the user may mean."""

    patient_id: str
    identity: Identity
    """The spelling that fits best."""
    points: float
    """The score: the matching model's bits for a person, or points for an animal."""
    is_exact: bool
    town: str = ""
    """The city in the newest fill."""
    middle_name: str = ""
    animal_name: str | None = None
    likeness: Likeness | None = None
    """How sure it is that this is the same person as another patient in the result."""
    verdict: ComparisonResult | None = None
    """The comparison result, which says which fields agree and which differ."""

    def shown(self, no: int) -> ListedPerson:
        """Return what the user sees of this patient. ``no`` is the patient's number in the list."""
        identity = self.identity
        return ListedPerson(
            no=no,
            last_name=identity.last_name,
            first_name=identity.first_name,
            date_of_birth=date.fromisoformat(identity.born_on),
            gender=identity.gender,
            town=self.town,
            is_exact=self.is_exact,
            middle_name=self.middle_name,
            animal_name=self.animal_name,
            likeness=self.likeness,
            agrees=None if self.verdict is None else self.verdict.agrees,
            differs=None if self.verdict is None else self.verdict.differs,
        )


def build_match(patient: LoadedPatient, identity: Identity, score: float, *, is_exact: bool) -> Match:
    """Return the patient as a match, under the spelling ``identity``."""
    # The entries are the patient's records, oldest first. Their ``traits`` have the words of the middle name and the suffix as a
    # number (``generation``), and ``original`` reads a submitted field.
    newest = patient.entries[-1]
    # A suffix such as Jr. may be the only difference between two people in a list, so add it to the name.
    if newest.traits.generation and not parse_generation(identity.last_name):
        suffix = newest.original(_NAME_SUFFIX).upper()
        identity = identity._replace(last_name=f"{identity.last_name} {suffix}".strip())
    # This keeps one record for each distinct set of patient details, as they were submitted.
    distinct_entries = select_distinct_records(reversed(patient.entries))
    with_longest_middle = max(distinct_entries, key=lambda entry: len("".join(entry.traits.middle)))
    middle_name = ""
    if with_longest_middle.traits.middle:
        # ``repair_encoding`` corrects text that was stored in the wrong character set.
        middle_name = repair_encoding(with_longest_middle.original(_MIDDLE_NAME)).upper()
    return Match(
        patient_id=patient.patient_id,
        identity=identity,
        points=score,
        is_exact=is_exact,
        town=repair_encoding(newest.original(_CITY)),
        middle_name=middle_name,
        animal_name=read_animal_name(newest.row["species"], newest.original),
    )
