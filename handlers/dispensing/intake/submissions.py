"""Store the records and zero reports of a submission, and report the result (rules 42, 46 to 50).

A *submission* is a file or a list of records, from one or more pharmacies. For example, a chain sends one file with 60 records
of pharmacy A and 40 of pharmacy B. But B is not in the *register*, the program's pharmacy registry, so B is *barred*: nothing may
be stored for it. A's records are stored, and B's are rejected and become *open errors*, about which the chain is reminded. The
reply and an email have the *status report*: "partly_accepted", with the counts and errors of each pharmacy.

Once B is registered, the chain sends the same file again, which we recognize by the *transaction number* that the chain has given
it. That is a second *attempt*, which stores only B's records. The steps here are the same for every attempt, and work on these:

* ``attempt.submission`` is what the parser has read, without what earlier attempts have stored.
* ``attempt.registrations`` has the register's entry for each of its pharmacies. Records refer to a pharmacy by its index.
* ``attempt.checked`` has the records that passed the checks, and collects errors and warnings for the final status report.

The parser also finds the submission's type (``report.form``):

* "records" are new, revised or voided fills. Consecutive ones of one such kind and pharmacy are stored together, as a *run*.
* A "zero_report" says that a pharmacy dispensed nothing in a period.
* A "void" cancels the whole submission that had the same transaction number (``attempt.earlier``).
* A "test" is only checked. A "failed" one is rejected as a whole, for example because it is unreadable.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing.checks.former_numbers import resolve_former_numbers
from handlers.dispensing.checks.parsing import ParsedSubmission, read_file
from handlers.dispensing.checks.record_lists import parse_record_list
from handlers.dispensing.feedback.follow_up import update_open_errors
from handlers.dispensing.feedback.reports import build_outcome, build_result
from handlers.dispensing.intake._attempts import (
    SubmissionAttempt,
    answer_repetition,
    check_attempt,
    email_status_report,
    finish_report,
    store_status_report,
)
from handlers.dispensing.intake._file_voids import void_transaction
from handlers.dispensing.intake._overtaking_voids import finish_overtaking_void
from handlers.dispensing.intake._record_runs import store_records
from handlers.dispensing.intake.submitted_days import update_deadlines
from handlers.dispensing.registry.treatment_programs import protect_records
from handlers.outcomes import Defer, Done
from handlers.registry import handles
from messages.asap.validation_errors import Finding
from messages.asap.values import ZeroReport
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded, DispensationRecordsSubmitted
from messages.values.date_display import format_date
from store.dispensing import listed_records, registrants, submissions, unauthorized_submissions, unprojected_patients
from store.dispensing.dispensations import Counts
from store.dispensing.order import MessageStamp
from store.dispensing.unauthorized_submissions import UnauthorizedSubmission
from store.messaging import receipts


def prepare_file_submitted(message: DispensationFileSubmitted, context: PrepareContext) -> ParsedSubmission:
    """Read the file, and run the checks that need no database."""
    return read_file(message.body, context.received_at, context.programme.policy)


@handles(DispensationFileSubmitted, prepare=prepare_file_submitted)
async def file_submitted(context: HandlerContext[DispensationFileSubmitted, ParsedSubmission]) -> Done:
    """Store a file. See ``store_submission``."""
    return await store_submission(
        context, context.prepared, file_name=context.message.file_name, body_bytes=len(context.message.body)
    )


def prepare_records_submitted(message: DispensationRecordsSubmitted, context: PrepareContext) -> ParsedSubmission:
    """Do the same for a list of records. An undated list counts as created when it was sent."""
    return parse_record_list(message, context.received_at, context.programme.policy, sent_at=context.envelope.sent_at)


@handles(DispensationRecordsSubmitted, prepare=prepare_records_submitted)
async def records_submitted(context: HandlerContext[DispensationRecordsSubmitted, ParsedSubmission]) -> Done:
    """Store a list of records like a file (rules 45 to 49)."""
    return await store_submission(context, context.prepared, file_name="", body_bytes=len(context.envelope.body))


async def store_submission(
    context: AnyContext, submission: ParsedSubmission, *, file_name: str, body_bytes: int, contact: str = ""
) -> Done:
    """Store a parsed submission and return its status report. Sending it again stores nothing twice (rules 46 to 48).

    Args:
        context: The message and its database transaction.
        submission: The parsed submission.
        file_name: The name of the file, or an empty string.
        body_bytes: The size of the submission as it was received.
        contact: The email address of the person who uploaded it through a portal (see ``contacts.py``). A transaction number
            is then unique for that person, instead of for the portal, which many pharmacies share.
    """
    attempt = await check_attempt(context, submission, file_name=file_name, body_bytes=body_bytes, contact=contact)
    if outcome := await answer_repetition(attempt):  # It was sent before, and nothing remains to be stored.
        return outcome
    _defer_if_unregistered(attempt)

    counts = await process_attempt(attempt)
    reply = build_result(await finish_report(attempt), counts)  # This is the final status report, as JSON.
    await email_status_report(attempt, counts)
    summary = {name: value for name, value in reply.items() if name != "faults"}  # Faults are errors and warnings.
    context.publish("submission.processed", summary)
    return build_outcome(reply)  # If nothing was accepted, this raises ``Refuse`` with ``keeps_writes``.


async def process_attempt(attempt: SubmissionAttempt) -> Sequence[Counts]:
    """Store a checked submission with its status report and its open errors. Return each pharmacy's counts."""
    result = await _apply(attempt)
    await store_status_report(attempt, build_result(attempt.checked.report, result.counts))
    await _follow_up(attempt, result)
    return result.counts


