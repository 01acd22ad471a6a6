"""Run an interval sweep once in each of its intervals, or on request for a whole day.

An interval is known by its start, the *slot*. For example, a sweep that runs every five minutes has the slot 10:05 at 10:07. Only
the last step of a run claims the slot, so a run that crashes leaves it free for the next poll of any machine.
"""

from datetime import date, datetime, timedelta
from functools import partial

from handlers.sweeps import IntervalSweep
from store.contract import Transaction, format_db_timestamp
from workers.scheduler._runs import RunContext
from workers.scheduler.isolation import CompletedElsewhere, StepWriter
from workers.scheduler.steps import Step, plan_steps

_CLOCK_SKEW_MAX = timedelta(minutes=10)
"""A stored run that lies further in the future was made by a machine with a wrong clock, and does not count."""


async def run_through_day(context: RunContext, sweep: IntervalSweep, on: date) -> int:
    """Do everything that became due by the end of a day, without claiming a slot. Return the number of notifications."""
    count = 0
    async for step in plan_steps(sweep, context.store, context.programme, now=context.end_of_day_or_now(on)):
        count += await context.store.write(partial(context.write_step, sweep=sweep, on=on, step=step))
    return count


class SlotRun:
    """The run of a sweep for the interval that contains ``now``."""

    def __init__(self, context: RunContext, sweep: IntervalSweep, now: datetime) -> None:
        self.slot = format_db_timestamp(sweep.slot(now))
        self._context = context
        self._sweep = sweep
        self._now = now
        self._today = context.programme.policy.local_date(now)
        self._latest_plausible_run = format_db_timestamp(now + _CLOCK_SKEW_MAX)
        self._notification_count = 0

    async def run(self) -> int | None:
        """Return the number of notifications, or None if the slot is claimed already or another machine claims it first."""
        if await self._context.store.read(self._has_run):
            return None
        store = self._context.build_progress_store(self._sweep)

        async def commit_step(step: Step) -> int:
            self._notification_count = await store.write(partial(self._write_step, step=step))
            return self._notification_count

        writer = StepWriter(self._sweep.name, commit_step)
        try:
            async for step in plan_steps(self._sweep, store, self._context.programme, self._now):
                await writer.write(step)
        except CompletedElsewhere:
            return None
        return self._notification_count

    async def _write_step(self, tx: Transaction, step: Step) -> int:
        """Write one step, and return the number of notifications including its own."""
        if step.is_last and not await self._claim(tx):
            raise CompletedElsewhere
        count = self._notification_count + await self._context.write_step(tx, self._sweep, self._today, step)
        if step.is_last:
            await tx.run("sweeps.finish_slot", sweep=self._sweep.name, slot=self.slot, notices=count)
            await self._context.record_success(tx, self._sweep)
        return count

    async def _has_run(self, tx: Transaction) -> bool:
        row = await tx.row(
            "sweeps.has_run_slot", sweep=self._sweep.name, slot=self.slot, unbelievable=self._latest_plausible_run
        )
        return row is not None

    async def _claim(self, tx: Transaction) -> bool:
        changed_rows = await tx.run(
            "sweeps.claim_slot",
            sweep=self._sweep.name,
            slot=self.slot,
            unbelievable=self._latest_plausible_run,
            ran_at=self._context.clock(),
            ran_by=self._context.machine,
        )
        return changed_rows > 0
