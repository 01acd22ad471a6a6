"""Run `pmp prove` every night. The store decides which machine does it."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, time, timedelta
from typing import Final

import structlog

from handlers.program.policy import Policy
from store.contract import Store, Transaction
from store.operations import proofs, sweep_runs

log = structlog.get_logger("pmp.proof")

_AT = time(2)
"""Before the sweeps of the morning, when few messages arrive."""
COMMAND: Final = (
    "nice", "-n", "10", sys.executable, "-c", "import sys; from workers.cli import main; sys.exit(main())", "prove",
)  # fmt: skip


@dataclass(slots=True)
class NightlyProof:
    """Starts the proof as a process of its own. It needs minutes of computing time, and its memory is free again afterwards."""

    store: Store
    policy: Policy
    clock: Callable[[], datetime]
    machine: str
    stopping: asyncio.Event
    command: Sequence[str] = COMMAND

    async def run_once(self) -> int:
        """Prove the store if the last proof is older than tonight. Return 0, because there is never more to do."""
        if await self.store.read(self._is_due) and await self.store.write(self._claim):
            process = await asyncio.create_subprocess_exec(*self.command)
            ended, stopped = asyncio.ensure_future(process.wait()), asyncio.ensure_future(self.stopping.wait())
            await asyncio.wait([ended, stopped], return_when=asyncio.FIRST_COMPLETED)
            stopped.cancel()
            if not ended.done():
                process.terminate()
            log.info("proof_ended", reason=f"exit code {await ended}")
        return 0

    async def _is_due(self, tx: Transaction) -> bool:
        now = self.clock()
        last = await proofs.last(tx, now)
        return last is not None and last.ended_at < self._latest_scheduled_time(now)

    def _latest_scheduled_time(self, now: datetime) -> datetime:
        """Return the most recent 2:00 AM in the program's time zone. Shortly after midnight, that was yesterday."""
        today = self.policy.local_date(now)
        scheduled_today = datetime.combine(today, _AT, tzinfo=self.policy.zone)
        if scheduled_today <= now:
            return scheduled_today
        return datetime.combine(today - timedelta(days=1), _AT, tzinfo=self.policy.zone)

    async def _claim(self, tx: Transaction) -> bool:
        now = self.clock()
        scheduled_on = self._latest_scheduled_time(now).date()
        return await sweep_runs.claim(tx, "proof", scheduled_on, by=self.machine, now=now)
