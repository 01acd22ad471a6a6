"""Store which e-mail addresses accept no e-mail, and all bounces."""

from __future__ import annotations

import json
from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.message import normalise_address
from store.contract import Transaction, as_text
from store.fields import count_with, run_with


@dataclass(frozen=True, slots=True)
class Bounce:
    """One event of an address. ``at`` is the time of the bounce, or of the decision to restore the address."""

    address: str
    act: Literal["permanent", "transient", "restored"]
    at: datetime
    seq: int
    status: str | None = None
    actor: str | None = None
    text: str | None = None


async def record(tx: Transaction, bounce: Bounce) -> None:
    """Store an event. It is kept for ever."""
    key = normalise_address(bounce.address)
    await run_with(tx, "bounces.record", bounce, address_key=key, acted_at=bounce.at)


async def mark(tx: Transaction, bounce: Bounce) -> bool:
    """Stop all e-mail to an address. Return False if a later event already decided about it."""
    key = normalise_address(bounce.address)
    return await run_with(tx, "bounces.mark", bounce, address_key=key, bounced_at=bounce.at) > 0


async def restore(tx: Transaction, address: str, now: datetime) -> bool:
    """Allow e-mail to an address again. Return False if it was not stopped."""
    return bool(await tx.run("bounces.restore", address_key=normalise_address(address), restored_at=as_text(now)))


async def count_transient(tx: Transaction, address: str, since: datetime) -> int:
    """Return how many temporary bounces an address had since a moment."""
    return await count_with(tx, "bounces.transients", address_key=normalise_address(address), since=since)


async def marked_among(tx: Transaction, keys: Collection[str]) -> frozenset[str]:
    """Return which of these addresses accept no e-mail. ``normalise_address`` must have written them."""
    rows = await tx.rows("bounces.marked_among", keys=json.dumps(sorted(keys)))
    return frozenset(row["address_key"] for row in rows)


async def count_marked(tx: Transaction) -> int:
    """Return how many addresses accept no e-mail."""
    return await count_with(tx, "bounces.marked_count")
