"""Let a pharmacy's contact end the wait for data that will not come (rules 47, 61)."""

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

type _Context = HandlerContext[DispenserErrorDismissed]

_NOT_OPEN: Final = Refuse(
    "no_open_errors",
    "This error has already been closed, or you are not authorized to report for this pharmacy here.",
    field="error_id",
)
"""Both cases get the same refusal, so that it reveals nothing about another pharmacy's errors."""
_SENT_AGAIN: Final = "The pharmacy confirmed that the rejected file was sent again."


@handles(DispenserErrorDismissed)
async def _dismiss_error(context: _Context) -> Done:
    """Close the error without storing a record. A correction that arrives later is still stored."""
    message = context.message
    contact = normalize_address(message.contact)
    error = await dismissed_errors.load_rejected_record(context.tx, message.error_id)
    if error is None:
        raise _NOT_OPEN
    pharmacy = await _require_own_pharmacy(context, error, contact)
    is_about_failed_file = message.prescription_number or message.is_sent_again
    dismiss = _dismiss_part_of_file if is_about_failed_file else _dismiss_whole_error
    await dismiss(context, error, pharmacy_number=pharmacy.numbers[0], contact=contact)
    return DONE


async def _require_own_pharmacy(context: _Context, error: RejectedRecord, contact: str) -> Dispenser:
    """Return the error's pharmacy, if the sender may report for it and the person is its contact."""
    pharmacy = await _find_pharmacy(context, error)
    if pharmacy is None or context.envelope.sender not in pharmacy.submitters:
        raise _NOT_OPEN
    if contact not in map(normalize_address, pharmacy.contacts):
        raise _NOT_OPEN
    return pharmacy


async def _dismiss_whole_error(context: _Context, error: RejectedRecord, *, pharmacy_number: str, contact: str) -> None:
    was_open = await dismissed_errors.close_error(
        context.tx, error, pharmacy_number=pharmacy_number, contact=contact, now=context.now
    )
    if not was_open:
        raise _NOT_OPEN


async def _dismiss_part_of_file(
    context: _Context, error: RejectedRecord, *, pharmacy_number: str, contact: str
) -> None:
    """Stop waiting for one record of a failed file, or for its unreadable records."""
    message = context.message
    open_files = await failed_files.load_open(context.tx, [error.dispenser], (), [message.prescription_number or ""])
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
    # A failed file counts as one error, however many records it has. The contact takes the place of an administrator.
    await submissions.insert_closing(
        context.tx, error.seq, pharmacy_number, errors=1, administrator=contact, reason=reason, now=context.now
    )


def _is_named(record: AwaitedRecord, message: DispenserErrorDismissed) -> bool:
    return (
        record.prescription_number == message.prescription_number
        and (message.filled_on is None or record.filled_on in ("", message.filled_on.isoformat()))
        and message.status in (None, record.status)
        and (message.quantity is None or canonical_quantity(message.quantity) == record.quantity)
    )


async def _find_pharmacy(context: _Context, error: RejectedRecord) -> Dispenser | None:
    """Return the pharmacy of an error. If its number is wrong or outdated, that is the only pharmacy of its file."""
    if pharmacy := await dispensers.get(context.tx, error.dispenser):
        return pharmacy
    only_pharmacy = await submissions.find_only_pharmacy(context.tx, error.seq)
    if only_pharmacy is None:
        return None
    number, _name = only_pharmacy
    return await dispensers.get(context.tx, number)
