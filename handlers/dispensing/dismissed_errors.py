"""Let a pharmacy's contact close the error of a rejected record that was never dispensed (rules 47, 61 in docs/rules.md).

``seq`` is a message's sequence number in the inbox.
"""

from __future__ import annotations

from typing import Final

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from messages.dispenser import DispenserErrorDismissed
from messages.message import normalize_address
from store.dispensing import dismissed_errors, dispensers, submissions
from store.dispensing.dismissed_errors import RejectedRecord
from store.dispensing.dispensers import Dispenser

_NOT_OPEN: Final = Refuse(
    "no_open_errors",
    "This error has already been closed, or you are not authorized to report for this pharmacy here.",
    field="error_id",
)
"""Both cases get the same refusal, so that it reveals nothing about another pharmacy's errors."""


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
    if not await dismissed_errors.close_error(
        context.tx, record, pharmacy_number=number, contact=contact, now=context.now
    ):
        raise _NOT_OPEN
    return DONE


async def _find_pharmacy(context: HandlerContext[DispenserErrorDismissed], record: RejectedRecord) -> Dispenser | None:
    """Return the pharmacy of a record. If its number is wrong or outdated, that is the only pharmacy of its file."""
    if pharmacy := await dispensers.get(context.tx, record.dispenser):
        return pharmacy
    only_pharmacy = await submissions.find_only_pharmacy(context.tx, record.seq)
    if only_pharmacy is None:
        return None
    number, _name = only_pharmacy
    return await dispensers.get(context.tx, number)
