"""Store the records and zero reports of a submission, and report the result (rules 42, 46 to 50).

A *submission* is a file or a list of records, from one or more pharmacies. For example, a chain sends one file for pharmacies A
and B, but B is not in the *register*, the program's pharmacy registry. A's records are stored, and B's are rejected. Once B is
registered, the chain sends the same file again. B's records are then stored, and A's count as duplicates.

So nothing is stored for two kinds of pharmacy:

* A *barred* pharmacy, like B at first, is not in the register, or is *foreign*: only other senders may report for it.
* A *settled* pharmacy, like A the second time, was already processed when the same submission was sent before.

A pharmacy's ``registration`` is its entry in the register, and its ``dispenser`` is its identifier, such as its DEA number.
A submission has two times: ``made_at`` is the time in its header, and ``created_at`` is the same, but no later than its
receipt. If two submissions change one record, the one with the later ``created_at`` wins.

A submission's ``report`` is its status report so far, whose ``form`` says what the submission is:

* "records" come in *runs*, which are consecutive records (``contents``) with the same pharmacy and status: new, revise or void.
* A "zero_report" says that a pharmacy dispensed nothing in a period, and a "void" cancels a whole earlier submission.
* A "test" is only checked, and a "failed" submission is rejected as a whole.

A *transaction* is the pharmacies' word for a submission, and docs/reference/errors.md lists the checks, such as F11.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing._file_voids import (
    finish_earlier_void,
    load_finished_void_report,
    void_transaction,
)
from handlers.dispensing._record_runs import store_records
from handlers.dispensing._resent_files import ResentFile
from handlers.dispensing._transaction_numbers import compare_with_earlier
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.follow_up import update_deadlines, update_open_errors
from handlers.dispensing.former_numbers import resolve_former_numbers
from handlers.dispensing.json_records import parse_record_list
from handlers.dispensing.parsing import ParsedSubmission, read_file
from handlers.dispensing.register_checks import (
    PharmacyRegistration,
    load_checks_and_registrations,
)
from handlers.dispensing.repeats import backdate_to_first_attempt
from handlers.dispensing.reports import build_outcome, build_result, mail_reports
from handlers.dispensing.treatment_programs import protect_records
from handlers.outcomes import Defer, Done
from handlers.registry import handles
from messages.asap.report import FileReport
from messages.asap.values import Pharmacy
from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted
from store.dispensing import (
    registrants,
    submissions,
    unauthorized_submissions,
    unprojected_patients,
)
from store.dispensing.dispensations import Counts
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

    A transaction number (``control_number``) is used up once any part of its submission has taken effect. Different content under
    that number fails as a whole (check F11). If nothing took effect, the submission can be corrected and sent again under its
    number. Resending the same content stores the records of pharmacies that were barred before. If there is nothing to store, the
    sender gets the earlier report, unless the stored records have been changed since, which gets a warning.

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
        if void_report is not None:  # The same void was sent before, and has left nothing to do.
            return build_outcome(void_report)

    attempt = await _check(context, submission, earlier, file_name=file_name, body_bytes=body_bytes, contact=contact)
    if _is_mere_repetition(attempt):
        return await _answer_again(attempt)
    _defer_if_unregistered(attempt)
    result = await _apply(attempt)
    await _store_report(attempt, result)
    await _follow_up(attempt, result)
    await _notify(attempt, result)
    return build_outcome(result.reply)


@dataclass(frozen=True, slots=True)
class _Attempt:
    """A checked submission. ``store_submission`` describes the fields that are its arguments."""

    context: AnyContext
    submission: ParsedSubmission
    """What remains to be processed. It lacks the records of settled pharmacies."""
    earlier: EarlierSubmission | None
    """The sender's earlier submission with the same transaction number, whatever its content."""
    resent: ResentFile
    """What that earlier submission has settled, if it had the same content. Otherwise it is empty, and ``earlier_seq`` is 0."""
    registrations: Sequence[PharmacyRegistration]
    """Each pharmacy's entry in the register, by its index. A settled one has a placeholder, so that later steps skip it."""
    checked: CheckedSubmission
    """The records to store, and the errors and warnings so far. Only ``_apply`` adds to those."""
    file_name: str
    body_bytes: int
    contact: str

    def pharmacies(self) -> Iterator[tuple[Pharmacy, PharmacyRegistration]]:
        """Return each pharmacy as the submission describes it, with its entry in the register."""
        return zip(self.submission.pharmacies, self.registrations, strict=True)

    def is_barred(self, index: int) -> bool:
        return index in self.checked.barred

    def is_unauthorized(self, index: int) -> bool:
        """Return whether a pharmacy is barred because only other senders may report for it."""
        return self.is_barred(index) and self.registrations[index].is_foreign


