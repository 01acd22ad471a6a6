"""Run the integrity check, `pmp prove`, every night. A lease in the store decides which machine does it.

A night is done only when the check has stored its result. If it is interrupted, the lease expires and the check starts again.

The log and the table of scheduled job runs (``sweep_runs``) call this check "proof".
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta
from typing import Final

import structlog

from handlers.program.policy import Policy
from messages.errors import Transient
from store.contract import Store, Transaction
from store.operations import integrity_checks, sweep_runs

log = structlog.get_logger("pmp.proof")

_START_TIME = time(2)
"""Before the scheduled jobs of the morning, when few messages arrive."""
_JOB: Final = "proof"
_LEASE: Final = timedelta(minutes=5)
"""After a restart, the check waits this long. That also limits how often a process in a crash loop starts it."""
_RENEW_SECONDS = 60.0
_RETRY_DELAY_FIRST: Final = timedelta(minutes=10)
_RETRY_DELAY_MAX: Final = timedelta(hours=2)
"""The check reads the whole database, so one that keeps ending without a result must not run all day."""
COMMAND: Final = (
    "nice", "-n", "10", sys.executable, "-c", "import sys; from frontends.cli import main; sys.exit(main())", "prove",
)  # fmt: skip


@dataclass(slots=True)
class NightlyIntegrityCheck:
    """Runs the integrity check in a child process, because it needs minutes or hours of CPU time."""

    store: Store
    policy: Policy
    clock: Callable[[], datetime]
    machine: str
    stopping: asyncio.Event
    command: Sequence[str] = COMMAND
    is_clock_wrong: Callable[[], Awaitable[bool]] | None = None
    """While this is true, the check waits, because it would store a wrong date."""
    _retry_delay: timedelta = field(default=timedelta(0), init=False)
    """The pause after the last attempt. It doubles each time that the check ends without a result."""
    _attempt_ended_at: datetime | None = field(default=None, init=False)

    async def run_once(self) -> int:
        """Run the check if it has not run tonight. Return 0, because there is never more to do."""
        if not await self.store.read(self._is_due):
            self._retry_delay = timedelta(0)
            return 0
        if self._is_pausing() or (self.is_clock_wrong is not None and await self.is_clock_wrong()):
            return 0
        scheduled_on = self._latest_scheduled_time(self.clock()).date()
        if await self._acquire_lease(scheduled_on):
            try:
                await self._run_check(scheduled_on)
            finally:
                self._start_pause()
        return 0

    def _is_pausing(self) -> bool:
        if self._attempt_ended_at is None:
            return False
        return self._attempt_ended_at <= self.clock() < self._attempt_ended_at + self._retry_delay

    def _start_pause(self) -> None:
        """Delay the next attempt. If this one has stored a result, the next call of ``run_once`` ends the pause."""
        self._attempt_ended_at = self.clock()
        self._retry_delay = min(max(2 * self._retry_delay, _RETRY_DELAY_FIRST), _RETRY_DELAY_MAX)

    async def _run_check(self, scheduled_on: date) -> None:
        """Run the command and renew the lease, until the command ends or this process stops."""
        process = await asyncio.create_subprocess_exec(*self.command)
        ended = asyncio.ensure_future(process.wait())
        stopped = asyncio.ensure_future(self.stopping.wait())
        try:
            while True:
                done, _ = await asyncio.wait(
                    [ended, stopped], timeout=_RENEW_SECONDS, return_when=asyncio.FIRST_COMPLETED
                )
                if done:
                    break
                await self._renew_lease(scheduled_on)
        finally:
            stopped.cancel()
            if process.returncode is None:
                process.terminate()
        log.info("proof_ended", reason=f"exit code {await ended}")

    async def _acquire_lease(self, scheduled_on: date) -> bool:
        return await self.store.write(
            lambda tx: sweep_runs.acquire_lease(
                tx, _JOB, scheduled_on, by=self.machine, now=self.clock(), duration=_LEASE
            )
        )

    async def _renew_lease(self, scheduled_on: date) -> None:
        with suppress(Transient):  # At worst, a second machine runs the check too.
            await self.store.write(
                lambda tx: sweep_runs.renew_lease(tx, _JOB, scheduled_on, by=self.machine, now=self.clock())
            )

    async def _is_due(self, tx: Transaction) -> bool:
        now = self.clock()
        last = await integrity_checks.last(tx, now)
        # ``last`` is None only while no message has arrived, and then there is nothing to check.
        return last is not None and last.ended_at < self._latest_scheduled_time(now)

    def _latest_scheduled_time(self, now: datetime) -> datetime:
        """Return the most recent 2:00 AM in the program's time zone. Shortly after midnight, that was yesterday."""
        today = self.policy.local_date(now)
        scheduled_today = datetime.combine(today, _START_TIME, tzinfo=self.policy.zone)
        if scheduled_today <= now:
            return scheduled_today
        return datetime.combine(today - timedelta(days=1), _START_TIME, tzinfo=self.policy.zone)
