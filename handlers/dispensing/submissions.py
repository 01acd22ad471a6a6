"""Store the records and zero reports of a submission, and report the result (rules 42, 46 to 50).

A pharmacy is "barred" if nothing may be stored for it, because it is not in the register of dispensers or the sender
may not report for it.

A submission's ``made_at`` is the creation time that its sender states. Its ``created_at`` is that time, but no later
than the receipt, and decides the order in which versions of a record take effect.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing._file_voids import (
    finish_earlier_void,
    load_finished_void_report,
    void_transaction,
)
from handlers.dispensing._record_runs import store_records
from handlers.dispensing._resent_files import ResentFile
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.follow_up import update_deadlines, update_open_errors
from handlers.dispensing.former_numbers import locate_runs
from handlers.dispensing.json_records import parse_record_list
from handlers.dispensing.parsing import ParsedSubmission, read_file
from handlers.dispensing.register_checks import (
    PharmacyRegistration,
    load_checks_and_registrations,
)
from handlers.dispensing.repeats import backdate_to_first_attempt
from handlers.dispensing.reports import build_outcome, build_result, mail_reports
from handlers.dispensing.salvage import SalvagedFile, SalvagedPharmacy
from handlers.dispensing.treatment_programs import protect_records
from handlers.outcomes import Defer, Done
from handlers.registry import handles
from messages.asap.report import FileReport
from messages.asap.validation_errors import ErrorCollector, Finding
from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted
from store.dispensing import (
    registrants,
    submissions,
    unauthorized_submissions,
    unprojected_patients,
)
from store.dispensing.dispensations import Counts
from store.dispensing.failed_files import AwaitedRecord
from store.dispensing.order import MessageStamp
from store.dispensing.registrants import read_registrant
from store.dispensing.submissions import EarlierSubmission
from store.dispensing.unauthorized_submissions import UnauthorizedSubmission
from store.messaging import receipts


def prepare_file_submitted(message: DispensationFileSubmitted, context: PrepareContext) -> ParsedSubmission:
    """Read and check the file before any lock is taken."""
    return read_file(message.body, context.received_at, context.programme.policy)


@handles(DispensationFileSubmitted, prepare=prepare_file_submitted)
async def file_submitted(context: HandlerContext[DispensationFileSubmitted, ParsedSubmission]) -> Done:
    """Store a file. See ``store_submission``."""
    return await store_submission(
        context, context.prepared, file_name=context.message.file_name, body_bytes=len(context.message.body)
    )


def prepare_records_submitted(message: DispensationRecordsSubmitted, context: PrepareContext) -> ParsedSubmission:
    """Check the records before any lock is taken."""
    return parse_record_list(message, context.received_at, context.programme.policy, sent_at=context.envelope.sent_at)


@handles(DispensationRecordsSubmitted, prepare=prepare_records_submitted)
async def records_submitted(context: HandlerContext[DispensationRecordsSubmitted, ParsedSubmission]) -> Done:
    """Store a list of records like a file (rules 45 to 49)."""
    return await store_submission(context, context.prepared, file_name="", body_bytes=len(context.envelope.body))


async def store_submission(
    context: AnyContext, submission: ParsedSubmission, *, file_name: str, body_bytes: int, contact: str = ""
) -> Done:
    """Store a parsed submission and return its status report. Sending it again has no further effect (rules 46 to 48).

    A transaction number is used up once any part of its submission has taken effect. Different content under that number
    fails as a whole (check F11). If nothing took effect, the submission can be corrected and sent again under its number.
    Resending the same content stores the records of pharmacies that were barred before. If there is nothing to store,
    the sender gets the earlier report, unless its warnings about the result have changed.

    Args:
        context: The message and its database transaction.
        submission: The parsed submission.
        file_name: The name of the file, or an empty string.
        body_bytes: The size of the submission as it was received.
        contact: The person who sent it through a portal. Pharmacies share the portal as their sender, so each person has
            separate transaction numbers.
    """
    earlier = await submissions.find_processed(context.tx, context.envelope.sender, submission.control_number, contact)
    if submission.report.form == "void":
        void_report = await load_finished_void_report(context, submission, earlier, contact)
        if void_report is not None:
            return build_outcome(void_report)

    attempt = await _check(context, submission, earlier, file_name=file_name, body_bytes=body_bytes, contact=contact)
    if _is_mere_repetition(attempt):
        return await _answer_again(attempt)
    _defer_if_unregistered(attempt)
    result = await _apply(attempt)
    await _store_report(attempt, result)
    await _follow_up(attempt, result)
    await _notify(attempt, result)
    return build_outcome(result.report)


@dataclass(frozen=True, slots=True)
class _Attempt:
    """A checked submission. ``store_submission`` describes the fields that are its arguments."""

    context: AnyContext
    submission: ParsedSubmission
    """What remains to be processed. It lacks the records of settled pharmacies."""
    earlier: EarlierSubmission | None
    """The sender's earlier submission with the same transaction number."""
    resent: ResentFile
    registrations: Sequence[PharmacyRegistration]
    """Each pharmacy's entry in the register, by its index. That of a settled pharmacy is blank."""
    checked: CheckedSubmission
    file_name: str
    body_bytes: int
    contact: str