@dataclass(frozen=True, slots=True)
class _Result:
    """What became of an attempt. The later steps only read it."""

    report: FileReport
    """The final status, with the errors and warnings."""
    counts: Sequence[Counts]
    """How many records of each pharmacy were stored, voided and so on. The void of a whole transaction has only one entry."""
    reply: dict[str, JsonValue]
    """The report and the counts, as the sender gets them."""
    overtaking_void: MessageStamp | None
    """The void of this whole transaction, if that overtook it. The records are then stored as voided."""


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
    submission, resent = await compare_with_earlier(context, submission, earlier, body_bytes)
    if submission.report.form == "records":
        # A resent submission keeps the ``created_at`` of its first attempt, so that it undoes no correction made since.
        submission = await backdate_to_first_attempt(context, submission, contact)
    products = _collect_products(submission)
    register_checks, registrations = await load_checks_and_registrations(context, submission.pharmacies, products)
    registrations = resent.hide_settled(registrations)
    checked = CheckedSubmission(submission, register_checks, registrations)
    checked.note_differences(resent.differences)  # This warns of settled records that were revised or voided since.
    return _Attempt(context, submission, earlier, resent, registrations, checked, file_name, body_bytes, contact)


def _collect_products(submission: ParsedSubmission) -> set[str]:
    """Return the codes of the drugs to look up in the drug table."""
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
    was_sent_before = bool(attempt.resent.earlier_seq)
    return was_sent_before and all(attempt.is_barred(index) for index in with_records | with_zero_reports)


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
    for pharmacy, registration in attempt.pharmacies():
        if registration.is_unknown:
            raise defer_until_registered(pharmacy.dea, pharmacy.npi, pharmacy.ncpdp)


def defer_until_registered(*numbers: str) -> Defer:
    """Return the outcome that waits until the dispenser of these numbers is registered."""
    text = "A dispenser in this submission is not registered yet (check R21)."
    return Defer("dispenser_unknown", text, waits_for=f"dispenser:{next(filter(None, numbers), '')}")


async def _apply(attempt: _Attempt) -> _Result:
    """Store the records and zero reports, or void the earlier transaction. Storing can add errors and warnings."""
    context, submission, checked = attempt.context, attempt.submission, attempt.checked
    # If the header's time is in the future, our own clock may be wrong. It is then kept, to order the sender's later corrections.
    await receipts.store_header_time(context.tx, context.seq, submission.made_at, received_at=context.received_at)
    # A pharmacy may have changed its DEA number. A correction must use the number under which its record is stored.
    checked.relocate(await resolve_former_numbers(context.tx, checked.runs, attempt.registrations))

    counts = _start_counts(attempt)
    overtaking_void = None
    if submission.report.form == "records":
        # This also adds to ``counts``.
        overtaking_void = await store_records(context, submission, checked, counts, attempt.contact)
    await _protect_treatment_programs(attempt)
    # A background job (the projection) indexes the records by patient. Until it has, searches find the patients in this list.
    await unprojected_patients.add(context.tx, submission.patients, seq=context.seq)
    if submission.report.form == "void":
        counts = [await _void_earlier(attempt)]
    await _store_zero_reports(attempt)
    await _update_pharmacy_details(attempt)
    return _Result(checked.report, counts, build_result(checked.report, counts), overtaking_void)


async def _protect_treatment_programs(attempt: _Attempt) -> None:
    """Hide the records from law enforcement if they are those of an opioid treatment program (rule 98)."""
    records_by_pharmacy = ((attempt.registrations[run.pharmacy], run.contents) for run in attempt.checked.runs)
    await protect_records(attempt.context.tx, records_by_pharmacy)


async def _void_earlier(attempt: _Attempt) -> Counts:
    """Void the earlier transaction, and add the findings and the number of voided records to the status report."""
    void = await void_transaction(attempt.context, attempt.submission, attempt.earlier, attempt.contact)
    attempt.checked.note_void(void.findings, voided=void.counts.voided)
    attempt.checked.note_remaining(void.differences)  # This warns of fills that stay active despite the void.
    return void.counts