def _defer_if_unregistered(attempt: SubmissionAttempt) -> None:
    """Let the message wait if a pharmacy is not registered yet, and the program prefers that to rejecting its records."""
    waits_for_registration = attempt.context.policy.unknown_dispenser_holds
    if not waits_for_registration:
        return
    for pharmacy, registration in attempt.pharmacies():
        if registration.is_unknown and pharmacy.is_valid:  # Nobody can register an invalid number.
            raise defer_until_registered(pharmacy.dea, pharmacy.npi, pharmacy.ncpdp)


def defer_until_registered(*numbers: str) -> Defer:
    """Return the outcome that waits until the dispenser of these numbers is registered."""
    text = "A dispenser in this submission is not registered yet (check R21)."
    first_number = next(filter(None, numbers), "")  # One is enough, because registering a dispenser brings them all.
    return Defer("dispenser_unknown", text, waits_for=f"dispenser:{first_number}")


@dataclass(frozen=True, slots=True)
class _Result:
    """What an attempt has changed."""

    counts: Sequence[Counts]
    """How many records of each pharmacy were stored, voided and so on. Those of an earlier attempt count as duplicates."""
    overtaking_void: MessageStamp | None = None
    """Identifies the void of this submission, if that void was processed first. The records were then stored as voided."""


async def _apply(attempt: SubmissionAttempt) -> _Result:
    """Do what the submission's form asks for."""
    context, submission = attempt.context, attempt.submission
    # If two submissions change one record, the later ``created_at`` wins. That is the time in the file's header (``made_at``),
    # but no later than our receipt. Where the two differ, this keeps the header's time too, in case our own clock is behind.
    await receipts.store_header_time(context.tx, context.seq, submission.made_at, received_at=context.received_at)
    form = submission.report.form
    if form == "void":
        return await _void_earlier_submission(attempt)
    result = await _store_records(attempt) if form == "records" else _Result(attempt.start_counts())
    if form in ("records", "zero_report"):  # A chain's file of records can have zero reports too.
        await _store_zero_reports(attempt)
        await _store_pharmacy_details(attempt)
    return result


async def _store_records(attempt: SubmissionAttempt) -> _Result:
    """Store the records that have passed the checks. That can add warnings to the status report, as for a duplicate."""
    context, submission, checked = attempt.context, attempt.submission, attempt.checked
    # If a pharmacy has changed its DEA number, a revision or void gets the former number, under which its record is stored.
    is_from_form = isinstance(context.message, DispensationFileUploaded) and bool(context.message.is_from_form)
    renumbered_runs = await resolve_former_numbers(
        context.tx, checked.runs, attempt.registrations, is_from_form=is_from_form
    )
    checked.relocate(renumbered_runs)  # They replace the runs as they were sent.

    counts = attempt.start_counts()  # ``store_records`` adds to them.
    overtaking_void = await store_records(context, submission, checked, counts, attempt.contact)

    # The records of a clinic that treats opioid addiction are hidden from law enforcement (rule 98).
    await protect_records(context.tx, ((attempt.registrations[run.pharmacy], run.contents) for run in checked.runs))
    # A background job (the projection) indexes the records by patient. Until it has, searches find the patients in this list.
    await unprojected_patients.add(context.tx, submission.patients, seq=context.seq)
    return _Result(counts, overtaking_void)


