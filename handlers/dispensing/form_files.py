"""Let a file that a portal wrote from a form take effect whole or not at all (rule 49).

A correction may be a void and a new record. Either one alone would lose the fill or double it.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.parsing import ReadSubmission
from handlers.dispensing.register_checks import UNKNOWN_REVISED, UNKNOWN_VOIDED, checks_and_sources
from handlers.dispensing.reports import mail_reports, result_of
from handlers.outcomes import Refuse
from messages.asap.validation_errors import Finding, Ledger, printable
from store.contract import Transaction
from store.dispensing import dispensations, submissions

_FINDING_BY_STATUS: Final = {"new": Finding("R30", "DSP02"), "revise": UNKNOWN_REVISED, "void": UNKNOWN_VOIDED}
_PERSON_WAITS: Final = timedelta(seconds=10)
"""A portal waits a little longer for the answer. After that, only an e-mail reaches the person."""


async def refuse_unless_whole(context: AnyContext, read: ReadSubmission, *, file_name: str, contact: str) -> None:
    """Refuse the file unless each of its records can do what its status says.

    The person still has the form, so a refusal leaves no submission and no open error.
    """
    ledger = Ledger(read.rules, read.report.faults, read.report.faults_total)
    if not await _may_close_errors(context, read):
        await _note_conflicts(context.tx, read, ledger)
    failed = replace(read, report=replace(read.report, form="failed", faults=ledger.listed, faults_total=ledger.total))
    products = {product for run in read.runs for content in run.contents for product in content.products}
    register_checks, sources = await checks_and_sources(context, read.pharmacies, products)
    trial = CheckedSubmission(failed, register_checks, sources)
    if read.runs and not ledger.failed and not any(counts.with_errors for counts in trial.report.pharmacies):
        return
    is_late = context.now - (context.envelope.sent_at or context.received_at) > _PERSON_WAITS
    if is_late:
        await mail_reports(context, failed, trial, (), sources=sources, file_name=file_name, contact=contact)
    raise Refuse("file_failed", trial.report.text, is_kept=is_late, result=result_of(trial.report, ()))


async def _may_close_errors(context: AnyContext, read: ReadSubmission) -> bool:
    """Return whether the file has only voids, which may be meant for open errors. Those name no stored record."""
    numbers = {pharmacy.dispenser for pharmacy in read.pharmacies}
    has_only_voids = bool(read.runs) and all(run.status == "void" for run in read.runs)
    return has_only_voids and await submissions.has_open_errors(context.tx, numbers, [context.envelope.sender])


async def _note_conflicts(tx: Transaction, read: ReadSubmission, ledger: Ledger) -> None:
    """Fail the file for each new record that is stored already, and for each revision or void of one that is not."""
    versions = await dispensations.last_versions(tx, {content[:6] for run in read.runs for content in run.contents})
    active = {identity for identity, version in versions.items() if version.is_active}
    for run in read.runs:
        for content, line in zip(run.contents, run.lines, strict=True):
            if (content[:6] in active) == (run.status == "new"):
                ledger.note(
                    _FINDING_BY_STATUS[run.status],
                    line,
                    pharmacy=read.pharmacies[run.pharmacy].label,
                    prescription=printable(content.prescription_number),
                    fill_date=content.filled_on,
                    fails=True,
                )
