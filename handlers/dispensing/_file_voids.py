"""Void all records of a transaction (TH03 = 04), and say which of its fills are still in patient reports (rule 49).

A void names its transaction only by number. A rejected file does not use up its number, so the same number may belong to a
broken file and to its repaired version.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from handlers.context import AnyContext
from handlers.dispensing._comparison import Differences, find_remaining_records
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import (
    FAILED_TRANSACTION,
    OUTDATED_TRANSACTION,
    UNKNOWN_TRANSACTION,
    ZERO_REPORT_STAYS,
    RegisterChecks,
)
from handlers.dispensing.voided_files import take_back_days
from messages.asap.report import RESULT_CHECKS, REVIEW_TEXT
from messages.asap.validation_errors import Finding, sanitize_identifier
from store.dispensing import dispensations, pharmacy_numbers, repeats, stored_fills, submissions
from store.dispensing.dispensations import Counts
from store.dispensing.order import MessageOrder, MessageStamp
from store.dispensing.repeats import Attempt
from store.dispensing.submissions import EarlierSubmission

_REJECTED_VERDICTS: Final = ("failed", "refused")


@dataclass(frozen=True, slots=True)
class VoidResult:
    """What the void of a transaction did, and what it left."""

    counts: Counts
    findings: dict[str, Finding]
    """The findings by dispenser. The key ``""`` means the whole transaction."""
    remaining_fills: Differences = field(default_factory=dict)
    """The fills that stay in patient reports despite the void, each with its warning."""


async def load_finished_void_report(
    context: AnyContext, read: ParsedSubmission, earlier: EarlierSubmission | None, contact: str
) -> dict[str, Any] | None:
    """Return the report of an earlier void of the transaction, if that void is complete and has told all (rule 48)."""
    stored = await submissions.last_void_report(context.tx, context.envelope.sender, read.control_number, contact)
    if stored is None or earlier is None:
        return None
    report: dict[str, Any] = json.loads(stored)
    if report.get("voids_not_found", 1) or any(fault["severity"] == "error" for fault in report["faults"]):
        return None
    if len(report["faults"]) < report["faults_total"]:  # Another report could not list more.
        return report
    seqs = await _load_attempt_seqs(context, read, earlier, contact)
    differences, _ = await _find_remaining(context, read, earlier, seqs)
    remaining = {sanitize_identifier(record.content.prescription_number) for record in differences}
    has_told_all = remaining <= {fault["prescription"] for fault in report["faults"]}
    return _drop_settled_warnings(report, remaining) if has_told_all else None


def _drop_settled_warnings(report: dict[str, Any], remaining: Collection[str | None]) -> dict[str, Any]:
    """Return a void's report without the warnings about prescriptions that have left the patient reports since."""
    faults = [
        fault
        for fault in report["faults"]
        if fault["check"] not in RESULT_CHECKS or not fault["prescription"] or fault["prescription"] in remaining
    ]
    needs_review = any(fault["check"] in RESULT_CHECKS for fault in faults)
    text = report["text"] if needs_review else report["text"].removeprefix(REVIEW_TEXT).lstrip()
    return report | {"faults": faults, "faults_total": len(faults), "text": text}


async def void_transaction(
    context: AnyContext, read: ParsedSubmission, earlier: EarlierSubmission | None, contact: str
) -> VoidResult:
    """Void all records of the ``earlier`` transaction, and close its open errors.

    Records stay if the sender may no longer report for their dispenser (rule 61). A transaction that has not arrived yet
    is voided when it does.
    """
    attempts = await repeats.load_attempts(context.tx, context.envelope.sender, read.control_number, contact)
    if earlier is None:
        has_failed = any(attempt.verdict == "failed" for attempt in attempts)
        return VoidResult(Counts(voids_not_found=1), {"": FAILED_TRANSACTION if has_failed else UNKNOWN_TRANSACTION})
    if earlier.verdict == "zero_report":
        return VoidResult(Counts(), {"": ZERO_REPORT_STAYS})
    if _is_from_before_repair(read.created_at, earlier, attempts):
        return VoidResult(Counts(), {"": Finding("R33.repaired", "TH05")})

    attempt_seqs = await _load_attempt_seqs(context, read, earlier, contact)
    # ``MessageOrder`` decides in which order messages take effect. ``void`` is the time and sequence number under which this
    # one does.
    order = await MessageOrder.among(context.tx, {earlier.seq, context.seq})
    void = order.place_transaction_void(
        MessageStamp(at=read.created_at, seq=context.seq), MessageStamp(at=earlier.created_at, seq=earlier.seq)
    )
    if void is None:  # The transaction is newer than this void.
        return VoidResult(Counts(), {"": OUTDATED_TRANSACTION})

    findings = await _find_unauthorized_dispensers(context, attempt_seqs)
    barred = _select_barred(read, findings)
    voids = []
    for seq in attempt_seqs:
        voids += await dispensations.withdraw_message(context.tx, seq, void, now=context.now, except_dispensers=barred)
        await submissions.close_message_errors(context.tx, seq, except_dispensers=barred, now=context.now)
    await take_back_days(context, void.seq)
    differences, has_unnamed_records = await _find_remaining(context, read, earlier, attempt_seqs)
    if has_unnamed_records:
        findings[""] = OUTDATED_TRANSACTION
    return VoidResult(Counts(voided=sum(not record.is_outdated for record in voids)), findings, differences)


