"""Store the records and zero reports of a submission, and report the result (rules 42, 46 to 50).

A pharmacy is "barred" if nothing may be stored for it, because it is not in the register of dispensers or the sender
may not report for it.

A submission's ``made_at`` is the creation time that its sender states. Its ``created_at`` is that time, but no later
than the receipt, and decides the order in which versions of a record take effect.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Any, cast

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing.apply_checks import CheckedSubmission, StoredRun
from handlers.dispensing.differing import find_differing_duplicates
from handlers.dispensing.follow_up import update_deadlines, update_open_errors
from handlers.dispensing.former_numbers import locate_runs
from handlers.dispensing.json_records import parse_record_list
from handlers.dispensing.parsing import ParsedSubmission, read_file
from handlers.dispensing.register_checks import (
    OUTDATED_TRANSACTION,
    UNKNOWN_TRANSACTION,
    UNKNOWN_VOIDED,
    ZERO_REPORT_STAYS,
    PharmacyRegistration,
    get_unknown_revision_finding,
    load_checks_and_registrations,
    load_register_checks,
    stores_unknown_revisions,
)
from handlers.dispensing.repeats import SettledPharmacies, backdate_to_first_attempt
from handlers.dispensing.reports import build_outcome, build_result, mail_reports
from handlers.dispensing.revised_quantities import find_duplicates
from handlers.dispensing.salvage import SalvagedFile, SalvagedPharmacy
from handlers.dispensing.treatment_programs import protect_records
from handlers.dispensing.voided_files import take_back_days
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
    submissions,
    unauthorized_submissions,
    unprojected_patients,
)
from store.dispensing.dispensation_history import Status
from store.dispensing.dispensations import Counts
from store.dispensing.failed_files import AwaitedRecord
from store.dispensing.order import MessageOrder, MessageStamp
from store.dispensing.record_steps import apply_steps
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
    the sender gets the earlier report.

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

    settled = SettledPharmacies()  # The pharmacies that an earlier attempt already processed.
    completes_seq = 0  # The earlier attempt that this one completes, if any.
    # ``submission.report`` is the parser's result, and its ``form`` is the type of submission: records, zero_report, test,
    # void (of a whole transaction) or failed. ``is_used`` says that the earlier attempt has used up its number.
    if earlier is not None and earlier.is_used and submission.report.form in ("records", "zero_report"):
        if earlier.is_same(submission.content_digest, submission.created_at, body_bytes):
            settled = SettledPharmacies.of(submission, json.loads(earlier.report))
            completes_seq = earlier.seq
            # ``places`` has the indexes of the settled pharmacies. ``build_outcome`` raises ``Refuse`` if the report says
            # that it failed.
            if len(settled.places) == len(submission.pharmacies):
                return build_outcome(settled.report)
            submission = settled.drop_settled(submission)
        else:
            submission = _fail_for_used_number(submission)

    submission_type = submission.report.form
    if submission_type == "void":
        void_report = await _load_finished_void_report(context, submission, contact)
        if void_report is not None:
            return build_outcome(void_report)
    if submission_type == "records" and earlier is not None:
        # If the same content was sent before, it gets the ``created_at`` of that attempt, so that it undoes no correction made
        # since.
        submission = await backdate_to_first_attempt(context, submission, contact)

    register_checks, sources = await load_checks_and_registrations(
        context, submission.pharmacies, _collect_products(submission)
    )
    sources = settled.sources(sources)  # Blanks the entries of settled pharmacies, so that they are not checked again.
    checked = CheckedSubmission(submission, register_checks, sources)
    if completes_seq and _is_everything_barred(submission, checked):
        return build_outcome(settled.report)
    if context.policy.unknown_dispenser_holds:  # The program lets submissions wait for a pharmacy's registration.
        _defer_if_unregistered(submission, sources)

    # ``made_at`` is the creation time exactly as the sender states it. If it is later than the receipt, it is stored separately,
    # because our own clock may be wrong.
    await receipts.store_header_time(tx, context.seq, submission.made_at, received_at=context.received_at)
    # Each pharmacy's counts start at zero, except that a settled pharmacy's earlier records count as duplicates.
    counts = [settled.counts(index) for index in range(len(sources))]
    checked.relocate(await locate_runs(tx, checked.runs, sources))
    await _store_runs(context, submission.rules, checked, counts)
    await protect_records(tx, ((sources[run.pharmacy], run.contents) for run in checked.runs))
    # Searches can then find the patients at once, before the background projection has indexed their records.
    await unprojected_patients.add(tx, submission.patients, seq=context.seq)
    if submission_type == "void":
        void_counts, void_findings = await _void_transaction(context, submission, earlier, contact)
        # This adds the void's findings and its number of voided records to the status report.
        checked.note_void(void_findings, voided=void_counts.voided)
        counts = [void_counts]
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
        completes_seq=completes_seq,
    )
    await _link_pharmacies(context, submission, sources, checked, contact)
    await _record_unauthorized(context, sources, checked)
    await update_open_errors(context, submission, sources, checked, contact=contact)
    await update_deadlines(context, submission, sources, checked, counts)
    if submission_type == "records":
        await _apply_earlier_void(context, submission, contact)

    await mail_reports(context, submission, checked, counts, sources=sources, file_name=file_name, contact=contact)
    # The event has the status report without its list of validation errors ("faults").
    context.publish("submission.processed", {name: value for name, value in result.items() if name != "faults"})
    return build_outcome(result)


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


async def _store_runs(
    context: AnyContext, rules: CheckRules, checked: CheckedSubmission, counts: Sequence[Counts]
) -> None:
    """Store the records in their order, and add them to the counts of their pharmacies.

    A run is a series of consecutive records with the same pharmacy and status (new, revise or void).
    """
    # Imported copies of these records may be stored under another number of the same pharmacy.
    await other_numbers.move_imported_twins(
        context.tx, [(run.contents, context.seq) for run in checked.runs], now=context.now
    )
    # New records need no lookup before their insert. But a short run of them would interrupt a batch of corrections.
    has_corrections = any(run.status != "new" for run in checked.runs)
    insert_min = _INSERT_RECORDS_MIN if has_corrections else 0
    for is_insert, runs in groupby(checked.runs, lambda run: run.status == "new" and len(run.contents) >= insert_min):
        if not is_insert:
            await _apply_runs(context, rules, checked, list(runs), counts)
            continue
        for run in runs:
            await dispensations.store_new(
                context.tx, run.contents, now=context.now, seq=context.seq, counts=counts[run.pharmacy]
            )

    # Look for fills that were reported twice only now, because a void may follow the record that replaces it.
    if any(pharmacy_counts.stored or pharmacy_counts.revised for pharmacy_counts in counts):
        checked.note_duplicates(await find_duplicates(context.tx, [context.seq], checked.revised_identities))
    await _warn_of_differing_duplicates(context, checked, counts)


async def _apply_runs(
    context: AnyContext,
    rules: CheckRules,
    checked: CheckedSubmission,
    runs: Sequence[StoredRun],
    counts: Sequence[Counts],
) -> None:
    """Apply runs of any status, and report the corrections that are outdated or match no stored record (rule 49)."""
    steps = (
        dispensations.build_step(content, cast("Status", run.status), context.seq, run_number)
        for run_number, run in enumerate(runs)
        for content in run.contents
    )
    results = await apply_steps(
        context.tx, steps, now=context.now, seq=context.seq, stores_unknown=stores_unknown_revisions(rules)
    )
    records = ((run, content, line) for run in runs for content, line in zip(run.contents, run.lines, strict=True))
    for (run, content, line), (verdict, is_outdated) in zip(records, results, strict=True):
        # The record of an outdated correction exists, so it counts as a duplicate and not as missing or rejected.
        is_duplicate = is_outdated and verdict in (None, "voids_not_found")
        counts[run.pharmacy].add("duplicates" if is_duplicate else verdict)
        if is_outdated:
            checked.note_outdated(run.pharmacy, content, line, is_void=run.status == "void")
        elif run.status != "new" and verdict not in ("revised", "voided"):
            finding = UNKNOWN_VOIDED if run.status == "void" else get_unknown_revision_finding(content)
            checked.note_unknown(run.pharmacy, finding, content, line)


async def _warn_of_differing_duplicates(
    context: AnyContext, checked: CheckedSubmission, counts: Sequence[Counts]
) -> None:
    """Warn of new records that were dropped as duplicates although they differ from the stored ones (check R34)."""
    runs_with_duplicates = [run for run in checked.runs if run.status == "new" and counts[run.pharmacy].duplicates]
    if not runs_with_duplicates:
        return
    corrected_keys = {content.identity for run in checked.runs if run.status != "new" for content in run.contents}
    uncorrected = [
        content for run in runs_with_duplicates for content in run.contents if content.identity not in corrected_keys
    ]
    checked.note_differing(await find_differing_duplicates(context.tx, uncorrected))


async def _load_finished_void_report(
    context: AnyContext, read: ParsedSubmission, contact: str
) -> dict[str, JsonValue] | None:
    """Return the report of an earlier void of the transaction, if that void removed all of it (rule 48)."""
    stored = await submissions.last_void_report(context.tx, context.envelope.sender, read.control_number, contact)
    if stored is None:
        return None
    report: dict[str, Any] = json.loads(stored)
    if report.get("voids_not_found", 1):
        return None
    if any(fault["severity"] == "error" for fault in report["faults"]):
        return None
    return report


async def _void_transaction(
    context: AnyContext, read: ParsedSubmission, earlier: EarlierSubmission | None, contact: str
) -> tuple[Counts, Mapping[str, Finding]]:
    """Void all records of the ``earlier`` transaction, and close its open errors (TH03 = 04).

    Records stay if the sender may no longer report for their dispenser (rule 61). A transaction that has not arrived yet
    is voided when it does. Return the counts, and the findings by dispenser. The key ``""`` means the whole transaction.
    """
    if earlier is None:
        return Counts(voids_not_found=1), {"": UNKNOWN_TRANSACTION}
    if earlier.verdict == "zero_report":
        return Counts(), {"": ZERO_REPORT_STAYS}

    # A transaction that was sent again may have taken effect through several messages.
    stored_seqs = await submissions.load_transaction_seqs(
        context.tx, context.envelope.sender, read.control_number, contact
    )
    attempt_seqs = sorted({earlier.seq, *stored_seqs})
    # ``MessageOrder`` decides in which order messages take effect. ``void`` is the time and sequence number under which this
    # one does.
    order = await MessageOrder.among(context.tx, {earlier.seq, context.seq})
    void = order.place_transaction_void(
        MessageStamp(at=read.created_at, seq=context.seq), MessageStamp(at=earlier.created_at, seq=earlier.seq)
    )
    if void is None:  # The transaction is newer than this void.
        return Counts(), {"": OUTDATED_TRANSACTION}

    findings = await _find_unauthorized_dispensers(context, attempt_seqs)
    barred = set(findings) if read.rules.severity("R21.submitter") == "error" else set()
    voids = []
    for seq in attempt_seqs:
        voids += await dispensations.withdraw_message(context.tx, seq, void, now=context.now, except_dispensers=barred)
        await submissions.close_message_errors(context.tx, seq, except_dispensers=barred, now=context.now)
    await take_back_days(context, void.seq)
    outdated_count = sum(record.is_outdated for record in voids)
    if outdated_count:
        findings[""] = OUTDATED_TRANSACTION
    return Counts(voided=len(voids) - outdated_count), findings


async def _find_unauthorized_dispensers(context: AnyContext, seqs: Sequence[int]) -> dict[str, Finding]:
    """Return a finding for each dispenser in these messages for which the sender may not report (rule 61)."""
    dispensers: set[str] = set()
    for seq in seqs:
        dispensers.update(await dispensations.load_message_dispensers(context.tx, seq))
    register_checks = await load_register_checks(
        context.tx, dispensers, products=(), today=context.today, programme=context.programme
    )
    findings = {}
    for dispenser in dispensers:
        finding = register_checks.check_submitter(dispenser, context.envelope.sender)
        if finding is not None:
            findings[dispenser] = finding
    return findings


async def _apply_earlier_void(context: AnyContext, read: ParsedSubmission, contact: str) -> None:
    """Void the records that were just stored if a void of their transaction arrived before them (rule 49)."""
    voids = await submissions.load_voids(context.tx, context.envelope.sender, read.control_number, contact)
    if not voids:
        return
    order = await MessageOrder.among(context.tx, {context.seq, *(void.seq for void in voids)})
    transaction = MessageStamp(at=read.created_at, seq=context.seq)
    applicable_voids = []
    for void in voids:
        if effective_void := order.place_transaction_void(void, transaction):
            applicable_voids.append(effective_void)
    if applicable_voids:
        last_void = order.sort_by_effect(applicable_voids)[-1]
        await dispensations.withdraw_message(context.tx, context.seq, last_void, now=context.now)
        await submissions.close_message_errors(context.tx, context.seq, except_dispensers=(), now=context.now)
        await take_back_days(context, last_void.seq)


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
    return parse_record_list(message, context.received_at, context.programme.policy)


@handles(DispensationRecordsSubmitted, prepare=prepare_records_submitted)
async def records_submitted(context: HandlerContext[DispensationRecordsSubmitted, ParsedSubmission]) -> Done:
    """Store a list of records like a file (rules 45 to 49)."""
    return await store_submission(context, context.prepared, file_name="", body_bytes=len(context.envelope.body))
