"""Run a daily sweep once for each date, although several machines may try it at the same time.

Only the last step claims the date. For example, machines A and B both begin Monday's run, and both write some steps, whose
duplicate emails the outbox drops. A commits its last step. B's next step finds the date claimed, and B's run ends there.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from functools import partial

from handlers.sweeps import Sweep
from store.contract import Store, Transaction
from store.operations import postponements, sweep_runs
from store.operations.postponements import Postponement
from workers.scheduler import _waits
from workers.scheduler._runs import RunContext
from workers.scheduler.isolation import CompletedElsewhere, StepWriter
from workers.scheduler.steps import Step, plan_steps


@dataclass(frozen=True, slots=True)
class DailyRunner:
    """Runs daily sweeps. When ``stopping`` is set, a run ends after its current step.

    The exception is a run that is repeated for its postponed penalties, which goes through all its steps.
    """

    context: RunContext
    stopping: asyncio.Event

    async def run(self, sweep: Sweep, on: date, *, waits: bool) -> int | None:
        """Run a sweep for a date. Return its number of notifications, or None if nothing was completed here.

        With ``waits``, its penalties wait for its queues. A run that has postponed some is repeated when they may proceed.
        """
        store = self.context.store
        gate = await _waits.load_gate(store, sweep.name, self.context.clock(), waits=waits)
        sweep = _waits.add_gate(sweep, gate)
        if await store.read(lambda tx: sweep_runs.has_run(tx, sweep.name, on)):
            postponed = await _waits.find_postponement(store, sweep.name, on)
            if postponed is None or gate.list_blockers(postponed.deadline_at):
                return None
            return await self._repeat_run(sweep, postponed)
        if sweep.catches_up:
            # Such a sweep covers the days since its last complete run, so interrupted runs are finished first.
            for day in await store.read(lambda tx: sweep_runs.list_interrupted_dates(tx, sweep.name, on)):
                await self._run_for_day(sweep, day, is_retried=False)
                if self.stopping.is_set():
                    return None
        return await self._run_for_day(sweep, on, is_retried=True)

    async def _run_for_day(self, sweep: Sweep, on: date, *, is_retried: bool) -> int | None:
        store = self.context.build_progress_store(sweep)

        async def write_step(step: Step) -> int:
            return await store.write(partial(self._write_step, sweep=sweep, on=on, step=step))

        writer = StepWriter(sweep.name, write_step, is_retried)
        with suppress(CompletedElsewhere):
            async for step in self._plan_steps(store, sweep, on):
                total = await writer.write(step)
                if step.is_last:
                    return total
                if self.stopping.is_set():
                    break
        return None

    async def _write_step(self, tx: Transaction, sweep: Sweep, on: date, step: Step) -> int:
        """Write one step, and return the number of notifications of all the run's steps so far, on any machine."""
        # An empty step comes first, because it locks the run's row and so waits for the step of another machine.
        await sweep_runs.add_step(tx, sweep.name, on, notices=0)
        if step.is_last:
            is_open = await self.context.claim_day(tx, sweep, on)
        else:
            is_open = not await sweep_runs.has_run(tx, sweep.name, on)
        if not is_open:
            raise CompletedElsewhere
        count = await self.context.write_step(tx, sweep, on, step)
        total = await sweep_runs.add_step(tx, sweep.name, on, notices=count)
        if step.is_last:
            await sweep_runs.end_steps(tx, sweep.name, on)
            await self.context.finish_day(tx, sweep, on, total)
        return total

    async def _repeat_run(self, sweep: Sweep, postponed: Postponement) -> int:
        """Run a sweep again for the penalties that it has postponed. As after a crash, nothing else takes effect twice."""
        store = self.context.store
        on = postponed.run_on
        total = 0

        async def write_step(step: Step) -> int:
            nonlocal total
            total += await store.write(partial(self.context.write_step, sweep=sweep, on=on, step=step))
            return total

        writer = StepWriter(sweep.name, write_step)
        try:
            async for step in self._plan_steps(store, sweep, on):
                await writer.write(step)
        except Exception:  # The last step may have ended the postponement, although someone was skipped.
            await store.write(lambda tx: postponements.put(tx, postponed))
            raise
        await store.write(partial(self.context.record_success, sweep=sweep))
        return total

    def _plan_steps(self, store: Store, sweep: Sweep, on: date) -> AsyncIterator[Step]:
        """Return the steps of a run. The sweep sees the beginning of its day as the current time, also if it runs later."""
        programme = self.context.programme
        return plan_steps(sweep, store, programme, now=programme.policy.day_begins(on))