async def _store_zero_reports(attempt: _Attempt) -> None:
    context = attempt.context
    for zero_report in attempt.submission.zero_reports:
        index = zero_report.pharmacy
        if not attempt.is_barred(index):
            # The register's entry (``known``) can be missing if the program accepts unregistered pharmacies.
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
    """Store the name, address and phone number that the file gives for each accepted pharmacy, unless newer ones are stored.

    Patient reports show these details. The register's own entry stays as it is.
    """
    details = [
        (read_registrant(pharmacy.fields), attempt.submission.created_at, attempt.context.seq)
        for pharmacy in attempt.submission.pharmacies
        if pharmacy.fields and pharmacy.is_valid and not attempt.is_barred(pharmacy.index)
    ]
    await registrants.update_registrants(attempt.context.tx, details)


async def _store_report(attempt: _Attempt, result: _Result) -> None:
    """Store the submission with its status report, so that its pharmacies and a later attempt can find it."""
    context, submission = attempt.context, attempt.submission
    await submissions.insert(
        context.tx,
        sender=context.envelope.sender,
        transaction_control=submission.control_number,
        status=result.report.status,  # This is "accepted", "partly_accepted" or "refused".
        verdict=result.report.verdict,  # This is the status too, unless the submission has no records: then it is its form.
        version=submission.report.version or "",  # It is "JSON" for a list of records.
        file_name=attempt.file_name,
        body_bytes=attempt.body_bytes,
        report=json.dumps(result.reply),
        created_at=submission.created_at,
        content_digest=submission.content_digest,
        received_at=context.received_at,
        seq=context.seq,
        contact=attempt.contact,
        completes_seq=attempt.resent.earlier_seq,  # A resent submission completes its first attempt.
    )
    await _link_pharmacies(attempt)


async def _link_pharmacies(attempt: _Attempt) -> None:
    """Store which registered pharmacies the submission reports on, each with the number that it has in the submission."""
    links = set()
    for pharmacy, registration in attempt.pharmacies():
        registered = registration.known
        # A pharmacy is not shown a stranger's submission. A contact's pharmacies were verified before it got here.
        is_from_stranger = attempt.is_unauthorized(pharmacy.index) and not attempt.contact
        if registered is not None and not is_from_stranger:
            links.add((registered.dispenser, pharmacy.dispenser))
    is_alone = len(attempt.registrations) == 1  # Only then may the pharmacy see the whole status report.
    await submissions.link_pharmacies(attempt.context.tx, links, is_alone=is_alone, seq=attempt.context.seq)


async def _follow_up(attempt: _Attempt, result: _Result) -> None:
    """Update what each pharmacy still has to correct or report."""
    context, submission, checked = attempt.context, attempt.submission, attempt.checked
    await _record_unauthorized(attempt)
    await update_open_errors(context, submission, attempt.registrations, checked, contact=attempt.contact)
    await update_deadlines(context, submission, attempt.registrations, checked, result.counts)
    if result.overtaking_void:  # Voided records leave no open errors, and do not count as a report for their days.
        await finish_earlier_void(context, result.overtaking_void)


async def _record_unauthorized(attempt: _Attempt) -> None:
    """Store which pharmacies were rejected because the sender may not report for them, so that administrators see the gap."""
    if attempt.submission.report.form == "test":  # It has no real records that could be missing.
        return
    context = attempt.context
    rejections = [
        UnauthorizedSubmission(registration.known.dispenser, context.envelope.sender, context.today)
        for pharmacy, registration in attempt.pharmacies()
        if registration.known and attempt.is_unauthorized(pharmacy.index)
    ]
    await unauthorized_submissions.put_all(context.tx, rejections)


async def _notify(attempt: _Attempt, result: _Result) -> None:
    """Email the status report, and publish it as an event without its list of validation errors."""
    newly_warned = await attempt.resent.record_new_warnings(attempt.context, attempt.submission, result.report)
    await _email_report(attempt, result.counts, newly_warned)
    summary = {name: value for name, value in result.reply.items() if name != "faults"}
    attempt.context.publish("submission.processed", summary)


async def _email_report(attempt: _Attempt, counts: Sequence[Counts], newly_warned: set[int]) -> None:
    """Email the status report. A settled pharmacy gets it again only if it has a new warning."""
    recipients = attempt.resent.restore_settled(attempt.registrations, newly_warned)
    await mail_reports(
        attempt.context,
        attempt.submission,
        attempt.checked,
        counts,
        sources=recipients,
        file_name=attempt.file_name,
        contact=attempt.contact,
    )
