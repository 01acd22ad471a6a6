"""Store for how long a suppressed address gets no ordinary emails.

After its *pause*, the address gets its emails again, but it remains suppressed until it has proved to work. Each further
failure begins a new pause.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from store.contract import Transaction
from store.fields import build_from_row, run_with_attribute_parameters

_PAUSE_MIN: Final = timedelta(days=1)
PAUSE_MAX: Final = timedelta(days=30)
"""A dead address then gets one in five of its weekly emails, and one that works again misses at most a month."""


@dataclass(frozen=True, slots=True)
class Pause:
    """The wait after the newest failure of a suppressed address."""

    address_key: str
    suppressed_at: datetime
    failed_at: datetime

    @property
    def ends_at(self) -> datetime:
        """Return the end of the pause. It lasts as long as the address has been suppressed, so it doubles with each failure."""
        suppressed_for = self.failed_at - self.suppressed_at
        return self.failed_at + min(max(suppressed_for, _PAUSE_MIN), PAUSE_MAX)


async def begin(tx: Transaction, pause: Pause, *, ends_at: datetime | None = None) -> None:
    """Store a pause, unless the address has a newer failure. ``ends_at`` replaces its regular end."""
    await run_with_attribute_parameters(tx, "address_pauses.set", pause, resumes_at=ends_at or pause.ends_at)


async def select_paused(tx: Transaction, keys: Collection[str], now: datetime) -> frozenset[str]:
    """Return which of these normalized addresses get only urgent emails now."""
    rows = await tx.rows("address_pauses.paused_among", keys=sorted(keys), now=now)
    return frozenset(row["address_key"] for row in rows)


async def list_without_end(tx: Transaction) -> list[Pause]:
    """Return the pauses of the addresses that an earlier release suppressed, newest first."""
    return [build_from_row(Pause, row) for row in await tx.rows("address_pauses.without_end")]


async def list_reached(tx: Transaction, sent_by: datetime) -> list[str]:
    """Return the suppressed addresses that were sent an email after their pause and by the given time, without a failure."""
    rows = await tx.rows("address_pauses.reached", sent_by=sent_by)
    return [row["address_key"] for row in rows]


async def list_resumed(tx: Transaction, since: datetime, until: datetime) -> frozenset[str]:
    """Return the normalized addresses whose ordinary emails began to flow again in a period."""
    rows = await tx.rows("address_pauses.resumed", since=since, until=until)
    return frozenset(row["address_key"] for row in rows)
