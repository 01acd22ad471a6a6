"""Describe a patient whom a search found."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from handlers.patients.model import ComparisonResult, Likeness
from handlers.patients.names import parse_generation, repair_encoding
from handlers.patients.namesakes import ParsedRecord, read_animal_name, select_distinct_records
from handlers.patients.persons import LoadedPatient
from messages.history_report import ListedPerson
from store.patients.identities import Identity

_MIDDLE_NAME: Final = "PAT09"
_NAME_SUFFIX: Final = "PAT11"
_STREET: Final = "PAT12"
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
    address: str = ""
    """The street and ZIP code in the newest fill."""
    middle_name: str = ""
    animal_name: str | None = None
    likeness: Likeness | None = None
    """How sure it is that this is the same person as another patient in the result."""
    verdict: ComparisonResult | None = None
    """The comparison result, which says which fields agree and which differ."""
    fits_search: bool = False
    """Whether nothing differs from the search. Even so, records that fit several namesakes are not ``is_exact``."""

    @property
    def _label(self) -> tuple[str | None, ...]:
        name = self.identity.last_name, self.identity.first_name, self.middle_name, self.animal_name
        return *name, self.identity.born_on, self.identity.gender, self.town.upper()

    def shown(self, no: int, among: Sequence[Match] = ()) -> ListedPerson:
        """Return what the user sees of this patient in a list. It has the address only if another entry would look the same."""
        identity = self.identity
        has_double = any(other._label == self._label and other.address != self.address for other in among)
        return ListedPerson(
            no=no,
            last_name=identity.last_name,
            first_name=identity.first_name,
            date_of_birth=date.fromisoformat(identity.born_on),
            gender=identity.gender,
            town=self.town,
            addresses=(self.address,) if has_double and self.address else None,
            is_exact=self.is_exact or self.fits_search,
            middle_name=self.middle_name,
            animal_name=self.animal_name,
            likeness=self.likeness,
            agrees=None if self.verdict is None else self.verdict.agrees,
            differs=None if self.verdict is None else self.verdict.differs,
        )


def build_match(patient: LoadedPatient, identity: Identity, score: float, *, is_exact: bool) -> Match:
    """Return the patient as a match, under the spelling ``identity``."""
    newest = patient.entries[-1]
    return Match(
        patient_id=patient.patient_id,
        identity=_add_suffix(identity, newest),
        points=score,
        is_exact=is_exact,
        town=repair_encoding(newest.original(_CITY)),
        address=format_address(newest),
        middle_name=_choose_middle_name(patient),
        animal_name=read_animal_name(newest.row["species"], newest.original),
    )


def format_address(record: ParsedRecord) -> str:
    """Return a record's street and ZIP code, as in "12 ELM ST 06103"."""
    return f"{repair_encoding(record.original(_STREET))} {record.zip}".strip().upper()


def _add_suffix(identity: Identity, record: ParsedRecord) -> Identity:
    """Add a record's suffix, such as Jr., to the last name. It may be the only difference between two people in a list."""
    if not record.traits.generation or parse_generation(identity.last_name):
        return identity
    suffix = record.original(_NAME_SUFFIX).upper()
    return identity._replace(last_name=f"{identity.last_name} {suffix}".strip())


def _choose_middle_name(patient: LoadedPatient) -> str:
    """Return the longest middle name in a patient's records, because many have only an initial. It may be empty."""
    newest_first = select_distinct_records(reversed(patient.entries))
    record = max(newest_first, key=lambda entry: len("".join(entry.traits.middle)))
    return repair_encoding(record.original(_MIDDLE_NAME)).upper() if record.traits.middle else ""