def _is_from_before_repair(created_at: str, earlier: EarlierSubmission, attempts: Sequence[Attempt]) -> bool:
    """Return whether a void that follows a repaired file is the broken file's void, which is late or was sent again."""
    before = [attempt for attempt in attempts if attempt.seq < earlier.seq]
    if not _was_repaired(before, earlier.content_digest):
        return False
    is_repeated = any(attempt.verdict == "void" and attempt.created_at == created_at for attempt in before)
    return is_repeated or before[0].created_at < created_at < earlier.created_at


def _was_repaired(before: Sequence[Attempt], content_digest: str) -> bool:
    """Return whether all files among these attempts were rejected as a whole, and had other content."""
    files = [attempt for attempt in before if attempt.verdict not in ("void", "test")]
    return bool(files) and all(
        attempt.verdict in _REJECTED_VERDICTS and attempt.content_digest != content_digest for attempt in files
    )


async def _load_attempt_seqs(
    context: AnyContext, read: ParsedSubmission, earlier: EarlierSubmission, contact: str
) -> list[int]:
    """Return the messages through which a transaction took effect. There are several if it was sent again."""
    seqs = await submissions.load_transaction_seqs(context.tx, context.envelope.sender, read.control_number, contact)
    return sorted({earlier.seq, *seqs})


async def _find_remaining(
    context: AnyContext, read: ParsedSubmission, earlier: EarlierSubmission, seqs: Sequence[int]
) -> tuple[Differences, bool]:
    """Return the fills of a voided transaction that are still active, and whether there are more that cannot be named.

    Those are duplicates of another submission's records. A duplicate has no version of its own until its record changes.
    """
    versions = [version for seq in seqs for version in await stored_fills.load_message_versions(context.tx, seq)]
    contents = {version.content.identity: version.content for version in versions if version.is_active}
    unauthorized = await _check_submitter(context, {content.dispenser for content in contents.values()})
    barred = _select_barred(read, unauthorized)  # The sender learns nothing about their records.
    voided = [content for _, content in sorted(contents.items()) if content.dispenser not in barred]
    pharmacies = json.loads(earlier.report)["pharmacies"]
    has_duplicates = any(pharmacy["duplicates"] for pharmacy in pharmacies)
    named = {(version.content.identity, version.status) for version in versions}  # One record can have two versions.
    has_unnamed_records = has_duplicates and sum(pharmacy["valid"] for pharmacy in pharmacies) > len(named)
    return await find_remaining_records(context.tx, voided), has_unnamed_records


def _select_barred(read: ParsedSubmission, unauthorized: Collection[str]) -> set[str]:
    return set(unauthorized) if read.rules.severity("R21.submitter") == "error" else set()


async def _find_unauthorized_dispensers(context: AnyContext, seqs: Sequence[int]) -> dict[str, Finding]:
    """Return a finding for each dispenser in these messages for which the sender may not report (rule 61)."""
    dispensers: set[str] = set()
    for seq in seqs:
        dispensers.update(await dispensations.load_message_dispensers(context.tx, seq))
    return await _check_submitter(context, dispensers)


async def _check_submitter(context: AnyContext, dispensers: Collection[str]) -> dict[str, Finding]:
    entries = await pharmacy_numbers.load_entries(context.tx, dispensers)
    checks = RegisterChecks(entries, None, context.today, context.policy, context.programme.contact)
    findings = {}
    for dispenser in dispensers:
        finding = checks.check_submitter(dispenser, context.envelope.sender)
        if finding is not None:
            findings[dispenser] = finding
    return findings


async def apply_earlier_void(context: AnyContext, read: ParsedSubmission, contact: str) -> MessageStamp | None:
    """Void the records that were just stored if a void of their transaction arrived before them. Return that void."""
    void = await find_earlier_void(context, read, contact)
    if void is not None:
        await dispensations.withdraw_message(context.tx, context.seq, void, now=context.now)
    return void


async def find_earlier_void(context: AnyContext, read: ParsedSubmission, contact: str) -> MessageStamp | None:
    """Return the last void that applies to this transaction, although it was processed first."""
    attempts = await repeats.load_attempts(context.tx, context.envelope.sender, read.control_number, contact)
    voids = [
        MessageStamp(attempt.created_at, attempt.seq)
        for index, attempt in enumerate(attempts)
        if attempt.verdict == "void" and not _was_repaired(attempts[:index], read.content_digest)
    ]
    if not voids:
        return None
    order = await MessageOrder.among(context.tx, {context.seq, *(void.seq for void in voids)})
    transaction = MessageStamp(at=read.created_at, seq=context.seq)
    applicable_voids = [placed for void in voids if (placed := order.place_transaction_void(void, transaction))]
    return order.sort_by_effect(applicable_voids)[-1] if applicable_voids else None


async def finish_overtaking_void(context: AnyContext, void: MessageStamp) -> None:
    """Close the errors and take back the days that a transaction has just reported, because it was voided in advance."""
    await submissions.close_message_errors(context.tx, context.seq, except_dispensers=(), now=context.now)
    await take_back_days(context, void.seq)
