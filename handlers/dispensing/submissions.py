"""Store the records and zero reports of a submission, and report the result (rules 42, 46 to 50).

A pharmacy is "barred" if nothing may be stored for it, because it is not in the register of dispensers or the sender
may not report for it.

A submission's ``made_at`` is the creation time that its sender states. Its ``created_at`` is that time, but no later
than the receipt, and decides the order in which versions of a record take effect.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from itertools import groupby
from typing import cast

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing._comparison import SentRecord, compare_with_stored, identify_fill
from handlers.dispensing._file_voids import (
    apply_earlier_void,
    finish_earlier_void,
    load_finished_void_report,
    void_transaction,
)
from handlers.dispensing._replacements import order_replacements
from handlers.dispensing._resent_files import ResentFile
from handlers.dispensing._unmatched import report_unmatched
from handlers.dispensing.apply_checks import CheckedSubmission, StoredRun, list_records
from handlers.dispensing.follow_up import update_deadlines, update_open_errors
from handlers.dispensing.former_numbers import locate_runs
from handlers.dispensing.json_records import parse_record_list
from handlers.dispensing.parsing import ParsedSubmission, read_file
from handlers.dispensing.register_checks import (
    PharmacyRegistration,
    load_checks_and_registrations,
    stores_unknown_revisions,
)
from handlers.dispensing.repeats import backdate_to_first_attempt
from handlers.dispensing.reports import build_outcome, build_result, mail_reports
from handlers.dispensing.revised_quantities import find_duplicates
from handlers.dispensing.salvage import SalvagedFile, SalvagedPharmacy
from handlers.dispensing.treatment_programs import protect_records
from handlers.outcomes import Defer, Done
from handlers.registry import handles
from messages.asap.report import FileReport
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import ErrorCollector, Finding
from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted
from store.dispensing import (
    dispensations,
    other_numbers,
    registrants,
    stored_fills,
    submissions,
    unauthorized_submissions,
    unprojected_patients,
)
from store.dispensing.dispensation_history import Status
from store.dispensing.dispensations import Content, Counts
from store.dispensing.failed_files import AwaitedRecord
from store.dispensing.order import MessageStamp
from store.dispensing.record_steps import StepResult, apply_steps
from store.dispensing.registrants import read_registrant
from store.dispensing.submissions import EarlierSubmission
from store.dispensing.unauthorized_submissions import UnauthorizedSubmission
from store.messaging import receipts

_INSERT_RECORDS_MIN = 500  # Looking up this many records costs about as much as the statements of one more batch.


def defer_until_registered(*numbers: str) -> Defer:
    """Return the outcome that waits until the dispenser of these numbers is registered."""
    text = "A dispenser in this submission is not registered yet (check R21)."
    return Defer("dispenser_unknown", text, waits_for=f"dispenser:{next(filter(None, numbers), '')}")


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
    tx = context.tx
    sender = context.envelope.sender
    earlier = await submissions.find_processed(tx, sender, submission.control_number, contact)

    submission, resent = await _compare_with_earlier(context, submission, earlier, body_bytes)
    settled = resent.settled  # The pharmacies that an earlier attempt already processed.

    submission_type = submission.report.form
    if submission_type == "void":
        void_report = await load_finished_void_report(context, submission, earlier, contact)
        if void_report is not None:
            return build_outcome(void_report)
    if submission_type == "records":
        # If the same content was sent before, it gets the ``created_at`` of that attempt, so that it undoes no correction made
        # since.
        submission = await backdate_to_first_attempt(context, submission, contact)

    register_checks, sources = await load_checks_and_registrations(
        context, submission.pharmacies, _collect_products(submission)
    )
    sources = settled.sources(sources)  # Blanks the entries of settled pharmacies, so that they are not checked again.
    checked = CheckedSubmission(submission, register_checks, sources)
    checked.note_differences(resent.differences)
    if resent.earlier_seq and _is_everything_barred(submission, checked):
        return await _answer_again(context, submission, checked, resent, sources, file_name=file_name, contact=contact)
    if context.policy.unknown_dispenser_holds:  # The program lets submissions wait for a pharmacy's registration.
        _defer_if_unregistered(submission, sources)

    # ``made_at`` is the creation time exactly as the sender states it. If it is later than the receipt, it is stored separately,
    # because our own clock may be wrong.
    await receipts.store_header_time(tx, context.seq, submission.made_at, received_at=context.received_at)
    # Each pharmacy's counts start at zero, except that a settled pharmacy's earlier records count as duplicates.
    counts = [settled.counts(index) for index in range(len(sources))]
    checked.relocate(await locate_runs(tx, checked.runs, sources))
    earlier_void = None
    if submission_type == "records":
        earlier_void = await _store_records(context, submission, checked, counts, contact)
    await protect_records(tx, ((sources[run.pharmacy], run.contents) for run in checked.runs))
    # Searches can then find the patients at once, before the background projection has indexed their records.
    await unprojected_patients.add(tx, submission.patients, seq=context.seq)
    if submission_type == "void":
        void = await void_transaction(context, submission, earlier, contact)
        # This adds the void's findings and its number of voided records to the status report.
        checked.note_void(void.findings, voided=void.counts.voided)
        checked.note_remaining(void.differences)
        counts = [void.counts]
    result = build_result(checked.report, counts)

    await _store_zero_reports(context, submission, sources, checked)
    await _update_pharmacy_details(context, submission, checked)
    # The report's ``status`` is accepted, partly_accepted or refused. Its ``verdict`` is the same for records and for a refused
    # zero report, and otherwise the type of submission.
    asap_version = submission.report.version or ""  # It is "JSON" for a list of records.
    await submissions.insert(
        tx,
        sender=sender,
        transaction_control=submission.control_number,
        status=checked.report.status,
        verdict=checked.report.verdict,
        version=asap_version,
        file_name=file_name,
        body_bytes=body_bytes,
        report=json.dumps(result),
        created_at=submission.created_at,
        content_digest=submission.content_digest,
        received_at=context.received_at,
        seq=context.seq,
        contact=contact,
        completes_seq=resent.earlier_seq,
    )
    await _link_pharmacies(context, submission, sources, checked, contact)
    await _record_unauthorized(context, sources, checked)
    await update_open_errors(context, submission, sources, checked, contact=contact)
    await update_deadlines(context, submission, sources, checked, counts)
    if earlier_void:
        await finish_earlier_void(context, earlier_void)

    sources = resent.restore_sources(sources, await resent.record_new_warnings(context, submission, checked.report))
    await mail_reports(context, submission, checked, counts, sources=sources, file_name=file_name, contact=contact)
    # The event has the status report without its list of validation errors ("faults").
    context.publish("submission.processed", {name: value for name, value in result.items() if name != "faults"})
    return build_outcome(result)


async def _compare_with_earlier(
    context: AnyContext, read: ParsedSubmission, earlier: EarlierSubmission | None, body_bytes: int
) -> tuple[ParsedSubmission, ResentFile]:
    """Return what remains to be processed if the transaction number is used up, and what became of the rest."""
    # ``read.report`` is the parser's result, and its ``form`` is the type of submission: records, zero_report, test, void (of
    # a whole transaction) or failed.
    if earlier is None or not earlier.is_used or read.report.form not in ("records", "zero_report"):
        return read, ResentFile()
    if not earlier.is_same(read.content_digest, read.created_at, body_bytes):
        return _fail_for_used_number(read), ResentFile()
    resent = await ResentFile.compare(context, read, earlier.seq, json.loads(earlier.report))
    return resent.settled.drop_settled(read), resent


async def _answer_again(
    context: AnyContext,
    read: ParsedSubmission,
    checked: CheckedSubmission,
    resent: ResentFile,
    sources: Sequence[PharmacyRegistration],
    *,
    file_name: str,
    contact: str,
) -> Done:
    """Answer a submission that was sent again and stores nothing. Only a new warning is emailed."""
    counts = [resent.settled.counts(index) for index in range(len(sources))]
    if newly_warned := await resent.record_new_warnings(context, read, checked.report):
        sources = resent.restore_sources(sources, newly_warned)
        await mail_reports(context, read, checked, counts, sources=sources, file_name=file_name, contact=contact)
    if resent.has_same_warnings(checked.report):
        return build_outcome(resent.earlier_report)
    return build_outcome(build_result(checked.report, counts))


def _is_everything_barred(read: ParsedSubmission, checked: CheckedSubmission) -> bool:
    """Return whether all records and zero reports belong to barred pharmacies."""
    with_records = {run.pharmacy for run in read.runs}
    with_zero_reports = {zero_report.pharmacy for zero_report in read.zero_reports}
    return (with_records | with_zero_reports) <= checked.barred


def _defer_if_unregistered(read: ParsedSubmission, sources: Sequence[PharmacyRegistration]) -> None:
    """Defer the message if one of its pharmacies is not registered yet."""
    for pharmacy, source in zip(read.pharmacies, sources, strict=True):
        if source.is_unknown:
            raise defer_until_registered(pharmacy.dea, pharmacy.npi, pharmacy.ncpdp)


async def _update_pharmacy_details(context: AnyContext, read: ParsedSubmission, checked: CheckedSubmission) -> None:
    """Store the name, address and phone number from the PHA segment of each accepted pharmacy."""
    details = [
        (read_registrant(pharmacy.fields), read.created_at, context.seq)
        for pharmacy in read.pharmacies
        if pharmacy.fields and pharmacy.is_valid and pharmacy.index not in checked.barred
    ]
    await registrants.update_registrants(context.tx, details)


async def _link_pharmacies(
    context: AnyContext,
    read: ParsedSubmission,
    sources: Sequence[PharmacyRegistration],
    checked: CheckedSubmission,
    contact: str,
) -> None:
    """Store which registered pharmacies the submission reports on, each with the number that it has in the submission."""
    links = set()
    for pharmacy, source in zip(read.pharmacies, sources, strict=True):
        is_unauthorized = source.is_foreign and pharmacy.index in checked.barred
        if source.known is not None and (contact or not is_unauthorized):
            links.add((source.known.dispenser, pharmacy.dispenser))
    await submissions.link_pharmacies(context.tx, links, is_alone=len(sources) == 1, seq=context.seq)


async def _record_unauthorized(
    context: AnyContext, sources: Sequence[PharmacyRegistration], checked: CheckedSubmission
) -> None:
    """Store which pharmacies were rejected because the sender may not report for them. A test file loses no data."""
    if checked.report.form == "test":
        return
    barred = [sources[index] for index in checked.barred]
    rejections = [
        UnauthorizedSubmission(source.known.dispenser, context.envelope.sender, context.today)
        for source in barred
        if source.known and source.is_foreign
    ]
    await unauthorized_submissions.put_all(context.tx, rejections)


def _fail_for_used_number(read: ParsedSubmission) -> ParsedSubmission:
    """Return the submission as failed, because another one has its number (check F11)."""
    ledger = ErrorCollector(read.rules)
    ledger.note(Finding("F11", "TH02"), line=1)
    report = FileReport(
        version=read.report.version,
        transaction=read.report.transaction,
        form="failed",
        pharmacies=(),
        faults=ledger.listed,
        faults_total=ledger.total,
    )
    return replace(
        read, report=report, pharmacies=(), zero_reports=(), runs=(), errors=(), patients=(), salvaged=_salvage(read)
    )


def _salvage(read: ParsedSubmission) -> SalvagedFile:
    """Return the pharmacies and records of a readable submission that fails for its transaction number."""
    pharmacies = [SalvagedPharmacy((pharmacy.dea, pharmacy.npi, pharmacy.ncpdp)) for pharmacy in read.pharmacies]
    for run in read.runs:
        for content in run.contents:
            record = AwaitedRecord(content.prescription_number, content.filled_on, run.status, content.quantity)
            pharmacies[run.pharmacy].records.append(record)
            if run.status == "revise":
                pharmacies[run.pharmacy].revision_texts[record] = content.original
    return SalvagedFile(pharmacies=pharmacies, is_complete=not read.errors)  # The runs lack the invalid records.


def _collect_products(read: ParsedSubmission) -> set[str]:
    return {
        product for run in read.runs if run.status != "void" for content in run.contents for product in content.products
    }


async def _store_records(
    context: AnyContext, read: ParsedSubmission, checked: CheckedSubmission, counts: Sequence[Counts], contact: str
) -> MessageStamp | None:
    """Store the records, and warn of those that are not in effect then. Return the transaction's void, if that came first."""
    checked.runs = await order_replacements(context.tx, checked.runs)
    doubtful, outdated = await _store_runs(context, read.rules, checked, counts)
    earlier_void = await apply_earlier_void(context, read, contact)
    # Even a revision that was simply applied may leave another record of its fill active. Most fills have no other.
    ambiguous = await stored_fills.select_with_other_records(context.tx, checked.revised_identities)
    if ambiguous:
        doubtful += (content for run in checked.runs for content in run.contents if content.identity in ambiguous)
    # Look for fills that were reported twice only now, because a void may follow the record that replaces it.
    if any(pharmacy_counts.stored or pharmacy_counts.revised for pharmacy_counts in counts):
        checked.note_duplicates(await find_duplicates(context.tx, [context.seq], ambiguous))
    if doubtful or earlier_void:
        fills = None if earlier_void else set(map(identify_fill, doubtful))
        records = list_records(checked.runs, only_fills=fills)
        accepted = (record for record in records if record.line not in checked.rejected_lines)
        checked.note_differences(await compare_with_stored(context.tx, accepted, set(outdated)))
    return earlier_void


