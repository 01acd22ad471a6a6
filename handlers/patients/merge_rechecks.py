"""Undo an automatic merge when the current records no longer satisfy the merge rule (rules 117, 119).

A merge is flagged for a recheck whenever its patient is recounted, and whenever another patient gets one of its ID numbers.
Each patient who was merged is judged against those who were there before, oldest merge first. So one wrong spelling can leave,
while the others stay.

For example, the system merged Jon Smith and then Jonh Smith into John Smith, only because of a shared driver's license. If a
pharmacy revises that number out of Jonh's records, he becomes a patient of his own again, and Jon stays merged.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence, Set
from datetime import datetime
from typing import Final, NamedTuple

from handlers.patients.keys import extract_keys
from handlers.patients.match_evidence import is_supported
from handlers.patients.merge_rule import MergeEvidence, load_merge_evidence
from handlers.patients.persons import load_patients
from handlers.patients.undone_merges import describe_likeness, divide_patient
from store.contract import Transaction
from store.operations import audit
from store.operations.audit import AuditEntry, AuditKeys
from store.operations.recording import Recording
from store.patients import merge_checks, patients, proposals
from store.patients.patients import KEY_DIGITS, SYSTEM, Decision, Move
from store.patients.proposals import Proposal

_MIX_UP_EVIDENCE: Final = "an automatic merge lost its evidence after an administrator merged this patient"


class _Step(NamedTuple):
    """One patient's part in an automatic merge."""

    move: Move
    moved_ids: Set[str]
    earlier_ids: Set[str]
    """The IDs that the surviving patient had by then."""
    has_later_decision: bool
    """Whether an administrator has merged the combined patient with another."""


class _Doubt(NamedTuple):
    """A step that the records no longer support."""

    step: _Step
    reason_not_to_merge: str
    dependent_matches: Sequence[Proposal]
    """The matches whose patients would be separate without the step."""
    evidence: Set[str]
    """What the two patients still have in common."""

    @property
    def can_be_undone(self) -> bool:
        """Return whether undoing the step would overrule no administrator."""
        return all(match.decided_by == SYSTEM for match in self.dependent_matches)


class Recheck(NamedTuple):
    """The result of checking the automatic merges of one patient."""

    match: Proposal
    patient_id: str
    matches: Sequence[Proposal]
    """All of the patient's merged matches."""
    rare_homes: Set[str]
    """The hashes of the addresses and phone numbers that are rare enough to support a merge."""
    doubts: Sequence[_Doubt]


async def recheck_next_merge(tx: Transaction) -> Recheck | None:
    """Check the oldest flagged merge, or return None if there is none. This writes nothing."""
    match = await merge_checks.find_unchecked_merge(tx)
    return None if match is None else await _recheck(tx, match)


async def apply_recheck(tx: Transaction, recheck: Recheck, *, audit_keys: AuditKeys, now: datetime) -> None:
    """Undo the first merge that has lost its evidence, or store that the merges were checked."""
    if recheck.doubts:
        await patients.lock_decisions(tx)
        recheck = await _recheck(tx, recheck.match)  # An administrator may have decided meanwhile.
    for doubt in recheck.doubts:
        if doubt.step.has_later_decision:  # That decision may have rested on the doubtful records.
            await proposals.propose_mix_up(tx, recheck.patient_id, [_MIX_UP_EVIDENCE], now=now)
        if doubt.can_be_undone:
            await _undo(tx, recheck.patient_id, doubt, audit_keys, now)
            return  # The recount flags the remaining merges again.
    checked_numbers = {match.no for match in (recheck.match, *recheck.matches) if match.has_automatic_merge}
    for number in sorted(checked_numbers):
        await merge_checks.mark_merge_checked(tx, number, recheck.rare_homes)


async def _recheck(tx: Transaction, match: Proposal) -> Recheck:
    patient_id = await patients.find_patient_id(tx, match.patient_id)
    unmerged_ids = (await patients.load_keys(tx, [patient_id]))[patient_id]
    matches = await proposals.load_matches(tx, [patient_id], "merged")
    evidence = await _load_evidence(tx, patient_id, matches)
    moves = await patients.load_current_moves(tx, unmerged_ids)
    steps = _list_automatic_steps(unmerged_ids, moves)
    doubts = [doubt for step in steps if (doubt := _find_doubt(step, evidence, matches))]
    return Recheck(match, patient_id, matches, evidence.list_rare_homes(), doubts)


