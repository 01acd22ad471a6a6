"""Guard and announce changes of a dispenser's contacts, who can add and void its records (rule 61)."""

import re
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Final

from pydantic import JsonValue

from handlers.context import AnyContext
from handlers.outcomes import Refuse
from handlers.program.dates import format_local_datetime
from handlers.rights.subjects import is_same_person
from messages.message import normalize_address
from store.accounts import sessions
from store.dispensing import contact_access, contact_changes
from store.dispensing.contact_changes import ContactChange, ContactList
from store.dispensing.dispensers import Dispenser

_SUBADDRESS: Final = re.compile(r"\+[^@]*(?=@)")
"""The tag in robin+tag@example.org, which reaches the same mailbox as robin@example.org."""


async def refuse_own_contact(context: AnyContext, dispenser: Dispenser) -> None:
    """Refuse a change with which an administrator adds their own address. One that is already a contact may stay."""
    previous = await contact_changes.load_contacts(context.tx, dispenser.dispenser)
    for address in dispenser.contacts:
        if previous is None or normalize_address(address) not in previous.addresses:
            field = "contact_email" if address == dispenser.contact_email else "further_contacts"
            await refuse_own_address(context, address, field=field)


async def refuse_own_address(context: AnyContext, address: str, *, field: str) -> None:
    """Refuse a current or earlier address of the administrator who sends the message."""
    administrator = context.message.administrator
    if administrator is None:
        return
    for spelling in (address, _SUBADDRESS.sub("", address)):
        if await is_same_person(context, administrator, account_id=None, account_email=spelling):
            text = "You cannot add your own email address as a contact. Please ask another administrator to add it (rule 61)."
            raise Refuse("own_contact", text, field=field)


@asynccontextmanager
async def track_contacts(
    context: AnyContext, dispenser_keys: Iterable[str], *, administrator: str | None = None
) -> AsyncIterator[None]:
    """Record how the block changes the contacts of these dispensers, and notify their previous contacts.

    The stored addresses are compared before and after the block, so their order and capitalization make no difference.

    A dispenser's key is its permanent ID, which is also the field ``dispenser`` of a contact list. Without ``administrator``,
    the change is attributed to the broker user that sent the message.
    """
    snapshots = [await contact_changes.load_contacts(context.tx, key) for key in sorted(set(dispenser_keys))]
    yield
    for previous in filter(None, snapshots):
        current = await contact_changes.load_contacts(context.tx, previous.dispenser)
        assert current is not None, "dispensers are never deleted"
        if current.addresses == previous.addresses:
            continue
        change = ContactChange(
            added=tuple(sorted(current.addresses - previous.addresses)),
            removed=tuple(sorted(previous.addresses - current.addresses)),
            changed_by=administrator or context.envelope.sender,
            changed_at=context.now,
        )
        await contact_changes.insert_change(context.tx, previous.dispenser, change)
        _notify_previous_contacts(context, previous, change)
        for address in change.removed:
            if not await sessions.is_pharmacy_contact(context.tx, address):
                await contact_access.end_vacancy(context.tx, address)


def _notify_previous_contacts(context: AnyContext, previous: ContactList, change: ContactChange) -> None:
    # One import can change several dispensers that share a contact.
    dedup_key = f"{context.dedup_key}:{previous.dispenser}"
    for address in sorted(previous.addresses):
        template_vars: dict[str, JsonValue] = {
            "pharmacy": previous.name,
            "added": list(change.added),
            "removed": list(change.removed),
            "status": "removed" if address in change.removed else "kept",
            "changed_at_text": format_local_datetime(change.changed_at, context.policy),
        }
        context.notify("submission.contacts_changed", address, template_vars, dedup_key=dedup_key)
