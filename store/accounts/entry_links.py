"""Store the one-time email links that let people without an account into the portal (rule 121).

Only the hash of a link's secret is stored (rule 38).
"""

from dataclasses import dataclass
from datetime import datetime

from messages.message import normalize_address
from store.contract import Transaction
from store.fields import read_count, read_one, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class EntryLink:
    """A link that still works."""

    address_key: str
    """The normalized email address to which the link was sent."""
    secret_hash: str
    requested_at: datetime | None = None


async def count_requests(tx: Transaction, address: str, since: datetime) -> int:
    """Return how often an address asked for a link since the given time."""
    return await read_count(tx, "entry_links.asked_since", address_key=normalize_address(address), moment=since)


async def insert(
    tx: Transaction, link_id: str, address: str, secret_hash: str, *, now: datetime, expires_at: datetime
) -> None:
    """Store a new link. Earlier links of the address no longer work."""
    key = normalize_address(address)
    await tx.run("entry_links.replace", address_key=key)
    await run_with_attribute_parameters(
        tx,
        "entry_links.insert",
        link_id=link_id,
        address_key=key,
        secret_hash=secret_hash,
        requested_at=now,
        expires_at=expires_at,
    )


async def get_open(tx: Transaction, link_id: str, now: datetime) -> EntryLink | None:
    """Return the link, or None if it is unknown, used, replaced or too old."""
    return await read_one(tx, EntryLink, "entry_links.open", link_id=link_id, now=now)


async def use(tx: Transaction, link_id: str) -> bool:
    """Mark a link as used. Return False if it was used or replaced before."""
    return await tx.run("entry_links.use", link_id=link_id) == 1


async def delete_old(tx: Transaction, before: datetime, *, page: int) -> int:
    """Delete up to ``page`` links from before this time. Return how many; 0 means that none are left."""
    return await tx.run("entry_links.forget_before", moment=before, limit=page)