async def _store_runs(
    context: AnyContext, rules: CheckRules, checked: CheckedSubmission, counts: Sequence[Counts]
) -> tuple[list[Content], list[SentRecord]]:
    """Store the records in their order, and add them to the counts of their pharmacies.

    A run is a series of consecutive records with the same pharmacy and status (new, revise or void). Return the records that
    may not be in effect as they were sent, and the revisions and voids that a newer message overrides.
    """
    # Imported copies of these records may be stored under another number of the same pharmacy.
    await other_numbers.move_imported_twins(
        context.tx, [(run.contents, context.seq) for run in checked.runs], now=context.now
    )
    # New records need no lookup before their insert. But a short run of them would interrupt a batch of corrections.
    has_corrections = any(run.status != "new" for run in checked.runs)
    insert_min = _INSERT_RECORDS_MIN if has_corrections else 0
    doubtful: list[Content] = []
    results: list[tuple[SentRecord, StepResult]] = []
    for is_insert, runs in groupby(checked.runs, lambda run: run.status == "new" and len(run.contents) >= insert_min):
        if is_insert:
            for run in runs:
                doubtful += await dispensations.store_new_records(
                    context.tx, run.contents, now=context.now, seq=context.seq, counts=counts[run.pharmacy]
                )
        else:
            results += await _apply_runs(context, rules, list(runs), counts)
    await report_unmatched(context, rules, checked, results)
    doubtful += (record.content for record, result in results if not result.is_as_sent)
    return doubtful, [record for record, result in results if result.is_outdated]


