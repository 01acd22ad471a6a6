"""Check each attempt to send a submission against the earlier ones, and store it for the later ones (rules 46 to 48).

For example, a chain sends one file for pharmacies A and B, but B is not registered. In this first attempt, A's records are
stored, and B is *barred*: nothing may be stored for it. Once B is registered, the chain sends the same file again. In this second
attempt, B's records are stored, and A is *settled*: its records were processed before, and count as duplicates. A third attempt
has nothing left to store, and is only answered.

``_transaction_numbers.py`` decides whether a submission is the same as an earlier one.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from pydantic import JsonValue

from handlers.context import AnyContext
from handlers.dispensing.checks.apply_checks import CheckedSubmission
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import (
    PharmacyRegistration,
    load_checks_and_registrations,
    name_prescriber,
)
from handlers.dispensing.feedback.closed_faults import load_marker
from handlers.dispensing.feedback.report_emails import mail_reports
from handlers.dispensing.feedback.reports import build_outcome, build_result
from handlers.dispensing.intake._file_voids import load_finished_void_report
from handlers.dispensing.intake._resent_files import ResentFile
from handlers.dispensing.intake._transaction_numbers import compare_with_earlier
from handlers.dispensing.intake.repeats import backdate_to_first_attempt
from handlers.outcomes import Done
from messages.asap.report import FileReport
from messages.asap.validation_errors import split_faults
from messages.asap.values import Pharmacy
from store.dispensing import submissions, unlisted_faults
from store.dispensing.dispensations import Counts
from store.dispensing.submissions import EarlierSubmission


@dataclass(frozen=True, slots=True)
class SubmissionAttempt:
    """A checked submission."""

    context: AnyContext
    submission: ParsedSubmission
    """What remains to be processed. It lacks the records of settled pharmacies."""
    earlier: EarlierSubmission | None
    """The sender's earlier submission with the same transaction number, whatever its content."""
    resent: ResentFile
    """What that earlier submission has settled, if it had the same content. Otherwise it is that of a first attempt."""
    registrations: Sequence[PharmacyRegistration]
    """Each pharmacy's entry in the register, by its index. That of a settled one is blank, so that later steps skip it."""
    checked: CheckedSubmission
    """The records to store, and the errors and warnings so far. Storing the records can add to those."""
    file_name: str
    """The name that the sender gave the file, if any."""
    body_bytes: int
    """The size of the submission as it was sent."""
    contact: str
    """The person who uploaded the file through a portal. It is empty for any other submission."""

    def pharmacies(self) -> Iterator[tuple[Pharmacy, PharmacyRegistration]]:
        """Return each pharmacy as the submission describes it, with its entry in the register."""
        return zip(self.submission.pharmacies, self.registrations, strict=True)

    def is_barred(self, index: int) -> bool:
        """Return whether nothing may be stored for a pharmacy, because it is not registered or the sender is unauthorized."""
        return index in self.checked.barred

    def is_unauthorized(self, index: int) -> bool:
        """Return whether a pharmacy is barred because only other senders may report for it."""
        return self.is_barred(index) and self.registrations[index].is_foreign

    def start_counts(self) -> list[Counts]:
        """Return each pharmacy's counts. They start at zero, except that a settled pharmacy's records count as duplicates."""
        return [self.resent.settled.counts(index) for index in range(len(self.registrations))]


async def check_attempt(
    context: AnyContext, submission: ParsedSubmission, *, file_name: str, body_bytes: int, contact: str
) -> SubmissionAttempt:
    """Check a submission against earlier attempts, the register of dispensers and the drug table."""
    earlier = await submissions.find_processed(context.tx, context.envelope.sender, submission.control_number, contact)
    submission, resent = await compare_with_earlier(context, submission, earlier, body_bytes)
    if submission.report.form == "records":
        # A resent submission keeps the creation time of its first attempt, so that it undoes no correction made since.
        submission = await backdate_to_first_attempt(context, submission, contact)
    products = _collect_products(submission)
    prescribers = {name_prescriber(content) for run in submission.runs for content in run.contents}
    register_checks, registrations = await load_checks_and_registrations(
        context, submission.pharmacies, products, prescribers
    )
    registrations = resent.settled.blank_settled(registrations)
    checked = CheckedSubmission(submission, register_checks, registrations)
    checked.note_differences(resent.differences)  # This warns of settled records that were revised or voided since.
    return SubmissionAttempt(
        context=context,
        submission=submission,
        earlier=earlier,
        resent=resent,
        registrations=registrations,
        checked=checked,
        file_name=file_name,
        body_bytes=body_bytes,
        contact=contact,
    )


