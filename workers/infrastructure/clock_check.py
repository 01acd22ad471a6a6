"""Notice that this machine's clock is wrong, and free the work that a wrong clock has postponed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial

from handlers.operations.alert_keys import AlertKey
from store.operations import clocks
from workers.infrastructure.service_loop import Failures


@dataclass(slots=True)
class ClockCheck:
    """Compares this machine's clock with the database's."""

    failures: Failures
    lease: timedelta | None = None
    """How long this process reserves outgoing and waiting messages. Only a relay does, and only it frees them."""
    machine_clock: Callable[[], datetime] = field(default=partial(datetime.now, UTC))
    _ahead_by: timedelta = field(default=timedelta(0), init=False)
    _on_database_time: Failures = field(init=False)

    def __post_init__(self) -> None:
        own = self.failures
        self._on_database_time = Failures(own.store, lambda: own.clock() - self._ahead_by, own.machine)

    async def is_wrong(self) -> bool:
        """Read both clocks. The time that the answer takes counts for neither."""
        asked_at = self.machine_clock()
        there = await self.failures.store.read(clocks.database_time)
        self._ahead_by = min(max(there, asked_at), self.machine_clock()) - there
        return abs(self._ahead_by) > clocks.CLOCKS_DIFFER

    async def run_once(self) -> int:
        """Report the comparison. If the clocks agree, free stuck work, and return how much there was."""
        is_wrong, lease = await self.is_wrong(), self.lease
        machine, store = self.failures.machine, self.failures.store
        text = f"The clocks of {machine} and of the database differ by more than 5 minutes" if is_wrong else None
        # Readers believe only recent reports, and may have either time.
        await self.failures.report(AlertKey("clock_wrong", machine=machine).text, text)
        await self._on_database_time.report(AlertKey("clock_wrong", "by the database's clock", machine).text, text)
        if is_wrong or lease is None:
            return 0
        now = self.failures.clock()
        work = await store.read(lambda tx: clocks.stuck_work(tx, now, lease))
        if work:
            await store.write(lambda tx: clocks.release(tx, work, now, lease))
        return len(work)