def _find_doubt(step: _Step, evidence: MergeEvidence, matches: Sequence[Proposal]) -> _Doubt | None:
    """Return None if a step still satisfies the merge rule, or if an administrator has confirmed it."""
    moved_keys, earlier_keys = extract_keys(step.moved_ids), extract_keys(step.earlier_ids)
    reason_not_to_merge = evidence.find_obstacle(moved_keys, earlier_keys)
    dependent_matches = [match for match in matches if _depends_on(match, step)]
    if not reason_not_to_merge or any(map(_is_confirmed_by_administrator, dependent_matches)):
        return None
    return _Doubt(step, reason_not_to_merge, dependent_matches, describe_likeness(evidence, moved_keys, earlier_keys))


def _depends_on(match: Proposal, step: _Step) -> bool:
    """Return whether a step moved exactly one of a match's two patients."""
    return (match.patient_id in step.moved_ids) != (match.other_id in step.moved_ids)


def _is_confirmed_by_administrator(match: Proposal) -> bool:
    return match.has_automatic_merge and match.decided_by != SYSTEM


async def _load_evidence(tx: Transaction, patient_id: str, matches: Sequence[Proposal]) -> MergeEvidence:
    """Return a merged patient's evidence, in which an address or phone number that was once rare still counts."""
    loaded = await load_patients(tx, [patient_id[:KEY_DIGITS]])
    people = [person for person in loaded if person.decided_id == patient_id and not person.is_animal]
    evidence = await load_merge_evidence(tx, [entry for person in people for entry in person.entries])
    rare_homes = await merge_checks.load_rare_homes(tx, [match.no for match in matches])
    if rare_homes is None:  # Release 0.7.0 stored none. Without a shared ID number, it merged only on a rare one.
        had_number = any("same identity number" in match.evidence for match in matches)
        rare_homes = set() if had_number else set(evidence.list_homes())
    evidence.treat_as_rare(rare_homes)
    return evidence


def _list_automatic_steps(unmerged_ids: Sequence[str], moves: Sequence[Move]) -> Iterator[_Step]:
    """Replay the merges that made a patient, and yield those of the system."""
    moves_by_source: dict[str, list[Move]] = defaultdict(list)
    for move in moves:
        moves_by_source[move.from_patient_id].append(move)
    owners = {unmerged_id: unmerged_id for unmerged_id in unmerged_ids}
    for merge in moves_by_source.values():  # A merge has one move for each ID of the patient who was merged.
        move = merge[0]
        moved_ids = {key_move.patient_key for key_move in merge}
        if move.is_automatic:
            earlier_ids = {unmerged_id for unmerged_id, owner in owners.items() if owner == move.to_patient_id}
            has_later_decision = any(later.no > move.no and not later.is_automatic for later in moves)
            yield _Step(move, moved_ids, earlier_ids, has_later_decision)
        owners |= dict.fromkeys(moved_ids, move.to_patient_id)


async def _undo(tx: Transaction, patient_id: str, doubt: _Doubt, audit_keys: AuditKeys, now: datetime) -> None:
    """Take a patient out of a merge. The match is pending again if the records still suggest it (rule 60)."""
    source_id = doubt.step.move.from_patient_id
    explanation = f"automatic merge undone because {doubt.reason_not_to_merge}"
    decision = Decision(by=SYSTEM, reason=f"{explanation.capitalize()}.", now=now, seq=doubt.step.move.seq)
    recording_tx = Recording(tx, audit_keys.first)
    affected_ids = await patients.undo_merges(recording_tx, "undone", decision, patient=source_id)
    for match in doubt.dependent_matches:
        await proposals.end_merge(recording_tx, match, {*doubt.evidence, explanation}, decision)
        if await is_supported(tx, match):
            await proposals.reopen_ended(recording_tx, match.no, now=now)
    await divide_patient(recording_tx, affected_ids, decision)
    entry = AuditEntry(
        actor="pmp",
        act="patient.merge_undone",
        outcome="done",
        record=" ".join(sorted((patient_id, source_id))),
        changes=recording_tx.changes,
    )
    await audit.append(tx, [entry], now=now, keys=audit_keys)
