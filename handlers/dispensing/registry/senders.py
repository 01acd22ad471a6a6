"""Decide which sender may report for a dispenser, and who gets a sender's status reports (rules 47, 61)."""

from collections.abc import Sequence

from handlers.context import Context, HandlerContext, ProgramSettings
from handlers.dispensing.registry.contact_changes import refuse_own_address
from handlers.dispensing.registry.dispensers import UNKNOWN as DISPENSER_UNKNOWN
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from messages.dispensation import (
    DispensationFileSubmitted,
    DispensationFileUploaded,
    DispensationRecordsSubmitted,
    DispensationRecordSubmitted,
)
from messages.dispenser import DispenserSenderContactSet, DispenserSenderDecided
from messages.message import normalize_address
from store.dispensing import dispensers, publishers

_RECORD_MESSAGE_KINDS = frozenset(
    model.kind
    for model in (
        DispensationFileSubmitted,
        DispensationFileUploaded,
        DispensationRecordSubmitted,
        DispensationRecordsSubmitted,
    )
)


def configured_senders(programme: ProgramSettings) -> Sequence[str]:
    """Return the broker users of the settings that may send records."""
    table = programme.publishers
    return sorted(user for user in table if not _RECORD_MESSAGE_KINDS.isdisjoint(table.kinds_of(user)))


async def is_sender(context: Context, name: str) -> bool:
    """Return whether a broker user may send records, by the settings or as an added login."""
    return name in configured_senders(context.programme) or await publishers.load_state(context.tx, name) == "active"


@handles(DispenserSenderDecided)
async def _sender_decided(context: HandlerContext[DispenserSenderDecided]) -> Done:
    """Add or remove one submitter, and leave the others alone."""
    message = context.message
    dispenser = await dispensers.get(context.tx, message.dispenser)
    if dispenser is None:
        raise DISPENSER_UNKNOWN
    if not message.is_allowed:
        await publishers.disallow(context.tx, message.sender, [dispenser.dispenser])
    elif await is_sender(context, message.sender):
        await publishers.allow(context.tx, message.sender, dispenser.dispenser)
    else:
        raise Refuse("sender_unknown", "No submitter with this name is authorized to submit records.", field="sender")
    return DONE


@handles(DispenserSenderContactSet)
async def _sender_contact_set(context: HandlerContext[DispenserSenderContactSet]) -> Done:
    """Store the contact of a sender, and notify the previous one. It takes no report away from a pharmacy's contacts."""
    message = context.message
    # A sender's contact gets the file status reports that no pharmacy's contact gets.
    previous_address = await publishers.load_contact(context.tx, message.sender)
    is_changed = normalize_address(previous_address or "") != normalize_address(message.contact_email or "")
    if is_changed and message.contact_email:
        # Administrators may not make themselves a contact.
        await refuse_own_address(context, message.contact_email, field="contact_email")
    await publishers.set_contact(context.tx, message.sender, message.contact_email)
    if is_changed and previous_address:
        context.notify("submission.sender_contact_removed", previous_address, {"login": message.sender})
    return DONE