@dataclass(frozen=True, slots=True)
class _Result:
    """What became of an attempt."""

    report: dict[str, JsonValue]
    """The status report, as the sender gets it."""
    counts: Sequence[Counts]
    """The counts of each pharmacy. The void of a whole transaction has only one entry."""
    earlier_void: MessageStamp | None
    """The void of this whole transaction, if that arrived first."""


async def _check(
    context: AnyContext,
    submission: ParsedSubmission,
    earlier: EarlierSubmission | None,
    *,
    file_name: str,
    body_bytes: int,
    contact: str,
) -> _Attempt:
    """Check a submission against earlier attempts, the register of dispensers and the drug table."""
    submission, resent = await _compare_with_earlier(context, submission, earlier, body_bytes)
    if submission.report.form == "records":
        # If the same content was sent before, it gets the ``created_at`` of that attempt, so that it undoes no correction made
        # since.
        submission = await backdate_to_first_attempt(context, submission, contact)
    products = _collect_products(submission)
    register_checks, registrations = await load_checks_and_registrations(context, submission.pharmacies, products)
    registrations = resent.settled.sources(registrations)  # Settled pharmacies are not checked again.
    checked = CheckedSubmission(submission, register_checks, registrations)
    checked.note_differences(resent.differences)
    return _Attempt(context, submission, earlier, resent, registrations, checked, file_name, body_bytes, contact)


async def _compare_with_earlier(
    context: AnyContext, submission: ParsedSubmission, earlier: EarlierSubmission | None, body_bytes: int
) -> tuple[ParsedSubmission, ResentFile]:
    """Return what remains to be processed if the transaction number is used up, and what became of the rest."""
    if earlier is None or not earlier.is_used or submission.report.form not in ("records", "zero_report"):
        return submission, ResentFile()
    if not earlier.is_same(submission.content_digest, submission.created_at, body_bytes):
        return _fail_for_used_number(submission), ResentFile()
    resent = await ResentFile.compare(context, submission, earlier.seq, json.loads(earlier.report))
    return resent.settled.drop_settled(submission), resent


def _fail_for_used_number(submission: ParsedSubmission) -> ParsedSubmission:
    """Return the submission as failed, because another one has its number (check F11)."""
    ledger = ErrorCollector(submission.rules)
    ledger.note(Finding("F11", "TH02"), line=1)
    report = FileReport(
        version=submission.report.version,
        transaction=submission.report.transaction,
        form="failed",
        pharmacies=(),
        faults=ledger.listed,
        faults_total=ledger.total,
    )
    return replace(
        submission,
        report=report,
        pharmacies=(),
        zero_reports=(),
        runs=(),
        errors=(),
        patients=(),
        salvaged=_salvage(submission),
    )


def _salvage(submission: ParsedSubmission) -> SalvagedFile:
    """Return the pharmacies and records of a readable submission that fails for its transaction number."""
    pharmacies = [SalvagedPharmacy((pharmacy.dea, pharmacy.npi, pharmacy.ncpdp)) for pharmacy in submission.pharmacies]
    for run in submission.runs:
        for content in run.contents:
            record = AwaitedRecord(content.prescription_number, content.filled_on, run.status, content.quantity)
            pharmacies[run.pharmacy].records.append(record)
            if run.status == "revise":
                pharmacies[run.pharmacy].revision_texts[record] = content.original
    return SalvagedFile(pharmacies=pharmacies, is_complete=not submission.errors)  # The runs lack the invalid records.


