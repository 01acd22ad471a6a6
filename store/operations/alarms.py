"""Remember which needs the operators on call were told about, so that each e-mail is sent once."""

from __future__ import annotations

from datetime import datetime

from store.contract import Transaction, as_text


async def told(tx: Transaction) -> frozenset[str]:
    """Return the needs that the operators were told about and that are not over."""
    return frozenset(row["need"] for row in await tx.rows("alarms.all"))


async def begin(tx: Transaction, need: str, now: datetime) -> bool:
    """Store that the operators are told about a need. Return False if they were told already."""
    return await tx.run("alarms.begin", need=need, since_at=as_text(now)) == 1


async def end(tx: Transaction, need: str) -> bool:
    """Store that a need is over. Return False if that was stored already."""
    return await tx.run("alarms.end", need=need) == 1