def _collect_products(submission: ParsedSubmission) -> set[str]:
    """Return the codes of the drugs to look up in the drug table."""
    return {
        product
        for run in submission.runs
        if run.status != "void"
        for content in run.contents
        for product in content.products
    }


async def answer_repetition(attempt: SubmissionAttempt) -> Done | None:
    """Answer an attempt that has nothing left to store, and email only new warnings. Return None for any other attempt."""
    context, submission, resent = attempt.context, attempt.submission, attempt.resent
    if submission.report.form == "void":
        void_report = await load_finished_void_report(context, submission, attempt.earlier, attempt.contact)
        return None if void_report is None else build_outcome(void_report)
    if not _is_mere_repetition(attempt):
        return None
    report, counts = await finish_report(attempt), attempt.start_counts()
    await resent.store_new_warnings(context.tx, report)
    if newly_warned := await resent.record_new_warnings(context, submission, report):
        await _mail_reports(attempt, counts, newly_warned)
    if resent.is_unchanged(report):
        return build_outcome(resent.earlier_report)
    return build_outcome(build_result(report, counts))


async def finish_report(attempt: SubmissionAttempt) -> FileReport:
    """Return the final status report. That of a resent submission says which errors have been closed since."""
    context, submission, checked = attempt.context, attempt.submission, attempt.checked
    was_sent_before = attempt.earlier is not None and attempt.earlier.content_digest in submission.digests
    if was_sent_before:
        mark = await load_marker(context, checked.report, sender=context.envelope.sender)
        listed, unlisted = split_faults(list(map(mark, checked.report.all_faults)), submission.rules.faults_listed)
        checked.report = replace(checked.report, faults=listed, unlisted=unlisted)
    return checked.report


def _is_mere_repetition(attempt: SubmissionAttempt) -> bool:
    """Return whether the submission was sent before, and all that remains of it belongs to barred pharmacies."""
    with_records = {run.pharmacy for run in attempt.submission.runs}
    with_zero_reports = {zero_report.pharmacy for zero_report in attempt.submission.zero_reports}
    was_sent_before = not attempt.resent.is_first_attempt
    return was_sent_before and all(attempt.is_barred(index) for index in with_records | with_zero_reports)


async def email_status_report(attempt: SubmissionAttempt, counts: Sequence[Counts]) -> None:
    """Email the status report. A settled pharmacy gets it again only if it has a new warning."""
    newly_warned = await attempt.resent.record_new_warnings(attempt.context, attempt.submission, attempt.checked.report)
    await _mail_reports(attempt, counts, newly_warned)


async def _mail_reports(attempt: SubmissionAttempt, counts: Sequence[Counts], newly_warned: set[int]) -> None:
    await mail_reports(
        attempt.context,
        attempt.submission,
        attempt.checked,
        counts,
        sources=attempt.resent.restore_settled(attempt.registrations, newly_warned),
        file_name=attempt.file_name,
        contact=attempt.contact,
    )


async def store_status_report(attempt: SubmissionAttempt, reply: Mapping[str, JsonValue]) -> None:
    """Store the submission with its status report, so that its pharmacies and a later attempt can find it."""
    context, submission, report = attempt.context, attempt.submission, attempt.checked.report
    await submissions.insert(
        context.tx,
        sender=context.envelope.sender,
        transaction_control=submission.control_number,
        status=report.status,
        verdict=report.verdict,
        version=submission.report.version or "",  # It is "JSON" for a list of records.
        file_name=attempt.file_name,
        body_bytes=attempt.body_bytes,
        report=json.dumps(reply),
        created_at=submission.created_at,
        content_digest=submission.content_digest,
        received_at=context.received_at,
        seq=context.seq,
        contact=attempt.contact,
        completes_seq=attempt.resent.earlier_seq,  # A resent submission completes its first attempt.
    )
    await unlisted_faults.insert(context.tx, context.seq, report.unlisted)
    await _link_pharmacies(attempt)


async def _link_pharmacies(attempt: SubmissionAttempt) -> None:
    """Store which registered pharmacies the submission reports on, each with the number that it has in the submission."""
    refuses_strangers = attempt.submission.rules.severity("R21.submitter") == "error"
    links = set()
    for pharmacy, registration in attempt.pharmacies():
        registered = registration.known
        # A pharmacy is not shown a stranger's submission. A contact's pharmacies were verified before it got here.
        is_from_stranger = registration.is_foreign and refuses_strangers and not attempt.contact
        if registered is not None and not is_from_stranger:
            links.add((registered.dispenser, pharmacy.dispenser))
    is_alone = len(attempt.registrations) == 1  # Only then may the pharmacy see the whole status report.
    await submissions.link_pharmacies(attempt.context.tx, links, is_alone=is_alone, seq=attempt.context.seq)
