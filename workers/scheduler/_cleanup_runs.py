"""Run a cleanup sweep: claim the day, and then call its cleanup functions (chores) in short transactions.

If a chore fails, the others still run. After the sweep's backoff all run again, because this process has claimed the day.
If the process stops, the next day does the rest. After a failure, the next process does, which resolves the alert.
"""

import asyncio
from dataclasses import dataclass
from datetime import date
from functools import partial

from handlers.context import Context
from handlers.operations.alert_keys import name_job_component
from handlers.sweeps import Chore, CleanupSweep
from store.contract import Store, Transaction
from store.operations import failures
from store.operations.recording import Recording
from workers.scheduler._runs import RunContext, affects_all_sweeps


@dataclass(frozen=True, slots=True)
class CleanupRun:
    """The run of a cleanup sweep for one date."""

    context: RunContext
    sweep: CleanupSweep
    on: date
    stopping: asyncio.Event

    async def run(self, unfinished: dict[str, date]) -> int | None:
        """Return the number of deleted rows, or None if the day has had its run.

        ``unfinished`` has the date of each sweep that this process has begun but not finished. A failed run stays in it.

        Raises:
            Exception: the error of the first chore that failed, after the others have run.
        """
        store, name = self.context.store, self.sweep.name
        is_claimed = await store.write(lambda tx: self.context.claim_day(tx, self.sweep, self.on))
        is_ours = is_claimed or unfinished.get(name) == self.on
        if not is_ours and not await store.read(self._has_failed):
            return None
        unfinished[name] = self.on
        row_count = await self._run_chores()
        await store.write(lambda tx: self.context.finish_day(tx, self.sweep, self.on, row_count))
        del unfinished[name]
        return row_count

    async def _has_failed(self, tx: Transaction) -> bool:
        return bool(await failures.count(tx, name_job_component(self.sweep.name)))

    async def _run_chores(self) -> int:
        store = self.context.build_progress_store(self.sweep)
        row_count = 0
        errors = []
        for chore in self.sweep.chores:
            try:
                row_count += await self._run_chore(store, chore)
            except Exception as error:  # It is raised below, after the other chores.
                if affects_all_sweeps(error):
                    raise
                errors.append(error)
        if errors:
            raise errors[0]
        return row_count

    async def _run_chore(self, store: Store, chore: Chore) -> int:
        """Call a cleanup function until it finds no more rows. Return the total number of rows."""
        total = 0
        while not self.stopping.is_set():
            row_count = await store.write(partial(self._clean_up_batch, chore=chore))
            if not row_count:
                break
            total += row_count
        return total

    async def _clean_up_batch(self, tx: Transaction, chore: Chore) -> int:
        programme = self.context.programme
        recording_tx = Recording(tx, programme.audit_keys.first)
        count = await chore(Context(tx=recording_tx, programme=programme, now=programme.policy.day_begins(self.on)))
        await self.context.audit_changes(recording_tx, self.sweep, self.on)
        return count
