"""Store the history of each dispenser's contacts (rule 61)."""

import json
from dataclasses import dataclass
from datetime import datetime

from messages.message import normalize_address
from store.contract import Row, Transaction
from store.fields import build_from_row, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class ContactList:
    """The contacts of a dispenser at one time."""

    dispenser: str
    """The key of the dispenser."""
    name: str
    """The name of the dispenser."""
    addresses: frozenset[str]
    """The normalized email addresses."""


@dataclass(frozen=True, slots=True)
class ContactChange:
    """One change of a dispenser's contacts."""

    added: tuple[str, ...]
    """The addresses that became contacts."""
    removed: tuple[str, ...]
    """The addresses that are no longer contacts."""
    changed_by: str
    """The administrator, or else the broker user that sent the message."""
    changed_at: datetime
    """When the change took effect."""


async def load_contacts(tx: Transaction, dispenser: str) -> ContactList | None:
    """Return the current contacts of the dispenser with this key, or None if it is not registered."""
    row = await tx.row("contact_changes.current_contacts", dispenser=dispenser)
    if row is None:
        return None
    addresses = [row["contact_email"], *json.loads(row["further_contacts"])]
    normalized = frozenset(normalize_address(address) for address in addresses if address)
    return ContactList(dispenser, row["name"], normalized)


async def insert_change(tx: Transaction, dispenser: str, change: ContactChange) -> None:
    """Add a change to the history of the dispenser with this key."""
    added = json.dumps(change.added)
    removed = json.dumps(change.removed)
    await run_with_attribute_parameters(
        tx, "contact_changes.insert", change, dispenser=dispenser, added=added, removed=removed
    )


async def load_changes(tx: Transaction, dispenser: str, *, limit: int) -> list[ContactChange]:
    """Return the latest changes of the dispenser with this key, newest first."""
    rows = await tx.rows("contact_changes.latest", dispenser=dispenser, limit=limit)
    return [_read_change(row) for row in rows]


def _read_change(row: Row) -> ContactChange:
    added = tuple(json.loads(row["added"]))
    removed = tuple(json.loads(row["removed"]))
    return build_from_row(ContactChange, row, added=added, removed=removed)


async def load_removed_addresses(tx: Transaction) -> set[str]:
    """Return the normalized addresses that were ever removed from a dispenser's contacts."""
    return {address for row in await tx.rows("contact_changes.removed") for address in json.loads(row["removed"])}
