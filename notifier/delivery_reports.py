"""Parse delivery status notifications: the reports that mail servers send about bounced emails (RFC 3464, RFC 6533).

A report is a ``multipart/report`` email. Its ``delivery-status`` part has blocks of header fields, one for each recipient, with
an Action such as "failed" and a Status such as 5.1.1. A bounce is permanent only if the status means that the mailbox is gone.
"""

import email
import email.policy
import hashlib
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from email.errors import CloseBoundaryNotFoundDefect
from email.message import Message
from email.utils import parsedate_to_datetime
from pathlib import Path

from pydantic import ValidationError

from messages.errors import Invalid
from messages.files import presence
from messages.mail import UNDEFINED_STATUS, MailBounced, correct_status, is_mailbox_gone, is_unknown_to_microsoft
from messages.message import normalize_address

EMAIL_BYTES_READ_MAX = 1024 * 1024
"""A report comes before the email that it returns, so the beginning of a file is enough."""
_STATUS = re.compile(r"[245]\.[0-9]{1,3}\.[0-9]{1,3}(?![0-9])")
_STATUS_IN_REPLY = re.compile(r"\b[45][0-9]{2}[ :#'-]+([45]\.[0-9]{1,3}\.[0-9]{1,3})(?!\.?[0-9])")
_MAILBOX_FULL = re.compile(r"disk space|over quota|mailbox (?:is )?full", re.IGNORECASE)
_ADDRESS_IN_TEXT = re.compile(r"\b[\w.+'-]{1,64}@[\w.-]{0,253}\w")
_NEXT_MAIL = re.compile(r"(?:^|[\r\n])From[ :]")
_PER_RECIPIENT_FIELDS = ("original-recipient", "final-recipient", "action")
_NON_FAILURE_ACTIONS = ("delayed", "delivered", "relayed", "expanded")
_STATUS_SUBTYPES = ("delivery-status", "global-delivery-status")


@dataclass(frozen=True, slots=True)
class Failure:
    """A recipient that an email did not reach. ``message_id`` is the same whenever this report is read."""

    message_id: str
    bounced: MailBounced


def list_email_files(folder: Path) -> list[Path]:
    """Return the email files in a folder. In a Maildir, ``tmp`` is skipped, because its files are not complete yet."""
    directories = [directory for directory in (folder / "cur", folder / "new") if presence.is_dir(directory)] or [
        folder
    ]
    files = [file for directory in directories for file in sorted(directory.iterdir()) if presence.is_file(file)]
    return [file for file in files if not file.name.startswith(".") and file.suffix != ".lock"]


def parse_delivery_report(content: bytes) -> Sequence[Failure | Invalid] | None:
    """Return each failure that an email reports, or why it cannot be read. Return None if the email is not a report.

    A report that is only quoted or forwarded does not count. Each failure and each error is returned once.
    """
    try:
        mail = email.message_from_string(content.decode("utf-8-sig", "replace"), policy=email.policy.compat32)
    except RecursionError:
        return [Invalid("The email has too many nested MIME parts.")]
    if mail.get_content_type() != "multipart/report":
        return None
    status_parts = [part for part in _parts(mail) if part.get_content_subtype() in _STATUS_SUBTYPES]
    if not status_parts and str(mail.get_param("report-type", "")).lower() != "delivery-status":
        return None
    results = _parse_recipients(mail, status_parts)
    if results is None:
        return [Invalid("The delivery report does not specify a recipient (Final-Recipient).")]
    results += _find_structure_errors(mail, status_parts[-1])
    distinct = {result.message_id if isinstance(result, Failure) else result: result for result in results}
    return list(distinct.values())


def _parse_recipients(mail: Message, status_parts: Sequence[Message]) -> list[Failure | Invalid] | None:
    """Return a result for each recipient whose delivery failed, or None if the report names no recipient at all."""
    blocks: list[Message] = []
    for status_part in status_parts:
        for block in _split_blocks(status_part):
            blocks += _split_by_recipient(block)
    recipient_blocks = [block for block in blocks if "Action" in block or "Final-Recipient" in block]
    if not recipient_blocks:
        return None
    report_id = _read_field(mail, "Message-ID")
    if not report_id:  # The report is then identified by its content.
        report_id = repr([_read_field(mail, "Date"), *(block.items() for block in blocks)])
    text = str(_parts(mail)[0].get_payload())
    recipients = {address for block in recipient_blocks for address in _read_addresses(block)}
    return [
        _parse_failure(block, report_id, mail, _select_text_about(block, text, recipients))
        for block in recipient_blocks
        if not _read_field(block, "Action").lower().startswith(_NON_FAILURE_ACTIONS)
    ]


def _select_text_about(block: Message, text: str, recipients: set[str]) -> str:
    """Return the report's text for people, without the passages about other recipients.

    A passage begins with a line that names a recipient. The lines before the first passage are about all recipients.
    """
    own_addresses = _read_addresses(block)
    own_lines = []
    is_own_passage = True
    for line in text.splitlines():
        if named := recipients.intersection(_ADDRESS_IN_TEXT.findall(line.lower())):
            is_own_passage = not named.isdisjoint(own_addresses)
        if is_own_passage:
            own_lines.append(line)
    return "\n".join(own_lines)


