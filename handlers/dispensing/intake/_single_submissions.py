"""Give a single record that has not taken effect a submission, through which lists and reminders find its error (rule 47)."""

from collections.abc import Sequence

from handlers.context import HandlerContext
from handlers.dispensing.checks.comparison import SentRecord
from handlers.dispensing.checks.record_lists import parse_record_list
from handlers.dispensing.feedback.rejected_records import open_errors
from handlers.dispensing.feedback.reports import build_result
from handlers.dispensing.feedback.unsaved_records import list_uncovered, list_unsaved
from handlers.dispensing.intake._attempts import SubmissionAttempt, check_attempt, store_status_report
from handlers.dispensing.intake.submissions import process_attempt
from messages.asap.validation_errors import Fault, Finding
from messages.dispensation import DispensationRecordsSubmitted, DispensationRecordSubmitted
from store.dispensing.dispensations import Counts

type _Context = HandlerContext[DispensationRecordSubmitted]


async def process_as_list(context: _Context) -> tuple[Sequence[Fault], Counts]:
    """Process a record of which nothing is stored yet as a list of one, but email no report. Return its faults and result."""
    attempt = await _check_as_list(context)
    (counts,) = await process_attempt(attempt)
    return attempt.checked.report.all_faults, counts


async def follow_up_unsaved(
    context: _Context, sent: SentRecord, difference: Finding | None, findings: Sequence[Finding], counts: Counts
) -> None:
    """Open the errors of an accepted record that is not in effect as it was sent, or of a void that has matched nothing."""
    differences = {sent: difference} if difference else {}
    missed_voids = [sent] if counts.voids_not_found else []
    errors = await list_unsaved(context, differences, missed_voids, known={}) + await list_uncovered(context, [sent])
    if not errors:
        return
    attempt = await _check_as_list(context)
    attempt.checked.note_marked_late(keys=())
    for finding in findings:
        if finding.base_check == "R29":
            attempt.checked.note_unknown(sent.pharmacy, finding, sent.content, sent.line)
        else:
            attempt.checked.note_differences({sent: finding})
    await store_status_report(attempt, build_result(attempt.checked.report, [counts]))
    numbers, created_at = [sent.content.dispenser], sent.content.reported_at
    await open_errors(context, errors, accepted=(), histories={}, numbers=numbers, created_at=created_at)


async def _check_as_list(context: _Context) -> SubmissionAttempt:
    # No list can have this transaction number, because of its "#".
    message = DispensationRecordsSubmitted.model_construct(
        transaction=f"record#{context.seq}", records=(context.message,)
    )
    submission = parse_record_list(message, context.received_at, context.policy, sent_at=context.envelope.sent_at)
    return await check_attempt(
        context, submission, file_name="Single record", body_bytes=context.envelope.size, contact=""
    )
