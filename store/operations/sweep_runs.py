"""Store when daily scheduled jobs (sweeps) have run, so that each runs once per date, on one machine.

A long run commits its work in several steps. ``by`` is the name of the machine, and notices are the notifications that
a run has queued.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import date, datetime, timedelta
from typing import Final

from store.contract import Transaction
from store.fields import run_with_attribute_parameters

_DAYS_MAX: Final = 366  # notifications about earlier days are of no use
_ASSUMES_NO_MISSED_DAYS = ContextVar("assumes_no_missed_days", default=False)


@contextmanager
def assume_no_missed_days(is_assumed: bool) -> Iterator[None]:
    """Let each sweep believe that it ran on the previous day. A dry run for next month would otherwise catch up on a month."""
    token = _ASSUMES_NO_MISSED_DAYS.set(is_assumed)
    try:
        yield
    finally:
        _ASSUMES_NO_MISSED_DAYS.reset(token)


async def find_previous_run_date(tx: Transaction, sweep: str, today: date) -> date | None:
    """Return the last date before today for which a sweep ran, or None."""
    if _ASSUMES_NO_MISSED_DAYS.get():
        return today - timedelta(days=1)
    row = await tx.row("sweeps.last_before", sweep=sweep, today=today)
    return None if row is None else date.fromisoformat(row["for_date"])


async def days_since_last_run(tx: Transaction, sweep: str, today: date) -> Sequence[date]:
    """Return the missed dates since the last run, and today. So the sweep can send the notifications of missed days."""
    last_on = await find_previous_run_date(tx, sweep, today)
    missed = 0 if last_on is None else min((today - last_on).days - 1, _DAYS_MAX)
    return [today - timedelta(days=ago) for ago in range(missed, -1, -1)]


async def has_run(tx: Transaction, sweep: str, on: date) -> bool:
    """Return whether a sweep has run for a date."""
    return await tx.row("sweeps.has_run", sweep=sweep, for_date=on) is not None


async def claim(tx: Transaction, sweep: str, on: date, *, by: str, now: datetime) -> bool:
    """Store that a machine has run a sweep for a date. Return False if another one was first."""
    return await run_with_attribute_parameters(tx, "sweeps.claim", sweep=sweep, for_date=on, ran_at=now, ran_by=by) > 0


async def acquire_lease(tx: Transaction, sweep: str, on: date, *, by: str, now: datetime, duration: timedelta) -> bool:
    """Reserve the run of a date for a machine. Return False if it was reserved or renewed within ``duration``."""
    expired_at = now - duration
    changed_count = await run_with_attribute_parameters(
        tx, "sweeps.lease", sweep=sweep, for_date=on, ran_at=now, ran_by=by, expired_at=expired_at
    )
    return changed_count > 0


async def renew_lease(tx: Transaction, sweep: str, on: date, *, by: str, now: datetime) -> None:
    """Store that the machine is still working on the run that it has reserved."""
    await run_with_attribute_parameters(tx, "sweeps.renew_lease", sweep=sweep, for_date=on, ran_at=now, ran_by=by)


async def add_step(tx: Transaction, sweep: str, on: date, notices: int) -> int:
    """Record a step of a run, and block other machines' steps until the commit. Return the notification count of all steps."""
    (row,) = await tx.rows("sweeps.add_step", sweep=sweep, for_date=on, notices=notices)
    return int(row["notices"])


async def end_steps(tx: Transaction, sweep: str, on: date) -> None:
    """Record that no run for this or an earlier date is in progress anymore."""
    await tx.run("sweeps.end_steps", sweep=sweep, for_date=on)


async def list_interrupted_dates(tx: Transaction, sweep: str, today: date) -> Sequence[date]:
    """Return the earlier dates for which a sweep has written some steps but not the last, oldest first."""
    rows = await tx.rows("sweeps.cut_off_before", sweep=sweep, today=today)
    return [date.fromisoformat(row["for_date"]) for row in rows]
