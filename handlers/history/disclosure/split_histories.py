"""Warn an administrator that a report would lack fills that are probably the same patient's (rule 85).

A clinician's report lists the other records. An investigator or a patient must learn nothing about other people, so the
administrator who approves the request, or makes the copy, is told instead, and can decide the match first.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from handlers.context import AnyContext
from handlers.history.disclosure.requested_patient import find_approved_patient
from handlers.patients.candidates import LISTED_MAX
from handlers.patients.matches import Match
from handlers.patients.persons import LoadedPatient
from handlers.patients.search import Search
from messages.history import Animal, Criteria
from store.dispensing import number_holders
from store.history.requests import Request
from store.patients import proposals

_EVIDENCE: Final = "similar records in a search"
_APPROVAL_WARNING: Final = (
    "Another record probably belongs to this patient, and the report would not include its fills. Review the possible patient "
    "match before you approve the request, because a later merge does not extend the approval. Do not tell the investigator "
    "about the other record."
)
_COPY_WARNING: Final = (
    "Another record probably belongs to this patient, and this copy does not include its fills. Review the possible patient "
    "match before you give the patient the copy. If you merge the records, make a new copy."
)


class SplitWarning(NamedTuple):
    """A warning for an administrator. Both values are None if the history does not seem to be split."""

    text: str | None = None
    matches: tuple[int, ...] | None = None
    """The numbers of the possible patient matches to decide."""


class _Pair(NamedTuple):
    patient: LoadedPatient
    other: LoadedPatient


async def check_approval(context: AnyContext, request: Request) -> SplitWarning:
    """Return the warning about an investigator's pending request, for whichever patient the investigator could get."""
    criteria = Criteria.model_validate_json(request.criteria)
    animal = Animal.model_validate_json(request.animal) if request.animal else None
    offered = await find_approved_patient(Search(context.tx), criteria, animal)
    # That search has dropped the hidden records. They may be what links two spellings, so a new search reads them again.
    search = Search(context.tx)
    pairs = []
    for match in _select_obtainable(offered):
        birth_dates = {criteria.date_of_birth.isoformat(), match.identity.born_on}
        pairs += await _find_pairs(search, match.patient_id, birth_dates)
    return await _propose_and_warn(context, await _drop_hidden_pairs(context, pairs), _APPROVAL_WARNING)


def _select_obtainable(offered: Sequence[Match]) -> Sequence[Match]:
    """Return the patients whose report the investigator could get: the only exact match, or else anyone on the list."""
    exact = [match for match in offered if match.is_exact]
    return exact if len(exact) == 1 else offered[:LISTED_MAX]


async def _drop_hidden_pairs(context: AnyContext, pairs: Sequence[_Pair]) -> list[_Pair]:
    """Drop each pair whose other patient has only a treatment program's fills, which would add nothing to the report."""
    numbers = {entry.row["dispenser"] for pair in pairs for entry in pair.other.entries}
    if not numbers:
        return []
    hidden_numbers = await number_holders.find_treatment_numbers(context.tx, numbers)
    return [pair for pair in pairs if any(entry.row["dispenser"] not in hidden_numbers for entry in pair.other.entries)]


async def check_copy(
    context: AnyContext, search: Search, patient_ids: Collection[str], birth_dates: Collection[str]
) -> SplitWarning:
    """Return the warning about a patient's copy that combines these patients."""
    pairs = [pair for patient_id in patient_ids for pair in await _find_pairs(search, patient_id, birth_dates)]
    left_out = [pair for pair in pairs if {pair.other.patient_id, pair.other.decided_id}.isdisjoint(patient_ids)]
    return await _propose_and_warn(context, left_out, _COPY_WARNING)


async def _find_pairs(search: Search, patient_id: str, birth_dates: Iterable[str]) -> list[_Pair]:
    """Return a patient with each other patient about whom a clinician would get a caution."""
    similar = await search.beside([patient_id], birth_dates)
    patient = next((one for one in search.known.values() if patient_id in (one.patient_id, one.decided_id)), None)
    others = [search.known[match.patient_id] for match in similar[:LISTED_MAX] if match.likeness != "weak"]
    return [_Pair(patient, other) for other in others] if patient else []


async def _propose_and_warn(context: AnyContext, pairs: Collection[_Pair], text: str) -> SplitWarning:
    """Make sure that the administrator has a possible match to decide for each pair, and return the warning about them."""
    if not pairs:
        return SplitWarning()
    numbers: set[int] = set()
    for pair in pairs:
        numbers.update(await _open_match(context, pair))
    return SplitWarning(text, tuple(sorted(numbers)))


async def _open_match(context: AnyContext, pair: _Pair) -> list[int]:
    """Return the open proposals about a pair. Propose the match if the search for duplicates has not done so yet."""
    patient_id, other_id = pair.patient.decided_id, pair.other.decided_id
    if patient_id == other_id:  # Namesakes under one ID are decided as a mix-up.
        other_id = ""
    stored = await proposals.load_by_patients(context.tx, patient_id, other_id)
    if not stored and not pair.patient.is_animal:
        evidence = [_EVIDENCE] if other_id else pair.patient.evidence
        await proposals.propose_match(context.tx, patient_id, other_id, evidence, now=context.now)
        stored = await proposals.load_by_patients(context.tx, patient_id, other_id)
    return [proposal.no for proposal in stored if proposal.state == "open"]
