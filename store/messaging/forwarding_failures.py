"""Store the bounces that came from another mailbox than the one we wrote to, such as a member of a group address."""

from datetime import datetime

from messages.message import normalize_address
from store.contract import Transaction
from store.fields import build_from_row
from store.messaging.bounces import FailingAddress


async def record(tx: Transaction, address: str, now: datetime, *, forget_before: datetime) -> None:
    """Store a bounce. It begins a new series if the address's previous one is older than ``forget_before``."""
    await tx.run(
        "forwarding_failures.record",
        address_key=normalize_address(address),
        now=now,
        forget_before=forget_before,
    )


async def list_recent(tx: Transaction, since: datetime) -> list[FailingAddress]:
    """Return the addresses with such a bounce since a time."""
    rows = await tx.rows("forwarding_failures.recent", since=since)
    return [build_from_row(FailingAddress, row) for row in rows]
