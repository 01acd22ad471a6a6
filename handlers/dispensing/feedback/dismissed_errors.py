"""Let a pharmacy's contact end the wait for data that will not come (rules 47, 61)."""

from __future__ import annotations

from typing import Final

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from messages.asap.values import canonical_quantity
from messages.dispenser import DispenserErrorDismissed
from messages.message import normalize_address
from store.dispensing import dismissed_errors, dispensers, failed_files, submissions
from store.dispensing.dismissed_errors import RejectedRecord
from store.dispensing.dispensers import Dispenser
from store.dispensing.failed_files import AwaitedRecord

_NOT_OPEN: Final = Refuse(
    "no_open_errors",
    "This error has already been closed, or you are not authorized to report for this pharmacy here.",
    field="error_id",
)
"""Both cases get the same refusal, so that it reveals nothing about another pharmacy's errors."""
_SENT_AGAIN: Final = "The pharmacy confirmed that the rejected file was sent again."


@handles(DispenserErrorDismissed)
async def _dismiss_error(context: HandlerContext[DispenserErrorDismissed]) -> Done:
    """Close the error without storing a record. A correction that arrives later is still stored."""
    contact = normalize_address(context.message.contact)
    record = await dismissed_errors.load_rejected_record(context.tx, context.message.error_id)
    if record is None:
        raise _NOT_OPEN
    pharmacy = await _find_pharmacy(context, record)
    if pharmacy is None or context.envelope.sender not in pharmacy.submitters:
        raise _NOT_OPEN
    if contact not in map(normalize_address, pharmacy.contacts):
        raise _NOT_OPEN
    number = pharmacy.numbers[0]
    if context.message.prescription_number or context.message.is_sent_again:
        await _dismiss_part_of_file(context, record, number, contact)
    elif not await dismissed_errors.close_error(
        context.tx, record, pharmacy_number=number, contact=contact, now=context.now
    ):
        raise _NOT_OPEN
    return DONE


async def _dismiss_part_of_file(
    context: HandlerContext[DispenserErrorDismissed], error: RejectedRecord, number: str, contact: str
) -> None:
    """Stop waiting for one record of a failed file, or for its unreadable records."""
    message = context.message
    open_files = await failed_files.load_open(context.tx, [error.dispenser], senders=())
    failed_file = next((file for file in open_files if file.no == error.error_id), None)
    if failed_file is None:
        raise _NOT_OPEN
    dismissed = [
        record
        for record in failed_file.awaited_records
        if _is_named(record, message) or (record.is_file and message.is_sent_again)
    ]
    if not dismissed:
        raise _NOT_OPEN
    await failed_files.stop_awaiting(context.tx, failed_file, dismissed, now=context.now)
    reason = _SENT_AGAIN if message.is_sent_again else dismissed_errors.NOT_DISPENSED
    await submissions.insert_closing(
        context.tx, error.seq, number, errors=1, administrator=contact, reason=reason, now=context.now
    )


def _is_named(record: AwaitedRecord, message: DispenserErrorDismissed) -> bool:
    return (
        record.prescription_number == message.prescription_number
        and (message.filled_on is None or message.filled_on.isoformat() == record.filled_on)
        and message.status in (None, record.status)
        and (message.quantity is None or canonical_quantity(message.quantity) == record.quantity)
    )


async def _find_pharmacy(context: HandlerContext[DispenserErrorDismissed], record: RejectedRecord) -> Dispenser | None:
    """Return the pharmacy of a record. If its number is wrong or outdated, that is the only pharmacy of its file."""
    if pharmacy := await dispensers.get(context.tx, record.dispenser):
        return pharmacy
    only_pharmacy = await submissions.find_only_pharmacy(context.tx, record.seq)
    if only_pharmacy is None:
        return None
    number, _name = only_pharmacy
    return await dispensers.get(context.tx, number)
