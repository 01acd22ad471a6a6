"""Store that a long run of a scheduled job (sweep) is making progress, so that it can be told from one that is stuck."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from store.contract import Transaction, format_db_timestamp
from store.fields import build_from_row

PROGRESS_LASTS: Final = timedelta(minutes=10)
"""A job that completes no statement for this long is stuck. PostgreSQL cancels a statement after one minute."""
_WAITING: Final = "waiting "
"""Precedes the name of a job that has a reason not to run yet."""


@dataclass(frozen=True, slots=True)
class Progress:
    """A job whose long run has made progress, or has completed, in the last minutes."""

    sweep: str
    started_at: datetime
    attempts: int
    """How many runs have begun since then, on all machines. It is 0 if one has completed."""
    progressed_at: datetime | None = None

    @property
    def job(self) -> str:
        """Return the name of the job."""
        return self.sweep.removeprefix(_WAITING)

    @property
    def is_waiting(self) -> bool:
        """Return whether the job has not started, so that it holds up no other job."""
        return self.sweep.startswith(_WAITING)


async def begin(tx: Transaction, sweep: str, now: datetime) -> None:
    """Store the first progress of a run."""
    await tx.run("sweep_progress.begin", sweep=sweep, now=now, **_build_recent_period(now))


async def renew(tx: Transaction, sweep: str, now: datetime) -> None:
    """Store that a run has made further progress."""
    await tx.run("sweep_progress.renew", sweep=sweep, now=now)


async def complete(tx: Transaction, sweep: str, now: datetime) -> None:
    """Store that a run has completed. This changes nothing unless the run, or an interrupted one before it, was long."""
    await tx.run("sweep_progress.complete", sweep=sweep, now=now)


async def excuse(tx: Transaction, sweep: str, now: datetime) -> None:
    """Store that a job could not start until now, because it was paused or has waited for a queue."""
    await begin(tx, _WAITING + sweep, now)
    await complete(tx, _WAITING + sweep, now)


async def list_recent(tx: Transaction, now: datetime, *, within: timedelta = PROGRESS_LASTS) -> tuple[Progress, ...]:
    """Return the jobs that have made progress in the last minutes, or within the given time."""
    rows = await tx.rows("sweep_progress.recent", **_build_recent_period(now, within))
    return tuple(build_from_row(Progress, row) for row in rows)


def _build_recent_period(now: datetime, length: timedelta = PROGRESS_LASTS) -> dict[str, str]:
    """Return the times that count as recent. A time that is further in the future came from a wrong clock."""
    return {"recent_from": format_db_timestamp(now - length), "recent_to": format_db_timestamp(now + PROGRESS_LASTS)}
