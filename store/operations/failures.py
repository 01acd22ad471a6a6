"""Store which components and health checks are currently failing. Operator alerts are derived from these rows.

Each is identified by a text (``part``), which ``handlers.operations.alert_keys`` builds and parses.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from store.contract import Transaction, parse_timestamp
from store.fields import build_from_row
from store.operations.queue_samples import QueueSample

SERVER_ENDED: Final = "server_fails ended:"
"""The prefix of the failure that says why a server has exited. It is reported once, and counts until the next start."""
RELAYED_BY: Final = "(broker user "
"""Occurs in the name of a portal or an SFTP server. These send their failures as messages, which a worker stores."""
_REPORTS_QUEUE: Final = "pmp.dispensation"
"""The queue of those messages."""
_RESUMING_MAX: Final = timedelta(minutes=2)
"""Every service has tried again by then, and the heartbeats have reported its work."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A run of consecutive failures of one component or health check."""

    part: str
    """The text that identifies what fails."""
    error: str
    """The last error message. It contains no values from messages."""
    failures: int
    """The number of consecutive failures."""
    since_at: datetime
    """The time of the first one."""
    last_at: datetime
    """The time of the last one."""


async def record(tx: Transaction, component: str, error: str, now: datetime) -> None:
    """Store one more failure of a component."""
    await tx.run("troubles.note", part=component, error=error, at=now)


async def renew(tx: Transaction, component: str, now: datetime) -> None:
    """Store that a failure still counts, although its check could not run."""
    await tx.run("troubles.renew", part=component, at=now)


async def count(tx: Transaction, component: str) -> int:
    """Return the component's number of consecutive failures, or 0 if it works."""
    row = await tx.row("troubles.failures", part=component)
    return 0 if row is None else int(row["failures"])


async def end(tx: Transaction, component: str, now: datetime) -> None:
    """Store that the component works again."""
    await tx.run("troubles.finish", part=component, at=now)


async def list_current(tx: Transaction, *, after: datetime) -> Sequence[Failure]:
    """Return the components that are still failing and last failed after this time, the longest failing first."""
    return [build_from_row(Failure, row) for row in await tx.rows("troubles.open", after=after)]


async def list_lasting(tx: Transaction, *, after: datetime, relay_delay: timedelta) -> Sequence[Failure]:
    """Do as ``list_current``, but include all exits of servers, and allow for the delay of relayed failures."""
    rows = await tx.rows(
        "troubles.lasting",
        after=after,
        exits=f"{SERVER_ENDED}%",
        relayed=f"%{RELAYED_BY}%",
        relayed_after=after - relay_delay,
    )
    return [build_from_row(Failure, row) for row in rows]


def measure_relay_delay(samples: Mapping[str, QueueSample], now: datetime) -> timedelta:
    """Return for how long the newest report of a portal or an SFTP server may have been waiting for a worker."""
    sample = samples.get(_REPORTS_QUEUE)
    return timedelta() if sample is None else max(now - sample.watermark, timedelta())


async def was_standby_just_lost(tx: Transaction, now: datetime) -> bool:
    """Return whether a lost standby has stopped all writes so recently that a silent process may be healthy."""
    row = await tx.row("troubles.last_standby_loss")
    return row is not None and abs(now - parse_timestamp(row["last_at"])) <= _RESUMING_MAX
