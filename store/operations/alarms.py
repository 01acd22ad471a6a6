"""Remember which operator alerts were emailed to the operators on call, so that each email is sent once."""

import json
from collections.abc import Collection
from datetime import datetime

from store.contract import Transaction, parse_timestamp


async def list_emailed(tx: Transaction) -> frozenset[str]:
    """Return the names of the alerts that were emailed and are not resolved yet."""
    return frozenset(row["need"] for row in await tx.rows("alarms.all"))


async def begin(tx: Transaction, alert: str, now: datetime) -> bool:
    """Store that the alert with this name is being emailed. Return False if it already was."""
    return await tx.run("alarms.begin", need=alert, since_at=now) == 1


async def end(tx: Transaction, alert: str) -> bool:
    """Store that the alert with this name is resolved. Return False if that was already stored."""
    return await tx.run("alarms.end", need=alert) == 1


async def has_begun_after(tx: Transaction, alert: str, moment: datetime) -> bool:
    """Return whether the alert is unresolved, and its first email was written after this time."""
    alarm = await tx.row("alarms.one", need=alert)
    return alarm is not None and parse_timestamp(alarm["since_at"]) > moment


async def load_sources(tx: Transaction, alert: str) -> frozenset[str] | None:
    """Return the servers, disks or components that were emailed for this alert, or None if that is not known."""
    alarm = await tx.row("alarms.one", need=alert)
    return None if alarm is None or alarm["sources"] is None else frozenset(json.loads(alarm["sources"]))


async def set_sources(tx: Transaction, alert: str, sources: Collection[str]) -> bool:
    """Store what has been emailed for this alert. Return False if that was already stored, or the alert is resolved."""
    alarm = await tx.row("alarms.one", need=alert)
    if alarm is None:
        return False
    changed_count = await tx.run("alarms.set_sources", need=alert, since_at=alarm["since_at"], sources=sorted(sources))
    return changed_count == 1
