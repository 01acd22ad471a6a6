"""Treat a discarded submission as a failed file, with its status report, open errors and email (rules 46, 47).

The advice must not undo a later correction. A file that is sent again keeps the time of its first attempt, but a single
record or a form counts as new. So only a file may be resent unchanged.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from pydantic import JsonValue

from handlers.context import AnyContext
from handlers.dispensing.delayed_files import find_recipients
from handlers.dispensing.failed_files import find_missing_data, open_failed_file
from handlers.dispensing.json_records import get_dispenser_numbers, normalize_record, parse_record_list
from handlers.dispensing.parsing import ParsedSubmission, build_file_rules
from handlers.dispensing.salvage import SalvagedFile, SalvagedPharmacy, salvage_file
from handlers.program.dates import format_local_datetime
from handlers.program.policy import Policy
from handlers.secrets.held_messages import get_file
from messages.asap.reader import FileReader
from messages.asap.report import FileReport
from messages.asap.validation_errors import Fault
from messages.asap.values import canonical_quantity
from messages.dispensation import (
    DispensationRecordsSubmitted,
    DispensationRecordSubmitted,
    DispensationZeroReported,
    Record,
)
from messages.envelope import Envelope
from messages.message import Message, normalize_address
from store.contract import format_db_timestamp
from store.dispensing import submissions
from store.dispensing.failed_files import AwaitedRecord
from store.messaging import waiting_emails

_CHECK: Final = "discarded"
_CAUSE: Final = "We could not process this submission and have discarded it."
_RESEND_FILE: Final = "If its data is still needed, resubmit the file unchanged, with its original creation time."
_RESEND_VALUES: Final = "If its data is still needed, submit the current values again."
_REPLACED: Final = "Other submissions have replaced its records, so no action is needed."
_EMAIL: Final = "submission.failed"
_EMAIL_DELAY: Final = timedelta(minutes=2)
"""The email waits this long for the operator's next discard."""
_EMAIL_ROWS_MAX: Final = 25


class FollowUp(NamedTuple):
    """What a discarded submission's sender is told."""

    text: str
    recipients: Sequence[str]
    is_replaced: bool


def read_discarded(
    message: Message | None, envelope: Envelope, received_at: datetime, policy: Policy
) -> ParsedSubmission:
    """Return a submission as a failed one, with as much of its content as can be read."""
    read = ParsedSubmission(
        report=FileReport(version=None, transaction=None, form="failed", pharmacies=(), faults=(), faults_total=0),
        control_number="",
        created_at=format_db_timestamp(min(envelope.sent_at or received_at, received_at)),
        content_digest="",
        rules=build_file_rules(policy, received_at),
        pharmacies=(),
        zero_reports=(),
        runs=(),
        errors=(),
        salvaged=None if envelope.kind == DispensationZeroReported.kind else SalvagedFile(),
    )
    with suppress(Exception):  # Reading may be what failed, and that must not prevent the discard.
        if isinstance(message, DispensationRecordSubmitted):
            read = replace(read, salvaged=_salvage_records([message]))
        elif isinstance(message, DispensationRecordsSubmitted):
            read = replace(read, salvaged=_salvage_records(message.records), control_number=message.transaction)
            parsed = parse_record_list(message, received_at, policy)
            read = replace(read, created_at=parsed.created_at, content_digest=parsed.content_digest)
        elif (file := get_file(message)) is not None:
            read = replace(read, salvaged=salvage_file(file, read.rules, is_test=False))
            read = _add_header(read, FileReader(file, read.rules), received_at, policy)
    return read


def _add_header(read: ParsedSubmission, reader: FileReader, received_at: datetime, policy: Policy) -> ParsedSubmission:
    header = reader.header
    if header is None:
        return read
    read = replace(read, control_number=header.control_number)
    if header.is_test or header.voids:
        return replace(read, salvaged=None)
    created_at = min(header.made_at(policy.zone, received_at) or received_at, received_at)
    return replace(read, created_at=format_db_timestamp(created_at), content_digest=reader.content_digest)


