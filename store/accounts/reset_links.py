"""Store the emailed links that reset a password (rule 36) or confirm a new address (rule 22).

Only the hash of a link's secret is stored (rule 38).
"""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.message import normalize_address
from store.contract import Transaction
from store.fields import build_from_row, read_count, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class SentLink:
    """A link that was sent by email."""

    link_id: str
    account_id: str
    """It is empty if a password reset was requested for an address that has no account."""
    secret_hash: str
    # An "open" link is unused. It is "replaced" by a newer link, or when the password or address changes.
    state: Literal["open", "used", "replaced"]
    expires_at: datetime
    new_email: str = ""
    """For an address change, the address that the link confirms."""

    def is_open(self, now: datetime) -> bool:
        """Return whether the link still works."""
        return self.state == "open" and self.expires_at > now


async def count_requests(tx: Transaction, address: str, since: datetime) -> int:
    """Return how often an address asked for a new password since the given time."""
    return await read_count(tx, "resets.asked_since", address_key=normalize_address(address), moment=since)


async def insert(tx: Transaction, address: str, link: SentLink, now: datetime) -> None:
    """Store a new password reset link. Earlier links for the address stop working."""
    key = normalize_address(address)
    await tx.run("resets.replace", address_key=key)
    await run_with_attribute_parameters(
        tx, "resets.insert", link, reset_id=link.link_id, address_key=key, requested_at=now
    )


async def get(tx: Transaction, reset_id: str) -> SentLink | None:
    """Return a link for a new password, or None."""
    row = await tx.row("resets.one", reset_id=reset_id)
    return None if row is None else build_from_row(SentLink, row, link_id=reset_id, new_email="")


async def use(tx: Transaction, reset_id: str) -> bool:
    """Mark a link as used. Return False if it was used or replaced before."""
    return await tx.run("resets.use", reset_id=reset_id) == 1


async def invalidate_all(tx: Transaction, account_id: str) -> None:
    """Make all links of an account invalid."""
    await tx.run("resets.replace_all_of", account_id=account_id)
    await tx.run("resets.replace_address_change", account_id=account_id)


async def delete_old(tx: Transaction, before: datetime, *, page: int) -> int:
    """Delete up to ``page`` reset links from before this time. Return how many; 0 means that none are left."""
    return await tx.run("resets.forget_before", moment=before, limit=page)


async def insert_address_change(tx: Transaction, link: SentLink, now: datetime) -> None:
    """Store a link that confirms a new address. The account's earlier such link stops working."""
    await tx.run("resets.replace_address_change", account_id=link.account_id)
    await run_with_attribute_parameters(
        tx, "resets.insert_address_change", link, change_id=link.link_id, requested_at=now
    )


async def get_address_change(tx: Transaction, change_id: str) -> SentLink | None:
    """Return a link that confirms a new address, or None."""
    row = await tx.row("resets.address_change", change_id=change_id)
    return None if row is None else build_from_row(SentLink, row, link_id=change_id)


async def use_address_change(tx: Transaction, change_id: str) -> bool:
    """Mark the link as used. Return False if it was used or replaced before."""
    return await tx.run("resets.use_address_change", change_id=change_id) == 1