async def _void_earlier_submission(attempt: SubmissionAttempt) -> _Result:
    """Void all records of the earlier submission with this transaction number, and add the result to the status report."""
    void = await void_transaction(attempt.context, attempt.submission, attempt.earlier, attempt.contact)
    # The findings say why the void has failed, if it has.
    attempt.checked.note_void(void.findings, voided=void.counts.voided)
    if attempt.earlier and attempt.earlier.verdict == "refused":
        attempt.checked.is_void_of_failed_file = True
    # This warns of each fill that stays in patient reports, for example because another submission has reported it too.
    attempt.checked.note_remaining(void.remaining_fills)
    return _Result([void.counts])


async def _store_zero_reports(attempt: SubmissionAttempt) -> None:
    context = attempt.context
    for zero_report in attempt.submission.zero_reports:
        index = zero_report.pharmacy
        if not attempt.is_barred(index):
            # The register's entry (``known``) can be missing if the program accepts unregistered pharmacies.
            pharmacy = attempt.registrations[index].known or attempt.submission.pharmacies[index]
            await submissions.insert_zero_report(
                context.tx,
                pharmacy.dispenser,  # This is its identifier, usually its DEA number.
                period_from=zero_report.begins_on,
                period_to=zero_report.ends_on,
                received_at=context.received_at,
                seq=context.seq,
            )
            await _check_zero_report(attempt, zero_report)


async def _check_zero_report(attempt: SubmissionAttempt, zero_report: ZeroReport) -> None:
    """Warn if a reportable fill is stored for one of a zero report's days, which suggests a mistyped date (check R36)."""
    index = zero_report.pharmacy
    if attempt.submission.report.pharmacies[index].total:  # Check R27 has warned of the records beside it.
        return
    registered = attempt.registrations[index].known
    numbers = registered.numbers if registered else [attempt.submission.pharmacies[index].dispenser]
    period = date.fromisoformat(zero_report.begins_on), date.fromisoformat(zero_report.ends_on)
    if filled_on := await listed_records.find_first_reportable_day(attempt.context.tx, numbers, period):
        attempt.checked.note_zero_report(zero_report, Finding("R36", "", found=format_date(filled_on)))


async def _store_pharmacy_details(attempt: SubmissionAttempt) -> None:
    """Store each pharmacy's name, address and phone number from the file, unless a later submission has given others.

    Patient reports show these details, which the store calls a *registrant*. The register's own entry stays as it is.
    """
    versions = [
        (registrants.read_registrant(pharmacy.fields), attempt.submission.created_at, attempt.context.seq)
        for pharmacy in attempt.submission.pharmacies
        # ``fields`` are the details as the file has them. They are empty if an earlier attempt has stored them.
        if pharmacy.fields and pharmacy.is_valid and not attempt.is_barred(pharmacy.index)
    ]
    pharmacies = attempt.submission.pharmacies
    zero_reporters = {pharmacies[report.pharmacy].dispenser for report in attempt.submission.zero_reports}
    await registrants.update_registrants(attempt.context.tx, versions, zero_reporters=zero_reporters)


async def _follow_up(attempt: SubmissionAttempt, result: _Result) -> None:
    """Update what each pharmacy still has to correct (its open errors), and which days it still has to report."""
    context, submission, checked = attempt.context, attempt.submission, attempt.checked
    await _record_unauthorized(attempt)
    await update_open_errors(context, submission, attempt.registrations, checked, contact=attempt.contact)
    await update_deadlines(context, submission, attempt.registrations, checked, result.counts)
    if result.overtaking_void:
        # The result must be the same as if the void had come second. So those errors close, and the days are unreported again.
        await finish_overtaking_void(context, result.overtaking_void)


async def _record_unauthorized(attempt: SubmissionAttempt) -> None:
    """Store which pharmacies were barred because only other senders may report for them, so that administrators see the gap."""
    if attempt.submission.report.form == "test":  # It has no real records that could be missing.
        return
    context = attempt.context
    rejections = [
        UnauthorizedSubmission(registration.known.dispenser, context.envelope.sender, context.today)
        for pharmacy, registration in attempt.pharmacies()
        if registration.known and attempt.is_unauthorized(pharmacy.index)
    ]
    await unauthorized_submissions.put_all(context.tx, rejections)