async def _apply_runs(
    context: AnyContext, rules: CheckRules, runs: Sequence[StoredRun], counts: Sequence[Counts]
) -> list[tuple[SentRecord, StepResult]]:
    """Apply runs of any status, and count their results (rule 49)."""
    steps = (
        dispensations.build_step(content, cast("Status", run.status), context.seq, run_number)
        for run_number, run in enumerate(runs)
        for content in run.contents
    )
    step_results = await apply_steps(
        context.tx, steps, now=context.now, seq=context.seq, stores_unknown=stores_unknown_revisions(rules)
    )
    results = list(zip(list_records(runs), step_results, strict=True))
    for record, result in results:
        # The record of an outdated correction exists, so it counts as a duplicate and not as missing or rejected.
        is_duplicate = result.is_outdated and result.verdict in (None, "voids_not_found")
        counts[record.pharmacy].add("duplicates" if is_duplicate else result.verdict)
    return results


async def _store_zero_reports(
    context: AnyContext, read: ParsedSubmission, sources: Sequence[PharmacyRegistration], checked: CheckedSubmission
) -> None:
    for zero_report in read.zero_reports:
        if zero_report.pharmacy not in checked.barred:
            registered = sources[zero_report.pharmacy].known
            await submissions.insert_zero_report(
                context.tx,
                read.pharmacies[zero_report.pharmacy].dispenser if registered is None else registered.dispenser,
                period_from=zero_report.begins_on,
                period_to=zero_report.ends_on,
                received_at=context.received_at,
                seq=context.seq,
            )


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
