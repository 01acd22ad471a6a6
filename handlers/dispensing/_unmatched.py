"""Report the revisions and voids of a submission that found no active record (check R29, rule 49)."""

from __future__ import annotations

from collections.abc import Sequence

from handlers.context import AnyContext
from handlers.dispensing._comparison import SentRecord
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.register_checks import UNKNOWN_VOIDED, get_unknown_revision_finding
from messages.asap.severities import CheckRules
from store.dispensing.correctable_errors import find_first_report_days
from store.dispensing.record_steps import StepResult
from store.dispensing.submissions import correction_key


async def report_unmatched(
    context: AnyContext, rules: CheckRules, checked: CheckedSubmission, results: Sequence[tuple[SentRecord, StepResult]]
) -> None:
    """Add their warnings, and count those that the email's subject names.

    The subject leaves out a repeated void and the correction of a rejected record, because both have their intended effect.
    """
    last_void_lines = {record.content.identity: record.line for record, _ in results if record.status == "void"}
    unmatched = []
    for record, result in results:
        if record.status == "new" or result.is_outdated or result.verdict in ("revised", "voided"):
            continue
        is_void = record.status == "void"
        is_repeated = result.was_voided and record.line <= last_void_lines.get(record.content.identity, -1)
        if is_repeated and result.verdict == "stored":
            continue  # The revision is repeated together with its void.
        finding = UNKNOWN_VOIDED if is_void else get_unknown_revision_finding(record.content)
        checked.note_unknown(record.pharmacy, finding, record.content, record.line)
        if not is_repeated and rules.severity(finding.check) != "off":
            unmatched.append(record)
    if unmatched:
        for record in await _omit_corrections_of_rejected(context, unmatched):
            checked.unmatched_counts[record.pharmacy] += 1


async def _omit_corrections_of_rejected(context: AnyContext, records: Sequence[SentRecord]) -> list[SentRecord]:
    keys = [(context.envelope.sender, *correction_key(record.content)) for record in records]
    rejection_days = await find_first_report_days(context.tx, keys, seq=context.seq)
    return [record for record, rejected_on in zip(records, rejection_days, strict=True) if not rejected_on]
