"""Undo an automatic merge when the current records no longer satisfy the merge rule (rules 117, 119).

A merge is flagged for a recheck whenever its patient is recounted, and whenever another patient gets one of its ID numbers.
Each patient who was merged is judged against those who were there before, oldest merge first. So one wrong spelling can leave,
while the others stay.

For example, the system merged Jon Smith and then Jonh Smith into John Smith, only because of a shared driver's license. If a
pharmacy revises that number out of Jonh's records, he becomes a patient of his own again, and Jon stays merged.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence, Set
from datetime import datetime
from itertools import chain
from typing import Final, NamedTuple

from handlers.patients.keys import extract_keys
from handlers.patients.match_evidence import is_supported
from handlers.patients.merge_rule import MergeEvidence, load_merge_evidence
from handlers.patients.model import ValueFrequencies
from handlers.patients.persons import load_people
from handlers.patients.undone_merges import describe_likeness, divide_patient
from store.contract import Transaction
from store.operations import audit
from store.operations.audit import AuditEntry, AuditKeys
from store.operations.recording import Recording
from store.patients import merge_checks, patients, proposals
from store.patients.patients import SYSTEM, Decision, Move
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
    stored_homes: Mapping[int, Set[str] | None]
    """The rare homes from the last check of each of the patient's automatic merges, by its number."""
    rare_homes: Set[str]
    """The hashes of the addresses and phone numbers that are rare enough to support a merge."""
    doubts: Sequence[_Doubt]


async def recheck_next_merges(tx: Transaction, *, limit: int) -> list[Recheck]:
    """Check the patients of the oldest flagged merges. This writes nothing."""
    flagged = await merge_checks.load_unchecked_merges(tx, limit=limit)
    return await _recheck(tx, flagged) if flagged else []


async def apply_rechecks(tx: Transaction, checks: Sequence[Recheck], *, audit_keys: AuditKeys, now: datetime) -> None:
    """Undo each patient's first merge that has lost its evidence, or else store that their merges were checked."""
    if any(recheck.doubts for recheck in checks):
        await patients.lock_decisions(tx)
        # An administrator may have decided meanwhile.
        checks = await _recheck(tx, [recheck.match for recheck in checks])
    checked_numbers: list[int] = []
    for recheck in checks:
        if await _undo_first_doubt(tx, recheck, audit_keys, now):
            continue  # The recount flags the remaining merges again.
        checked_numbers += recheck.stored_homes
        for number, stored_homes in recheck.stored_homes.items():
            if stored_homes != recheck.rare_homes:
                await merge_checks.mark_merge_checked(tx, number, recheck.rare_homes)
    await merge_checks.mark_checked(tx, checked_numbers)


async def _undo_first_doubt(tx: Transaction, recheck: Recheck, audit_keys: AuditKeys, now: datetime) -> bool:
    """Return False if no merge could be undone."""
    for doubt in recheck.doubts:
        if doubt.step.has_later_decision:  # That decision may have rested on the doubtful records.
            await proposals.propose_mix_up(tx, recheck.patient_id, [_MIX_UP_EVIDENCE], now=now)
        if doubt.can_be_undone:
            await _undo(tx, recheck.patient_id, doubt, audit_keys, now)
            return True
    return False


async def _recheck(tx: Transaction, flagged: Sequence[Proposal]) -> list[Recheck]:
    """Return one result for each patient of these merges."""
    current_ids = await patients.find_patient_ids(tx, (match.patient_id for match in flagged))
    flagged_by_patient = {current_ids[match.patient_id]: match for match in flagged}
    ids_by_patient = await patients.load_keys(tx, flagged_by_patient)
    all_matches = await proposals.load_matches(tx, flagged_by_patient, "merged")
    all_moves = await patients.load_current_moves(tx, chain(*ids_by_patient.values()))
    homes_by_number = await merge_checks.load_rare_homes(tx, (match.no for match in all_matches))
    counts = ValueFrequencies()
    people = await load_people(tx, flagged_by_patient.keys(), counts)

    rechecks = []
    for patient_id, flagged_match in flagged_by_patient.items():
        unmerged_ids = ids_by_patient[patient_id]
        matches = [match for match in all_matches if match.patient_id in unmerged_ids or match.other_id in unmerged_ids]
        entries = [entry for person in people if person.decided_id == patient_id for entry in person.entries]
        evidence = await load_merge_evidence(tx, entries, counts)
        evidence.treat_as_rare(_list_once_rare_homes(evidence, matches, homes_by_number))
        steps = _list_automatic_steps(unmerged_ids, [move for move in all_moves if move.patient_key in unmerged_ids])
        doubts = [doubt for step in steps if (doubt := _find_doubt(step, evidence, matches))]
        stored_homes = {match.no: homes_by_number.get(match.no) for match in matches if match.has_automatic_merge}
        rechecks.append(Recheck(flagged_match, patient_id, stored_homes, evidence.list_rare_homes(), doubts))
    return rechecks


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


def _list_once_rare_homes(
    evidence: MergeEvidence, matches: Sequence[Proposal], homes_by_number: Mapping[int, Set[str]]
) -> set[str]:
    """Return a merged patient's addresses and phone numbers that were rare at an earlier check, and so still count."""
    if stored := [homes_by_number[match.no] for match in matches if match.no in homes_by_number]:
        return set(chain(*stored))
    # Release 0.7.0 stored none. Without a shared ID number, it merged only on a rare one.
    had_number = any("same identity number" in match.evidence for match in matches)
    return set() if had_number else set(evidence.list_homes())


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
