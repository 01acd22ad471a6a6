"""Store the records and zero reports of a submission, and report on them (rules 42, 46 to 50)."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.differing import differing
from handlers.dispensing.failed_files import close_damaged_copies
from handlers.dispensing.follow_up import update_deadlines, update_open_errors
from handlers.dispensing.json_records import read_list
from handlers.dispensing.parsing import ReadSubmission, read_file
from handlers.dispensing.register_checks import (
    OUTDATED_TRANSACTION,
    UNKNOWN_TRANSACTION,
    UNKNOWN_VOIDED,
    ZERO_REPORT_STAYS,
    Source,
    checks_and_sources,
    load_register_checks,
    stores_unknown,
    unknown_revised,
)
from handlers.dispensing.repeats import Settled, as_of_first_attempt
from handlers.dispensing.reports import done_or_refused, mail_reports, result_of
from handlers.dispensing.revised_quantities import find_duplicates
from handlers.dispensing.salvage import SalvagedFile, SalvagedPharmacy
from handlers.outcomes import Defer, Done
from handlers.registry import handles
from messages.asap.report import FileReport
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding, Ledger
from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted
from store.dispensing import dispensations, other_numbers, registrants, submissions, unprojected_patients
from store.dispensing.dispensations import Counts
from store.dispensing.failed_files import AwaitedRecord
from store.dispensing.order import Order, Said
from store.dispensing.registrants import registrant_of
from store.dispensing.submissions import EarlierSubmission
from store.messaging import receipts


def unknown_dispenser(*numbers: str) -> Defer:
    """Return the outcome that waits until the dispenser of these numbers is registered."""
    text = "A dispenser of this submission is not registered yet (check R21)."
    return Defer("dispenser_unknown", text, waits_for=f"dispenser:{next(filter(None, numbers), '')}")


async def store_submission(
    context: AnyContext, read: ReadSubmission, *, file_name: str, body_bytes: int, contact: str = ""
) -> Done:
    """Store the submission's records and report on them; sent again it takes effect once (check F11, rules 46 to 48).

    A transaction number is used up when anything of its submission took effect. Another submission under that number fails as a
    whole. One of which nothing took effect can be corrected and sent again under its number. The same submission again
    stores what the register kept out before. If there is nothing to store, it gets the earlier report.
    ``contact`` is the person who sent it through a portal. Each has separate numbers, because pharmacies share that sender.
    """
    tx, sender = context.tx, context.envelope.sender
    before = await submissions.find_processed(tx, sender, read.control_number, contact)
    settled, completes_seq = Settled(), 0
    if before is not None and before.is_used and read.report.form in ("records", "zero_report"):
        if before.is_same(read.content_digest, read.created_at, body_bytes):
            await close_damaged_copies(context, read, contact)
            settled, completes_seq = Settled.of(read, json.loads(before.report)), before.seq
            if len(settled.places) == len(read.pharmacies):
                return done_or_refused(settled.report)
            read = settled.rest_of(read)
        else:
            read = _under_used_number(read)
    form = read.report.form
    if form == "void" and (finished := await _report_on_finished_void(context, read, contact)) is not None:
        return done_or_refused(finished)
    if form == "records" and before is not None:
        read = await as_of_first_attempt(context, read, contact)
    register_checks, sources = await checks_and_sources(context, read.pharmacies, _products(read))
    sources = settled.sources(sources)
    after = CheckedSubmission(read, register_checks, sources)
    to_store = {run.pharmacy for run in read.runs} | {zero.pharmacy for zero in read.zero_reports}
    if completes_seq and to_store <= after.barred:
        return done_or_refused(settled.report)
    if context.policy.unknown_dispenser_holds:
        for one, source in zip(read.pharmacies, sources, strict=True):
            if source.is_unknown:
                raise unknown_dispenser(one.dea, one.npi, one.ncpdp)
    await receipts.keep_header(tx, context.seq, read.made_at, received_at=context.received_at)
    counts = [settled.counts(place) for place in range(len(sources))]
    await _store_runs(context, read.rules, after, counts)
    await unprojected_patients.add(tx, read.patients, seq=context.seq)
    if form == "void":
        count, found = await _void_transaction(context, read, before, contact)
        after.note_void(found, voided=count.voided)
        counts = [count]
    result = result_of(after.report, counts)
    await _store_zero_reports(context, read, sources, after)
    await update_deadlines(context, read, sources, after)
    reachable = [one for one in read.pharmacies if one.fields and one.is_valid and one.index not in after.barred]
    await registrants.update(tx, [(registrant_of(one.fields), read.created_at, context.seq) for one in reachable])
    await submissions.insert(
        tx,
        sender=sender,
        transaction_control=read.control_number,
        status=after.report.status,
        verdict=after.report.verdict,
        version=read.report.version or "",
        file_name=file_name,
        body_bytes=body_bytes,
        report=json.dumps(result),
        created_at=read.created_at,
        content_digest=read.content_digest,
        received_at=context.received_at,
        seq=context.seq,
        contact=contact,
        completes_seq=completes_seq,
    )
    named = {
        (source.known.dispenser, one.dispenser)
        for one, source in zip(read.pharmacies, sources, strict=True)
        if source.known is not None and (contact or not (source.is_foreign and one.index in after.barred))
    }
    await submissions.name_pharmacies(tx, named, is_alone=len(sources) == 1, seq=context.seq)
    await update_open_errors(context, read, sources, after, contact=contact, earlier=before)
    if form == "records":
        await _apply_earlier_void(context, read, contact)
    await mail_reports(context, read, after, counts, sources=sources, file_name=file_name, contact=contact)
    context.publish("submission.processed", {name: value for name, value in result.items() if name != "faults"})
    return done_or_refused(result)


def _under_used_number(read: ReadSubmission) -> ReadSubmission:
    """Return the submission as failed, because another one has its number (check F11)."""
    ledger = Ledger(read.rules)
    ledger.note(Finding("F11", "TH02"), 1)
    report = FileReport(read.report.version, read.report.transaction, "failed", (), ledger.listed, ledger.total)
    return replace(
        read, report=report, pharmacies=(), zero_reports=(), runs=(), errors=(), patients=(), salvaged=_salvage(read)
    )


def _salvage(read: ReadSubmission) -> SalvagedFile:
    """Return the pharmacies and records of a readable submission that fails for its transaction number."""
    records: list[list[AwaitedRecord]] = [[] for _ in read.pharmacies]
    for run in read.runs:
        records[run.pharmacy] += [
            AwaitedRecord(content.prescription_number, content.filled_on) for content in run.contents
        ]
    for zero in read.zero_reports:
        records[zero.pharmacy].append(AwaitedRecord("", zero.ends_on))
    pharmacies = [
        SalvagedPharmacy((pharmacy.dea, pharmacy.npi, pharmacy.ncpdp), records[pharmacy.index])
        for pharmacy in read.pharmacies
    ]
    return SalvagedFile(read.content_digest, pharmacies)


def _products(read: ReadSubmission) -> set[str]:
    return {
        product for run in read.runs if run.status != "void" for content in run.contents for product in content.products
    }


async def _store_runs(
    context: AnyContext, rules: CheckRules, after: CheckedSubmission, counts: Sequence[Counts]
) -> None:
    """Store the records in their order, and add them to the counts of their pharmacies."""
    await other_numbers.take_over(context.tx, [(run.contents, context.seq) for run in after.runs], now=context.now)
    for run in after.runs:
        of = counts[run.pharmacy]
        if run.status == "new":
            await dispensations.store_new(context.tx, run.contents, now=context.now, seq=context.seq, counts=of)
            continue
        is_revision = run.status == "revise"
        change = dispensations.void
        if is_revision:
            change = partial(dispensations.revise, stores_unknown=stores_unknown(rules))
        for content, line in zip(run.contents, run.lines, strict=True):
            before, counted = of.revised + of.voided, of.total
            is_outdated = await change(context.tx, content, now=context.now, seq=context.seq, counts=of)
            if is_outdated:
                after.note_outdated(run.pharmacy, content, line, is_void=not is_revision)
                of.voids_not_found -= not is_revision and of.revised + of.voided == before
                of.duplicates += of.total == counted  # The record is known, so it is neither missing nor in error.
            elif of.revised + of.voided == before:
                finding = unknown_revised(content) if is_revision else UNKNOWN_VOIDED
                after.note_unknown(run.pharmacy, finding, content, line)
    if any(of.stored or of.revised for of in counts):  # only now, because a void may follow the record that replaces it
        after.note_duplicates(await find_duplicates(context.tx, [context.seq], after.revised_identities))
    if repeated := [run for run in after.runs if run.status == "new" and counts[run.pharmacy].duplicates]:
        corrected = {content[:6] for run in after.runs if run.status != "new" for content in run.contents}
        contents = [content for run in repeated for content in run.contents if content[:6] not in corrected]
        after.note_differing(await differing(context.tx, contents))


async def _report_on_finished_void(
    context: AnyContext, read: ReadSubmission, contact: str
) -> dict[str, JsonValue] | None:
    """Return the report on an earlier void of the transaction, if that void withdrew all of it (rule 48)."""
    kept = await submissions.last_void_report(context.tx, context.envelope.sender, read.control_number, contact)
    report: dict[str, Any] = {} if kept is None else json.loads(kept)
    is_unfinished = report.get("voids_not_found", 1) or any(fault["severity"] == "error" for fault in report["faults"])
    return None if is_unfinished else report


async def _void_transaction(
    context: AnyContext, read: ReadSubmission, earlier: EarlierSubmission | None, contact: str
) -> tuple[Counts, Mapping[str, Finding]]:
    """Withdraw the records of a transaction, and close its errors (TH03 = 04). A later transaction is withdrawn when it comes.

    Records stay if the sender may no longer report for their dispenser (rule 61).
    """
    if earlier is None:
        return Counts(voids_not_found=1), {"": UNKNOWN_TRANSACTION}
    if earlier.verdict == "zero_report":
        return Counts(), {"": ZERO_REPORT_STAYS}
    parts = sorted(
        {earlier.seq, *await submissions.parts_of(context.tx, context.envelope.sender, read.control_number, contact)}
    )
    order = await Order.among(context.tx, {earlier.seq, context.seq})
    void = order.withdrawal(Said(read.created_at, context.seq), Said(earlier.created_at, earlier.seq))
    if void is None:
        return Counts(), {"": OUTDATED_TRANSACTION}
    its_dispensers = {dispenser for seq in parts for dispenser in await dispensations.dispensers_of(context.tx, seq)}
    register_checks = await load_register_checks(
        context.tx, its_dispensers, (), today=context.today, programme=context.programme
    )
    found: dict[str, Finding] = {
        of: finding
        for of in its_dispensers
        if (finding := register_checks.foreign(of, context.envelope.sender)) is not None
    }
    barred = set(found) if read.rules.severity("R21.submitter") == "error" else set()
    placed = []
    for part in parts:
        placed += await dispensations.withdraw(context.tx, part, void, now=context.now, but_of=barred)
        await submissions.close_errors_of(context.tx, part, but_of=barred, now=context.now)
    if outdated := sum(record.is_outdated for record in placed):
        found[""] = OUTDATED_TRANSACTION
    return Counts(voided=len(placed) - outdated), found


async def _apply_earlier_void(context: AnyContext, read: ReadSubmission, contact: str) -> None:
    voids = await submissions.voids_of(context.tx, context.envelope.sender, read.control_number, contact)
    if not voids:
        return
    order = await Order.among(context.tx, {context.seq, *(void.seq for void in voids)})
    if meant := [said for void in voids if (said := order.withdrawal(void, Said(read.created_at, context.seq)))]:
        await dispensations.withdraw(context.tx, context.seq, order.in_effect(meant)[-1], now=context.now)
        await submissions.close_errors_of(context.tx, context.seq, but_of=(), now=context.now)


async def _store_zero_reports(
    context: AnyContext, read: ReadSubmission, sources: Sequence[Source], after: CheckedSubmission
) -> None:
    for zero in read.zero_reports:
        if zero.pharmacy not in after.barred:
            known = sources[zero.pharmacy].known
            await submissions.insert_zero_report(
                context.tx,
                read.pharmacies[zero.pharmacy].dispenser if known is None else known.dispenser,
                period_from=zero.begins_on,
                period_to=zero.ends_on,
                received_at=context.received_at,
                seq=context.seq,
            )


def prepare_file_submitted(message: DispensationFileSubmitted, context: PrepareContext) -> ReadSubmission:
    """Read and check the file before any lock is taken."""
    return read_file(message.body, context.received_at, context.programme.policy)


@handles(DispensationFileSubmitted, prepare=prepare_file_submitted)
async def file_submitted(context: HandlerContext[DispensationFileSubmitted, ReadSubmission]) -> Done:
    """Store a file. See ``store_submission``."""
    return await store_submission(
        context, context.prepared, file_name=context.message.file_name, body_bytes=len(context.message.body)
    )


def prepare_records_submitted(message: DispensationRecordsSubmitted, context: PrepareContext) -> ReadSubmission:
    """Check the records before any lock is taken."""
    return read_list(message, context.received_at, context.programme.policy)


@handles(DispensationRecordsSubmitted, prepare=prepare_records_submitted)
async def records_submitted(context: HandlerContext[DispensationRecordsSubmitted, ReadSubmission]) -> Done:
    """Store a list of records like a file (rules 45 to 49)."""
    return await store_submission(context, context.prepared, file_name="", body_bytes=len(context.envelope.body))