def _collect_products(submission: ParsedSubmission) -> set[str]:
    return {
        product
        for run in submission.runs
        if run.status != "void"
        for content in run.contents
        for product in content.products
    }


def _is_mere_repetition(attempt: _Attempt) -> bool:
    """Return whether the submission was sent before, and all that remains of it belongs to barred pharmacies."""
    with_records = {run.pharmacy for run in attempt.submission.runs}
    with_zero_reports = {zero_report.pharmacy for zero_report in attempt.submission.zero_reports}
    return bool(attempt.resent.earlier_seq) and (with_records | with_zero_reports) <= attempt.checked.barred


async def _answer_again(attempt: _Attempt) -> Done:
    """Answer a submission that was sent again and stores nothing. Only a new warning is emailed."""
    resent, report = attempt.resent, attempt.checked.report
    counts = _start_counts(attempt)
    if newly_warned := await resent.record_new_warnings(attempt.context, attempt.submission, report):
        await _email_report(attempt, counts, newly_warned)
    if resent.has_same_warnings(report):
        return build_outcome(resent.earlier_report)
    return build_outcome(build_result(report, counts))


def _start_counts(attempt: _Attempt) -> list[Counts]:
    """Return each pharmacy's counts. They start at zero, except that a settled pharmacy's records count as duplicates."""
    return [attempt.resent.settled.counts(index) for index in range(len(attempt.registrations))]


def _defer_if_unregistered(attempt: _Attempt) -> None:
    """Defer the message if one of its pharmacies is not registered yet, and the program lets submissions wait for that."""
    if not attempt.context.policy.unknown_dispenser_holds:
        return
    for pharmacy, registration in zip(attempt.submission.pharmacies, attempt.registrations, strict=True):
        if registration.is_unknown:
            raise defer_until_registered(pharmacy.dea, pharmacy.npi, pharmacy.ncpdp)


def defer_until_registered(*numbers: str) -> Defer:
    """Return the outcome that waits until the dispenser of these numbers is registered."""
    text = "A dispenser in this submission is not registered yet (check R21)."
    return Defer("dispenser_unknown", text, waits_for=f"dispenser:{next(filter(None, numbers), '')}")


async def _apply(attempt: _Attempt) -> _Result:
    """Store the records and zero reports, or void the earlier transaction."""
    context, submission, checked = attempt.context, attempt.submission, attempt.checked
    # If the sender's time is later than the receipt, it is stored separately, because our own clock may be wrong.
    await receipts.store_header_time(context.tx, context.seq, submission.made_at, received_at=context.received_at)
    checked.relocate(await locate_runs(context.tx, checked.runs, attempt.registrations))
    counts = _start_counts(attempt)
    earlier_void = None
    if submission.report.form == "records":
        earlier_void = await store_records(context, submission, checked, counts, attempt.contact)
    await protect_records(context.tx, ((attempt.registrations[run.pharmacy], run.contents) for run in checked.runs))
    # Searches can then find the patients at once, before the background projection has indexed their records.
    await unprojected_patients.add(context.tx, submission.patients, seq=context.seq)
    if submission.report.form == "void":
        counts = [await _void_earlier(attempt)]
    await _store_zero_reports(attempt)
    await _update_pharmacy_details(attempt)
    return _Result(build_result(checked.report, counts), counts, earlier_void)


async def _void_earlier(attempt: _Attempt) -> Counts:
    """Void the earlier transaction, and add the findings and the number of voided records to the status report."""
    void = await void_transaction(attempt.context, attempt.submission, attempt.earlier, attempt.contact)
    attempt.checked.note_void(void.findings, voided=void.counts.voided)
    attempt.checked.note_remaining(void.differences)
    return void.counts