def _salvage_records(records: Sequence[Record]) -> SalvagedFile:
    pharmacies: dict[tuple[str, ...], SalvagedPharmacy] = {}
    for record in records:
        numbers = get_dispenser_numbers(record.dispenser)
        pharmacy = pharmacies.setdefault(numbers, SalvagedPharmacy(numbers))
        prescription_number = normalize_record(record).prescription_number.strip()
        quantity = canonical_quantity(f"{record.quantity:f}")
        awaited = AwaitedRecord(prescription_number, record.filled_on.isoformat(), record.status, quantity)
        pharmacy.records.append(awaited)
        if record.status == "revise":
            pharmacy.revision_texts[awaited] = record.model_dump_json(exclude_none=True)
    return SalvagedFile(pharmacies=list(pharmacies.values()), is_complete=True)


async def follow_up_discard(context: AnyContext, read: ParsedSubmission) -> FollowUp:
    """Store a discarded submission as failed, and ask for what is still missing. The message is None if it is unreadable."""
    message = context.message
    contact = normalize_address(getattr(message, "contact", None) or "")
    file_name = getattr(message, "file_name", None) or context.envelope.file_name
    missing = await find_missing_data(context, read, contact)
    has_zero_reports = read.salvaged is not None and any(one.zero_days for one in read.salvaged.pharmacies)
    is_replaced = bool(missing) and not any(missing.values()) and not has_zero_reports
    is_file = get_file(message) is not None and not getattr(message, "is_from_form", False)
    advice = _RESEND_FILE if is_file else _RESEND_VALUES
    text = f"{_CAUSE} {_REPLACED if is_replaced else advice}"
    await _store_as_failed(context, read, text, file_name=file_name, contact=contact)
    if is_replaced:
        return FollowUp(text, recipients=(), is_replaced=True)

    recipients = await find_recipients(context, context.envelope.sender, contact)
    if not recipients and not contact:
        affected = [dispenser for dispenser, awaited in missing.items() if dispenser and awaited]
        recipients = sorted({normalize_address(address) for dispenser in affected for address in dispenser.contacts})
    name = (is_file and file_name) or f"Submission {read.control_number}".strip()
    if isinstance(message, DispensationRecordSubmitted):
        name = f"Prescription {message.prescription_number}"
    for address in recipients:
        await _add_to_email(context, address, name, advice)
    return FollowUp(text, recipients, is_replaced=False)


async def _store_as_failed(
    context: AnyContext, read: ParsedSubmission, text: str, *, file_name: str, contact: str
) -> None:
    no_place = dict.fromkeys(("segment", "field", "pharmacy", "prescription", "fill_date"))
    fault = Fault(_CHECK, "file", line=0, message=text, ending="", for_vendor="", **no_place)
    report = replace(read.report, transaction=read.control_number or None, faults=(fault,), faults_total=1)
    await submissions.insert(
        context.tx,
        sender=context.envelope.sender,
        transaction_control=read.control_number,
        status=report.status,
        verdict=report.verdict,
        version="",
        file_name=file_name,
        body_bytes=context.envelope.size,
        report=json.dumps(report.as_json() | {"text": text}),
        created_at=read.created_at,
        content_digest=read.content_digest,
        received_at=context.received_at,
        seq=context.seq,
        contact=contact,
    )
    await open_failed_file(context, replace(read, report=report), contact)


async def _add_to_email(context: AnyContext, address: str, name: str, advice: str) -> None:
    """List the submission in the email that is waiting for this recipient, or in a new one."""
    received_at_text = format_local_datetime(context.received_at, context.policy)
    row: JsonValue = {"check": _CHECK, "severity": "file", "message": f"{name}, received {received_at_text}. {advice}"}
    due_at = context.now + _EMAIL_DELAY
    if email := await waiting_emails.find(context.tx, _EMAIL, address, occasion=_CHECK, now=context.now):
        rows = [*email.variables["faults"], row][:_EMAIL_ROWS_MAX]
        extended = email.variables | {"faults": rows, "faults_total": email.variables["faults_total"] + 1}
        if await waiting_emails.update(context.tx, email, extended, due_at=due_at):
            return
    variables: dict[str, JsonValue] = {"received_at_text": received_at_text, "faults": [row], "faults_total": 1}
    context.notify(_EMAIL, address, variables, occasion=f"{_CHECK}:{context.seq}", due_at=due_at)
