"""Warn an administrator that a report would lack some of a patient's fills (rules 85, 97, 104).

A clinician's report lists the other records. An investigator or a patient must learn nothing about other people, so the
administrator who approves the request, or makes the copy, is told instead, and can decide the match first.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from handlers.context import AnyContext
from handlers.history.disclosure.approved_person import ApprovalChoice
from handlers.history.disclosure.mixed_records import find_blocking_mix_ups
from handlers.patients.candidates import LISTED_MAX
from handlers.patients.persons import LoadedPatient
from handlers.patients.search import Search
from messages.history import Criteria
from store.dispensing import number_holders
from store.history.requests import Request
from store.patients import proposals
from store.patients.patients import KEY_DIGITS

_EVIDENCE: Final = "similar records in a search"
_APPROVAL_WARNING: Final = (
    "Another record may belong to this patient, and the report would not include its fills. Review the possible patient "
    "match before you approve the request, because a later merge does not extend the approval. Do not tell the investigator "
    "about the other record."
)
_COPY_WARNING: Final = (
    "Another record may belong to this patient, and this copy does not include its fills. Review the possible patient "
    "match before you give the patient the copy. If you merge the records, make a new copy."
)
_ONLY_SIMILAR_WARNING: Final = (
    "No record matches this request exactly, so the report would say that no fills were found. Similar records exist, and an "
    "approval does not cover them. Have the investigator check the name, date of birth and other details, but do not tell the "
    "investigator about the other records."
)
_MIX_UP_WARNING: Final = (
    "The records may be two people's. Before you approve the request, decide whether to separate them."
)


class SplitWarning(NamedTuple):
    """A warning for an administrator. Both values are None if there is nothing to warn of."""

    text: str | None = None
    matches: tuple[int, ...] | None = None
    """The numbers of the possible patient matches to decide."""


class _Pair(NamedTuple):
    patient: LoadedPatient
    other: LoadedPatient


async def check_approval(
    context: AnyContext, request: Request, visible: Search, choice: ApprovalChoice
) -> SplitWarning:
    """Return the warning about an investigator's pending request, for whichever patient the administrator may approve."""
    if choice.has_similar and not choice.candidates:
        return SplitWarning(_ONLY_SIMILAR_WARNING)
    matches = choice.approvable
    if mix_ups := await find_blocking_mix_ups(context, [visible.known[match.patient_id] for match in matches]):
        return SplitWarning(_MIX_UP_WARNING, mix_ups)
    # The visible search has dropped the hidden records. They may be what links two spellings, so a new one reads them again.
    search = Search(context.tx)
    born_on = Criteria.model_validate_json(request.criteria).date_of_birth.isoformat()
    pairs = []
    for match in matches:
        pairs += await _find_pairs(search, match.patient_id, {born_on, match.identity.born_on})
    return await _propose_and_warn(context, await _drop_hidden_pairs(context, pairs), _APPROVAL_WARNING)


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
    patient = next(
        (person for person in search.known.values() if patient_id in (person.patient_id, person.decided_id)), None
    )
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
        was_separated = patient_id[:KEY_DIGITS] == other_id[:KEY_DIGITS]  # Only a move can join such a pair.
        evidence = [proposals.MOVED if was_separated else _EVIDENCE] if other_id else pair.patient.evidence
        await proposals.propose_match(context.tx, patient_id, other_id, evidence, now=context.now)
        stored = await proposals.load_by_patients(context.tx, patient_id, other_id)
    return [proposal.no for proposal in stored if proposal.state == "open"]