async def _store_zero_reports(attempt: _Attempt) -> None:
    context = attempt.context
    for zero_report in attempt.submission.zero_reports:
        index = zero_report.pharmacy
        if index not in attempt.checked.barred:
            pharmacy = attempt.registrations[index].known or attempt.submission.pharmacies[index]
            await submissions.insert_zero_report(
                context.tx,
                pharmacy.dispenser,
                period_from=zero_report.begins_on,
                period_to=zero_report.ends_on,
                received_at=context.received_at,
                seq=context.seq,
            )


async def _update_pharmacy_details(attempt: _Attempt) -> None:
    """Store the name, address and phone number from the PHA segment of each accepted pharmacy."""
    details = [
        (read_registrant(pharmacy.fields), attempt.submission.created_at, attempt.context.seq)
        for pharmacy in attempt.submission.pharmacies
        if pharmacy.fields and pharmacy.is_valid and pharmacy.index not in attempt.checked.barred
    ]
    await registrants.update_registrants(attempt.context.tx, details)


async def _store_report(attempt: _Attempt, result: _Result) -> None:
    """Store the submission with its status report, so that its pharmacies and a later attempt can find it."""
    context, submission = attempt.context, attempt.submission
    await submissions.insert(
        context.tx,
        sender=context.envelope.sender,
        transaction_control=submission.control_number,
        status=attempt.checked.report.status,
        verdict=attempt.checked.report.verdict,
        version=submission.report.version or "",  # It is "JSON" for a list of records.
        file_name=attempt.file_name,
        body_bytes=attempt.body_bytes,
        report=json.dumps(result.report),
        created_at=submission.created_at,
        content_digest=submission.content_digest,
        received_at=context.received_at,
        seq=context.seq,
        contact=attempt.contact,
        completes_seq=attempt.resent.earlier_seq,
    )
    await _link_pharmacies(attempt)


async def _link_pharmacies(attempt: _Attempt) -> None:
    """Store which registered pharmacies the submission reports on, each with the number that it has in the submission."""
    links = set()
    for pharmacy, registration in zip(attempt.submission.pharmacies, attempt.registrations, strict=True):
        is_unauthorized = registration.is_foreign and pharmacy.index in attempt.checked.barred
        if registration.known is not None and (attempt.contact or not is_unauthorized):
            links.add((registration.known.dispenser, pharmacy.dispenser))
    is_alone = len(attempt.registrations) == 1
    await submissions.link_pharmacies(attempt.context.tx, links, is_alone=is_alone, seq=attempt.context.seq)


async def _follow_up(attempt: _Attempt, result: _Result) -> None:
    """Update what each pharmacy still has to correct or report."""
    context, submission, checked = attempt.context, attempt.submission, attempt.checked
    await _record_unauthorized(attempt)
    await update_open_errors(context, submission, attempt.registrations, checked, contact=attempt.contact)
    await update_deadlines(context, submission, attempt.registrations, checked, result.counts)
    if result.earlier_void:
        await finish_earlier_void(context, result.earlier_void)


async def _record_unauthorized(attempt: _Attempt) -> None:
    """Store which pharmacies were rejected because the sender may not report for them. A test file loses no data."""
    if attempt.submission.report.form == "test":
        return
    context = attempt.context
    barred = [attempt.registrations[index] for index in attempt.checked.barred]
    rejections = [
        UnauthorizedSubmission(registration.known.dispenser, context.envelope.sender, context.today)
        for registration in barred
        if registration.known and registration.is_foreign
    ]
    await unauthorized_submissions.put_all(context.tx, rejections)


async def _notify(attempt: _Attempt, result: _Result) -> None:
    """Email the status report, and publish it as an event without its list of validation errors."""
    newly_warned = await attempt.resent.record_new_warnings(attempt.context, attempt.submission, attempt.checked.report)
    await _email_report(attempt, result.counts, newly_warned)
    summary = {name: value for name, value in result.report.items() if name != "faults"}
    attempt.context.publish("submission.processed", summary)


async def _email_report(attempt: _Attempt, counts: Sequence[Counts], newly_warned: set[int]) -> None:
    """Email the status report. A settled pharmacy gets it only if its index is among the newly warned."""
    await mail_reports(
        attempt.context,
        attempt.submission,
        attempt.checked,
        counts,
        sources=attempt.resent.restore_sources(attempt.registrations, newly_warned),
        file_name=attempt.file_name,
        contact=attempt.contact,
    )
