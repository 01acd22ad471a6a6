"""Report the revisions and voids of a submission that found no active record, or follow a rejected one (check R29, rule 49).

The subject of the status email says how many there are. It leaves out two kinds that have their intended effect: the repetition
of a void, and the correction of a rejected record.
"""

from collections.abc import Mapping, Sequence

from handlers.context import AnyContext
from handlers.dispensing.checks.apply_checks import CheckedSubmission
from handlers.dispensing.checks.comparison import SentRecord
from handlers.dispensing.checks.register_checks import REJECTED_VOIDED, UNKNOWN_VOIDED, get_unknown_revision_finding
from messages.asap.severities import CheckRules
from store.dispensing.correctable_errors import ArrivedRecord, find_first_report_days
from store.dispensing.record_steps import StepResult
from store.dispensing.submissions import OpenError, correction_key
from store.fill_rows import RecordKey


async def report_unmatched(
    context: AnyContext, rules: CheckRules, checked: CheckedSubmission, results: Sequence[tuple[SentRecord, StepResult]]
) -> None:
    """Add a fault to the status report for each unmatched record, and update ``checked.unmatched_counts``."""
    last_void_lines = {record.content.identity: record.line for record, _ in results if record.status == "void"}
    voids_of_rejected = _find_voids_of_rejected(results, checked.errors)
    to_count = []
    for record, result in results:
        if record.status == "new" or not _is_unmatched(result):
            continue
        is_repetition = result.was_voided and _is_voided_again(record, last_void_lines)
        is_stored_as_new = result.verdict == "stored"
        if is_repetition and is_stored_as_new:
            continue  # A revision is repeated together with its void, which removes it again.
        finding = UNKNOWN_VOIDED if record.status == "void" else get_unknown_revision_finding(record.content)
        if record in voids_of_rejected:
            finding = REJECTED_VOIDED
        checked.note_unknown(record.pharmacy, finding, record.content, record.line)
        if not is_repetition and rules.severity(finding.check) != "off":
            to_count.append(record)
    for record in await _omit_corrections_of_rejected(context, to_count):
        checked.unmatched_counts[record.pharmacy] += 1
    if rules.severity(REJECTED_VOIDED.check) == "warning":  # No setting makes an error of a void that has worked.
        _warn_against_resubmitting(checked, voids_of_rejected)


def _find_voids_of_rejected(
    results: Sequence[tuple[SentRecord, StepResult]], errors: Sequence[OpenError]
) -> dict[SentRecord, StepResult]:
    """Return the voids that follow a rejected record of their fill, and are the submission's last word on it."""
    rejected_lines = {(error.key, error.awaited.quantity): error.line for error in errors}
    last_steps = {record.content.identity: (record, result) for record, result in results}
    return {
        record: result
        for record, result in last_steps.values()
        if record.status == "void"
        and rejected_lines.get((correction_key(record.content), record.content.quantity), record.line) < record.line
    }


def _warn_against_resubmitting(checked: CheckedSubmission, voids_of_rejected: Mapping[SentRecord, StepResult]) -> None:
    """Also warn of those voids that have removed a stored record. Correcting the rejected one would bring the fill back."""
    for void, result in voids_of_rejected.items():
        if result.verdict == "voided" and not result.is_outdated:
            checked.note_unknown(void.pharmacy, REJECTED_VOIDED, void.content, void.line)


def _is_unmatched(result: StepResult) -> bool:
    """Return whether a revision or void found no record. An outdated one has a record, and gets another warning."""
    return not result.is_outdated and result.verdict not in ("revised", "voided")


def _is_voided_again(record: SentRecord, last_void_lines: Mapping[RecordKey, int]) -> bool:
    """Return whether a record is a void, or the submission has a later void with its key."""
    void_line = last_void_lines.get(record.content.identity)
    return void_line is not None and record.line <= void_line


async def _omit_corrections_of_rejected(context: AnyContext, records: Sequence[SentRecord]) -> list[SentRecord]:
    if not records:
        return []
    sender = context.envelope.sender
    keys = [
        ArrivedRecord(sender, *correction_key(content), born_on=content.patient_born_on, product_id=content.product_id)
        for content in (record.content for record in records)
    ]
    rejection_days = await find_first_report_days(context.tx, keys, seq=context.seq)
    return [record for record, rejected_on in zip(records, rejection_days, strict=True) if not rejected_on]
