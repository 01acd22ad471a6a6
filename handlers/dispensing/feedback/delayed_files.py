"""Tell the sender of a file that it has become a dead letter through our fault (rule 46).

The file itself is not read, because that may be what failed. So the email goes to those who would hear of an unreadable file.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from pydantic import JsonValue

from handlers.context import Context
from handlers.dispensing.feedback.report_recipients import find_failure_recipients
from handlers.program.dates import format_local_datetime
from handlers.rights.users import is_barred
from handlers.secrets.held_messages import read_held_message
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.envelope import Envelope
from messages.errors import Permanent
from messages.message import normalize_address
from store.dispensing import dispensers

_FILE_KINDS: Final = (DispensationFileSubmitted.kind, DispensationFileUploaded.kind)
_OUR_FAULTS: Final = frozenset(
    {"conflict", "delivery_limit", "ends_the_process", "handler_failed", "not_routed", "removed_from_queue"}
)


async def notify_of_delay(context: Context, envelope: Envelope, *, code: str, received_at: datetime) -> None:
    """Email the sender of a dead letter, if it is a file that we failed to process. A replay that fails again sends nothing."""
    if envelope.kind not in _FILE_KINDS or code not in _OUR_FAULTS:
        return
    message = read_held_message(envelope, context.programme.vault)
    if not isinstance(message, DispensationFileSubmitted | DispensationFileUploaded):
        return
    try:  # The failure may have come before these checks.
        context.programme.publishers.check(envelope)
        context.programme.publishers.check_person(envelope.sender, message)
    except Permanent:
        return
    variables: dict[str, JsonValue] = {"received_at_text": format_local_datetime(received_at, context.policy)}
    if message.file_name:
        variables["file_name"] = message.file_name
    if code == "ends_the_process":
        variables["may_be_too_large"] = 1
    contact = normalize_address(message.contact) if isinstance(message, DispensationFileUploaded) else ""
    for address in await find_recipients(context, envelope.sender, contact):
        context.notify("submission.delayed", address, variables)


async def find_recipients(context: Context, sender: str, contact: str) -> Sequence[str]:
    """Return who hears of an unprocessed submission. ``contact`` is the person who sent it through a portal, if any."""
    if contact:
        is_contact = bool(await dispensers.load_by_contact(context.tx, contact))
        return [contact] if is_contact and not await is_barred(context, contact) else []
    if address := context.programme.submitters.get(sender):
        return [address]
    return await find_failure_recipients(context, sender)
