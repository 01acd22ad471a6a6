"""Find and correct the future timestamps that a wrong clock has left in the database.

A clock that was ahead can postpone outgoing and deferred messages, and can make daily scheduled jobs (sweeps) run for
dates that have not come yet. In the queries, ``believed_to`` is the latest time that is still plausible.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from typing import Final

from store.contract import Transaction

CLOCK_SKEW_MAX: Final = timedelta(minutes=5)
"""A stored time that is further ahead than this came from a wrong clock."""
_PAUSE_MAX: Final = timedelta(days=1)  # No retry waits so long.


def is_from_future(moment: datetime, now: datetime) -> bool:
    """Return whether a stored time is too far ahead to be plausible."""
    return moment > now + CLOCK_SKEW_MAX


async def database_time(tx: Transaction) -> datetime:
    """Return the time of the database's machine."""
    (row,) = await tx.rows("clocks.seconds")
    return datetime.fromtimestamp(row["seconds"], UTC)


async def last_future_run(tx: Transaction, today: date, now: datetime) -> date | None:
    """Return the last date after today for which a daily sweep has run."""
    (row,) = await tx.rows("clocks.future_runs", today=today, believed_to=now + CLOCK_SKEW_MAX)
    return date.fromisoformat(row["for_date"]) if row["for_date"] else None


async def find_last_run_date(tx: Transaction, sweeps: Collection[str]) -> date | None:
    """Return the last date for which one of these daily sweeps has run."""
    runs = await tx.rows("sweeps.last_runs")
    return max((date.fromisoformat(run["for_date"]) for run in runs if run["sweep"] in sweeps), default=None)


async def find_confirmed_date(tx: Transaction, today: date) -> date | None:
    """Return the last date up to today that an operator has confirmed."""
    [(confirmed_on,)] = await tx.rows("clocks.confirmed_date", today=today)
    return date.fromisoformat(confirmed_on) if confirmed_on else None


async def confirm_date(tx: Transaction, today: date) -> None:
    """Store that an operator has checked today's date."""
    await tx.run("clocks.confirm_date", today=today)


async def delete_future_runs(tx: Transaction, today: date) -> int:
    """Let the daily sweeps run again on the dates after today. Return how many runs there were."""
    # These two statements reset the sweeps that were only begun, and the stored sections of the daily digest.
    await tx.run("clocks.forget_steps", today=today)
    await tx.run("clocks.forget_sections", today=today)
    return await tx.run("clocks.forget_runs", today=today)


@dataclass(frozen=True, slots=True)
class StuckWork:
    """Messages that would wait until a time that came from a wrong clock."""

    due: list[int]
    """The row numbers of outgoing messages that are due too far in the future."""
    leased: list[int]
    """The row numbers of outgoing messages whose lease ends too far in the future."""
    waiting: list[int]
    """The inbox numbers of deferred messages with either problem."""

    def __len__(self) -> int:
        return len(self.due) + len(self.leased) + len(self.waiting)


async def find_stuck_work(tx: Transaction, now: datetime, lease: timedelta) -> StuckWork:
    """Return some of the stuck work. ``lease`` is how long relays reserve a message."""
    due_limits = {
        "believed_to": now + CLOCK_SKEW_MAX,
        "pause_to": now + _PAUSE_MAX,
    }
    lease_to = now + lease + CLOCK_SKEW_MAX
    return StuckWork(
        due=[row["no"] for row in await tx.rows("clocks.outgoing_ahead", **due_limits)],
        leased=[row["no"] for row in await tx.rows("clocks.leases_ahead", lease_to=lease_to)],
        waiting=[row["seq"] for row in await tx.rows("clocks.waiting_ahead", **due_limits, lease_to=lease_to)],
    )


async def release(tx: Transaction, work: StuckWork, now: datetime, lease: timedelta) -> None:
    """Make the work due now. A lease begins again, because its holder may be alive."""
    leased_until = now + lease
    for row_number in work.due:
        await tx.run("clocks.hurry_outgoing", no=row_number, now=now)
    for row_number in work.leased:
        await tx.run("clocks.shorten_lease", no=row_number, leased_until=leased_until)
    for seq in work.waiting:
        await tx.run("clocks.hurry_waiting", seq=seq, now=now, leased_until=leased_until)
