"""Make a file that a portal generated from a form take effect completely or not at all (rule 49).

A correction may consist of a void and a new record. Either one alone would lose the fill or double it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.former_numbers import resolve_former_numbers
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import (
    OTHER_OWNER,
    UNKNOWN_REVISED,
    UNKNOWN_VOIDED,
    PharmacyRegistration,
    load_checks_and_registrations,
)
from handlers.dispensing.reports import build_result, mail_reports
from handlers.outcomes import Refuse
from messages.asap.validation_errors import ErrorCollector, Finding, sanitize_identifier
from store.contract import Transaction
from store.dispensing import dispensations, submissions

# R30 reports a new record that is already stored, and points to its prescription number (DSP02).
_FINDING_BY_STATUS: Final = {"new": Finding("R30", "DSP02"), "revise": UNKNOWN_REVISED, "void": UNKNOWN_VOIDED}
_PORTAL_WAIT: Final = timedelta(seconds=10)
"""A portal waits a little longer for the answer. After that, only an email reaches the person."""


async def refuse_unless_all_apply(context: AnyContext, read: ParsedSubmission, *, file_name: str, contact: str) -> None:
    """Refuse the file unless each of its records can do what its status says.

    The person still has the form, so a refusal leaves no submission and no open error. ``read`` is the parsed file, and each of
    its ``runs`` is a series of valid records with one pharmacy and status. ``contact`` is the person's email address.
    """
    products = {product for run in read.runs for content in run.contents for product in content.products}
    # ``sources`` has each pharmacy's entry in the register of dispensers.
    register_checks, sources = await load_checks_and_registrations(context, read.pharmacies, products)
    ledger = ErrorCollector(read.rules, read.report.faults, read.report.faults_total)
    if not await _may_close_errors(context, read, sources):
        await _note_conflicts(context.tx, read, sources, ledger)

    # Run the remaining checks without storing anything. The report is marked as failed because only a refusal uses it.
    failed_report = replace(read.report, form="failed", faults=ledger.listed, faults_total=ledger.total)
    failed = replace(read, report=failed_report)
    dry_run = CheckedSubmission(failed, register_checks, sources)
    has_rejected_records = any(counts.with_errors for counts in dry_run.report.pharmacies)
    if read.runs and not ledger.failed and not has_rejected_records:
        return

    sent_at = context.envelope.sent_at or context.received_at
    portal_stopped_waiting = context.now - sent_at > _PORTAL_WAIT
    if portal_stopped_waiting:
        # ``counts`` says how many records were stored or changed. It is empty, because none were.
        await mail_reports(context, failed, dry_run, counts=(), sources=sources, file_name=file_name, contact=contact)
    # ``is_kept`` commits the handler's writes despite the refusal, so that the email is sent.
    raise Refuse(
        "file_failed",
        dry_run.report.text,
        is_kept=portal_stopped_waiting,
        result=build_result(dry_run.report, counts=()),
    )


async def _may_close_errors(
    context: AnyContext, read: ParsedSubmission, sources: Sequence[PharmacyRegistration]
) -> bool:
    """Return whether the file has only voids, which may be meant for open errors. Those name no stored record."""
    numbers = {pharmacy.dispenser for pharmacy in read.pharmacies}
    numbers.update(number for source in sources if source.known for number in source.known.former_numbers)
    has_only_voids = bool(read.runs) and all(run.status == "void" for run in read.runs)
    return has_only_voids and await submissions.has_open_errors(context.tx, numbers, [context.envelope.sender])


async def _note_conflicts(
    tx: Transaction, read: ParsedSubmission, sources: Sequence[PharmacyRegistration], ledger: ErrorCollector
) -> None:
    """Fail the file for each new record that is stored already, and for each revision or void of one that is not."""
    # A record's last version is active unless it was voided.
    located = {index: run.contents for index, run in enumerate(read.runs)} | {
        **await resolve_former_numbers(tx, read.runs, sources)
    }
    keys = {content.identity for contents in located.values() for content in contents if content}
    versions = await dispensations.lock_last_versions(tx, keys)
    active = {identity for identity, version in versions.items() if version.is_active}
    for index, run in enumerate(read.runs):
        for content, to_store, line in zip(run.contents, located[index], run.lines, strict=True):
            if to_store is None or (to_store.identity in active) == (run.status == "new"):
                ledger.note(
                    _FINDING_BY_STATUS[run.status] if to_store else OTHER_OWNER,
                    line,
                    pharmacy=read.pharmacies[run.pharmacy].label,
                    prescription=sanitize_identifier(content.prescription_number),
                    fill_date=content.filled_on,
                    fails=True,
                )
            elif run.status == "void":  # Its replacement may have the same key.
                active -= {to_store.identity}
