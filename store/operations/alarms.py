"""Remember which operator alerts were emailed to the operators on call, so that each email is sent once."""

from __future__ import annotations

from datetime import datetime

from store.contract import Transaction, format_db_timestamp


async def list_emailed(tx: Transaction) -> frozenset[str]:
    """Return the names of the alerts that were emailed and are not resolved yet."""
    return frozenset(row["need"] for row in await tx.rows("alarms.all"))


async def begin(tx: Transaction, alert: str, now: datetime) -> bool:
    """Store that the alert with this name is being emailed. Return False if it already was."""
    return await tx.run("alarms.begin", need=alert, since_at=format_db_timestamp(now)) == 1


async def end(tx: Transaction, alert: str) -> bool:
    """Store that the alert with this name is resolved. Return False if that was already stored."""
    return await tx.run("alarms.end", need=alert) == 1
