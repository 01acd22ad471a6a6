"""Make a file that a portal generated from a form take effect completely or not at all (rule 49).

A correction may consist of a void and a new record. Either one alone would lose the fill or double it.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from itertools import chain
from typing import Final

from handlers.context import AnyContext, HandlerContext
from handlers.dispensing.checks.apply_checks import CheckedSubmission
from handlers.dispensing.checks.former_numbers import resolve_former_numbers
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import (
    OTHER_OWNER,
    OUTDATED,
    UNKNOWN_REVISED,
    UNKNOWN_VOIDED,
    PharmacyRegistration,
    load_checks_and_registrations,
)
from handlers.dispensing.feedback.report_emails import mail_reports
from handlers.dispensing.feedback.reports import build_result
from handlers.outcomes import Refuse
from messages.asap.dispensing import COMPOUND_ID_PREFIX
from messages.asap.validation_errors import ErrorCollector, Finding, sanitize_identifier
from messages.dispensation import DispensationFileUploaded
from store.contract import Transaction
from store.dispensing import dispensations
from store.dispensing.dispensations import Content
from store.dispensing.equivalent_keys import EquivalentRecord, is_other_patient, load_active_equivalents
from store.dispensing.order import MessageOrder, MessageStamp
from store.fill_rows import RecordKey

_ALREADY_STORED: Final = Finding("R30", "DSP02")
_NO_INGREDIENTS: Final = Finding("R10", "DSP08")
_UNKNOWN_BY_STATUS: Final = {"revise": UNKNOWN_REVISED, "void": UNKNOWN_VOIDED}
_PORTAL_WAIT: Final = timedelta(seconds=10)
"""A portal waits a little longer for the answer. After that, only an email reaches the person."""


async def refuse_unless_all_apply(
    context: HandlerContext[DispensationFileUploaded, ParsedSubmission], submission: ParsedSubmission, contact: str
) -> Sequence[RecordKey]:
    """Refuse the file unless each of its records can do what its status says. Return the stored keys that it would void.

    The person still has the form, so a refusal leaves no submission and no open error. ``contact`` is their email address.
    """
    products = {product for run in submission.runs for content in run.contents for product in content.products}
    register_checks, registrations = await load_checks_and_registrations(context, submission.pharmacies, products)
    errors = ErrorCollector(submission.rules, submission.report.all_faults, submission.report.faults_total)
    voided_keys = await _report_conflicts(context, submission, registrations, errors)

    # The remaining checks store nothing, and only a refusal uses their report.
    as_failed = _mark_as_failed(submission, errors)
    dry_run = CheckedSubmission(as_failed, register_checks, registrations)
    has_rejected_records = any(counts.with_errors for counts in dry_run.report.pharmacies)
    if submission.runs and not errors.failed and not has_rejected_records:
        return voided_keys

    needs_email = has_portal_stopped_waiting(context)
    if needs_email:
        file_name = context.message.file_name or ""
        await mail_reports(
            context, as_failed, dry_run, counts=(), sources=registrations, file_name=file_name, contact=contact
        )
    result = build_result(dry_run.report, counts=())
    raise Refuse("file_failed", dry_run.report.text, keeps_writes=needs_email, result=result)


def _mark_as_failed(submission: ParsedSubmission, errors: ErrorCollector) -> ParsedSubmission:
    listed, unlisted = errors.split()
    report = replace(submission.report, form="failed", faults=listed, unlisted=unlisted, faults_total=errors.total)
    return replace(submission, report=report)


def has_portal_stopped_waiting(context: AnyContext) -> bool:
    """Return whether the reply will come too late for the page, so that a refusal needs an email."""
    sent_at = context.envelope.sent_at or context.received_at
    return context.now - sent_at > _PORTAL_WAIT


async def _report_conflicts(
    context: AnyContext,
    submission: ParsedSubmission,
    registrations: Sequence[PharmacyRegistration],
    errors: ErrorCollector,
) -> list[RecordKey]:
    """Fail the file for each record that cannot do what its status says. Return the stored keys that it would void."""
    tx, stamp = context.tx, MessageStamp(submission.created_at, context.seq)
    has_new_record = any(run.status == "new" for run in submission.runs)
    # A record may belong under one of its pharmacy's former numbers.
    relocated = await resolve_former_numbers(tx, submission.runs, registrations, is_from_form=True)
    targets_by_run = [relocated.get(index, run.contents) for index, run in enumerate(submission.runs)]
    active_keys, equivalents = await _load_active_records(tx, chain.from_iterable(targets_by_run))

    voided_keys = []
    for run, targets in zip(submission.runs, targets_by_run, strict=True):
        for sent, target, line in zip(run.contents, targets, run.lines, strict=True):
            key = None if target is None else _choose_key(target, equivalents[target.identity])
            conflict = _find_conflict(sent, run.status, key, active_keys)
            if conflict is None and run.status == "void" and key is not None:
                if has_new_record and await _is_void_outdated(tx, key, stamp):
                    conflict = OUTDATED
                else:
                    active_keys.discard(key)  # Its replacement may have the same key.
                    voided_keys.append(key)
            if conflict:
                errors.note(
                    conflict,
                    line,
                    pharmacy=submission.pharmacies[run.pharmacy].label,
                    prescription=sanitize_identifier(sent.prescription_number),
                    fill_date=sent.filled_on,
                    fails=True,
                )
    return voided_keys


async def _load_active_records(
    tx: Transaction, targets: Iterable[Content | None]
) -> tuple[set[RecordKey], Mapping[RecordKey, Mapping[RecordKey, EquivalentRecord]]]:
    """Return the active keys that a file may mean, and the other spellings of each of its keys that is not active itself."""
    keys = {target.identity for target in targets if target is not None}
    last_versions = await dispensations.lock_last_versions(tx, keys)
    active_keys: set[RecordKey] = {key for key, version in last_versions.items() if version.is_active}
    equivalents = await load_active_equivalents(tx, list(keys.difference(active_keys)))
    return active_keys.union(*equivalents.values()), equivalents


async def _is_void_outdated(tx: Transaction, key: RecordKey, void: MessageStamp) -> bool:
    """Return whether a later message about the record has overtaken its void, so that the record would stay active."""
    (last,) = (version.said for version in (await dispensations.lock_last_versions(tx, [key])).values())
    order = await MessageOrder.among(tx, [last.seq, void.seq])
    return not order.surely_follows(void, last) and order.sort_by_effect([last, void], changes=[void])[-1] != void


def _choose_key(record: Content, equivalents: Mapping[RecordKey, EquivalentRecord]) -> RecordKey:
    """Return the key under which a record is on file, which may have other leading zeros or another pharmacy number."""
    keys = [
        key
        for key, stored in equivalents.items()
        if not is_other_patient(stored, record.patient_last_name, record.patient_born_on)
    ]
    return keys[0] if len(keys) == 1 else record.identity


def _find_conflict(
    sent: Content, status: str, key: RecordKey | None, active_keys: Container[RecordKey]
) -> Finding | None:
    """Return why a record cannot take effect. ``key`` is None if it belongs to another pharmacy."""
    if sent.product_id.startswith(COMPOUND_ID_PREFIX) and not sent.ingredients:
        return _NO_INGREDIENTS
    if key is None:
        return OTHER_OWNER
    if key in active_keys:
        return _ALREADY_STORED if status == "new" else None
    return _UNKNOWN_BY_STATUS.get(status)