def _find_structure_errors(mail: Message, last_status_part: Message) -> Iterator[Invalid]:
    """Yield an error if the report is truncated within its recipients, or if another email follows it."""
    is_truncated = any(isinstance(defect, CloseBoundaryNotFoundDefect) for defect in mail.defects)
    # No recipient is lost if the cut comes in a later part, such as the returned email.
    if is_truncated and last_status_part is _parts(mail)[-1]:
        yield Invalid(
            f"The list of recipients is truncated, or extends beyond the first {EMAIL_BYTES_READ_MAX:,} bytes."
        )
    if _NEXT_MAIL.search(mail.epilogue or ""):
        yield Invalid(
            'Another email follows the delivery report. In an mbox file, each email must begin with a "From " line.'
        )


def _parts(mail: Message) -> list[Message]:
    payload = mail.get_payload()
    return [part for part in payload if isinstance(part, Message)] if isinstance(payload, list) else []


def _split_blocks(status: Message) -> Iterator[Message]:
    """Yield the blocks of fields. Python splits them itself only in a report without international addresses."""
    for block in _parts(status):
        yield block
        if isinstance(rest := block.get_payload(), str):
            yield from map(email.message_from_string, re.split(r"(?:\r?\n){2,}", rest.strip()))


def _split_by_recipient(block: Message) -> Iterator[Message]:
    """Split a group of fields where a recipient's field repeats. Some servers leave out the empty lines."""
    group = Message()
    for name, value in block.items():
        if name.lower() in _PER_RECIPIENT_FIELDS and name in group:
            yield group
            group = Message()
        group[name] = value
    yield group


def _parse_failure(block: Message, report_id: str, mail: Message, text: str) -> Failure | Invalid:
    """Return the failure in one recipient's block of fields, or the reason that it cannot be read."""
    if not _read_field(block, "Action").lower().startswith("failed"):
        return Invalid("The delivery report has a missing or unknown Action field for a recipient.")
    status = _STATUS.match(_read_field(block, "Status"))
    if status is None or status[0].startswith("2"):
        return Invalid("The delivery report has no failure code in the Status field for a recipient.")
    actual_status = _correct_status(status[0], _read_field(block, "Diagnostic-Code"), text)
    final_address = _read_address(block, "Final-Recipient")
    # Prefer the address that we used, from before any forwarding.
    address = _read_address(block, "Original-Recipient") or final_address
    is_from_other_mailbox = bool(
        address and final_address and normalize_address(final_address) != normalize_address(address)
    )
    try:
        # This is the message that reports the bounce to the workers. It raises if the address or the date is invalid.
        bounced = MailBounced(
            address=address,
            permanence="permanent" if is_mailbox_gone(actual_status) else "transient",
            bounced_at=_parse_date(_read_field(block, "Last-Attempt-Date")) or _parse_date(_read_field(mail, "Date")),
            status=actual_status,
            is_from_other_mailbox=is_from_other_mailbox or None,
        )
    except ValidationError:
        return Invalid("The delivery report has an invalid date, or an invalid email address in Final-Recipient.")
    # The ID uses the status as it was reported, and not the corrected one.
    identity = f"{report_id}\n{address.casefold()}\n{status[0]}" + ("\nother mailbox" if is_from_other_mailbox else "")
    return Failure(f"bounce-{hashlib.sha256(identity.encode('utf-8', 'replace')).hexdigest()[:40]}", bounced)


def _read_addresses(block: Message) -> set[str]:
    """Return a recipient's addresses before and after any forwarding, in lowercase."""
    return {_read_address(block, name).lower() for name in ("Original-Recipient", "Final-Recipient")}


def _read_address(block: Message, name: str) -> str:
    """Return the address in a recipient field, or an empty string if it has no valid one."""
    address = _read_field(block, name).split(";", 1)[-1].strip().removeprefix("<").removesuffix(">")
    address = re.sub(r"\\x\{([0-9A-Fa-f]{2,5})\}", lambda code: chr(int(code[1], 16)), address)  # RFC 6533 §3
    try:
        MailBounced(address=address, permanence="transient")
    except ValidationError, UnicodeError:
        return ""
    return address


def _correct_status(status: str, diagnostic: str, text: str) -> str:
    """Return the status that a failure really has.

    The reporting server may only guess it: Sendmail writes 5.1.1 for every reply 550, and others derive it from a program's
    exit code. So the rejecting server's own status takes precedence, and a mailbox is gone only if nothing contradicts that.
    """
    if status.startswith("5") and (status_in_reply := _STATUS_IN_REPLY.search(diagnostic)):
        status = status_in_reply[1]
    if is_unknown_to_microsoft(status, diagnostic):
        return "5.1.1"
    status = correct_status(status, diagnostic)
    if not is_mailbox_gone(status):
        return status
    is_guessed = diagnostic.lower().startswith("x-unix")  # The status was derived from an exit code.
    is_full = _MAILBOX_FULL.search(text)
    return UNDEFINED_STATUS if is_guessed or is_full else status


def _read_field(block: Message, name: str) -> str:
    return " ".join(str(block.get(name, "")).split())


def _parse_date(text: str) -> datetime | None:
    with suppress(ValueError, OverflowError):
        timestamp = parsedate_to_datetime(text)
        return timestamp.astimezone(UTC) if timestamp.tzinfo else timestamp.replace(tzinfo=UTC)
    return None
