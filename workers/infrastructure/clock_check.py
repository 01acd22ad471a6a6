"""Detect that this machine's clock is wrong, and release the work that a wrong clock has postponed."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial

from handlers.operations.alert_keys import AlertKey
from store.operations import clocks
from workers.infrastructure.service_loop import FailureTracker

_HARMLESS_SKEW = timedelta(seconds=30)
"""A smaller difference makes no heartbeat look overdue. It is not corrected, because each measurement differs a little."""


@dataclass(slots=True)
class ClockCheck:
    """Compares this machine's clock with the database's."""

    failures: FailureTracker
    """Stores failed checks, which become operator alerts. It also has this process's database, clock and name."""
    lease: timedelta | None = None
    """How long this process leases outgoing and deferred messages. Only a relay leases and releases them."""
    machine_clock: Callable[[], datetime] = field(default=partial(datetime.now, UTC))
    _ahead_by: timedelta = field(default=timedelta(0), init=False)
    """How far this machine's clock was ahead of the database's at the last check."""
    _on_database_time: FailureTracker = field(init=False)
    """Stores failures with the database's time instead of this machine's."""

    def __post_init__(self) -> None:
        self._on_database_time = FailureTracker(self.failures.store, self._read_database_clock, self.failures.machine)

    async def is_wrong(self) -> bool:
        """Measure the difference again, which the ``read_`` methods then use. Return whether it is too large."""
        self._ahead_by = await self._measure_skew()
        return abs(self._ahead_by) > clocks.CLOCK_SKEW_MAX

    async def _measure_skew(self) -> timedelta:
        """Return how far this machine's clock is ahead. The duration of the query does not count."""
        requested_at = self.machine_clock()
        database_time = await self.failures.store.read(clocks.database_time)
        answered_at = self.machine_clock()
        closest_local_time = min(max(database_time, requested_at), answered_at)
        return closest_local_time - database_time

    def _read_database_clock(self) -> datetime:
        return self.failures.clock() - self._ahead_by

    def read_earlier_clock(self) -> datetime:
        """Return this machine's time, or the database's if that was earlier at the last check.

        To a clock that is a few minutes ahead, the heartbeats of all other machines would look overdue.
        """
        now = self.failures.clock()
        return now - self._ahead_by if self._ahead_by > _HARMLESS_SKEW else now

    def read_later_clock(self) -> datetime:
        """Return this machine's time, or the database's if that was later by too little for the alert ``clock_wrong``.

        The heartbeats of a clock that is a few minutes behind would look overdue to all other machines.
        """
        now = self.failures.clock()
        behind_by = -self._ahead_by
        return now + behind_by if _HARMLESS_SKEW < behind_by <= clocks.CLOCK_SKEW_MAX else now

    async def run_once(self) -> int:
        """Report the comparison. If the clocks agree, free stuck work, and return how much there was."""
        is_wrong = await self.is_wrong()
        await self._report(is_wrong=is_wrong)
        if is_wrong or self.lease is None:
            return 0
        return await self._release_stuck_work(self.lease)

    async def _report(self, *, is_wrong: bool) -> None:
        machine = self.failures.machine
        minutes = clocks.CLOCK_SKEW_MAX // timedelta(minutes=1)
        text = (
            f"The clock on {machine} differs from the database clock by more than {minutes} minutes"
            if is_wrong
            else None
        )
        # Report it by both clocks: other processes trust only recent reports, and may agree with either clock.
        await self.failures.report(AlertKey("clock_wrong", machine=machine).text, text)
        await self._on_database_time.report(AlertKey("clock_wrong", "by the database's clock", machine).text, text)

    async def _release_stuck_work(self, lease: timedelta) -> int:
        store = self.failures.store
        now = self.failures.clock()
        work = await store.read(lambda tx: clocks.find_stuck_work(tx, now, lease))
        if work:
            await store.write(lambda tx: clocks.release(tx, work, now, lease))
        return len(work)
