"""Run each sweep when it is due, also after downtime. A sweep reads outside the write lock and writes in short steps.

A run counts when its last step is committed. Until then any machine may run it too: the outbox drops the e-mails that it has,
and each change checks that it is still due. So a crash leaves no claim that somebody must wait for.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime, time, timedelta
from functools import partial
from typing import assert_never

import structlog

from handlers.context import Context, Programme
from handlers.sweeps import AnySweep, Chore, ChoreSweep, IntervalSweep, Sweep, pages_of, sweeps
from messages.errors import Misconfigured, StoreTooSlow, Transient
from store.contract import Store, Transaction, as_text
from store.engines.long_reads import long_reads
from store.messaging import outbox
from store.operations import audit, failures, sweep_runs, unprocessed
from store.operations.audit import Entry
from store.operations.recording import Recording, email_changes
from workers.infrastructure.service_loop import Failures, run_until_stopped
from workers.scheduler.steps import Step, steps_of

log = structlog.get_logger("pmp.scheduler")

_CLOCKS_DIFFER_AT_MOST = timedelta(minutes=10)
_POLL_SECONDS = 20.0


class _DryRunEnded(Exception):
    """Ends a dry run, so that the store rolls back."""


class _RanMeanwhile(Exception):
    """Another machine has completed the run, so the store rolls this step back."""


@dataclass(slots=True)
class Scheduler:
    """Runs the sweeps that are due. Several machines can do this at once, without a leader."""

    store: Store
    programme: Programme
    clock: Callable[[], datetime]
    machine: str
    woken: Callable[[], None] = lambda: None
    paused: Callable[[], Collection[str]] = frozenset
    """Return the parts that an operator has paused."""
    is_clock_wrong: Callable[[], Awaitable[bool]] | None = None
    """While this is true, ``run`` starts no sweep: nothing undoes one that ran too early."""
    _failures: Failures = field(init=False)
    _unfinished: dict[str, date] = field(default_factory=dict)
    """Sweeps of chores that this process has begun but not finished, and their day."""

    def __post_init__(self) -> None:
        self._failures = Failures(self.store, self.clock, self.machine)

    async def run(self, stopping: asyncio.Event) -> None:
        """Run due sweeps until the process stops."""

        async def run_once() -> int:
            if self.is_clock_wrong is None or not await self.is_clock_wrong():
                await self.run_due(stopping)
            return 0

        await run_until_stopped(
            "scheduler", run_once, stopping=stopping, failures=self._failures, poll_seconds=_POLL_SECONDS
        )

    async def run_due(self, stopping: asyncio.Event | None = None, *, waits_for_reports: bool = True) -> list[str]:
        """Run every due sweep that has not run yet. Return their names.

        Daily sweeps run in the order of their hours. So after a late start each finds the same state as in time.
        """
        ran = await self._run_intervals()
        here = self.clock().astimezone(self.programme.policy.zone)
        due = [one for one in sweeps().values() if not isinstance(one, IntervalSweep) and one.at <= here.time()]
        for sweep in sorted(due, key=lambda one: one.at):
            if stopping is not None and stopping.is_set():  # the last one may be cut off, and the next relies on it
                break
            if waits_for_reports and await self._waits_for_reports(sweep, here):
                continue
            if await self._tried(sweep, lambda: self.run_sweep(sweep, here.date(), stopping)) is not None:  # noqa: B023 - awaited at once
                ran.append(sweep.name)
        return ran

    async def _waits_for_reports(self, sweep: Sweep | ChoreSweep, here: datetime) -> bool:
        """Tell whether the sweep could blame a pharmacy for a report that waits in our own queues (rule 42)."""
        if not (isinstance(sweep, Sweep) and sweep.waits_for_reports):
            return False
        due_at = datetime.combine(here.date(), sweep.at, tzinfo=here.tzinfo)
        return not await self.store.read(lambda tx: unprocessed.is_processed_to(tx, due_at, self.clock()))

    async def _run_intervals(self) -> list[str]:
        """Run every interval sweep that has not run in the present interval."""
        return [
            sweep.name
            for sweep in sweeps().values()
            if isinstance(sweep, IntervalSweep)
            and await self._tried(sweep, lambda: self._run_interval(sweep)) is not None  # noqa: B023 - awaited at once
        ]

    async def _tried(self, sweep: AnySweep, run: Callable[[], Awaitable[int | None]]) -> int | None:
        """Run a sweep unless it is paused. If it fails, pause it longer each time and let the others run."""
        part = _part(sweep)
        if self._failures.is_paused(part) or sweep.name in self.paused():
            return None
        try:
            ran = await run()
        except Exception as error:  # a bug in one sweep must not end the others
            if _stops_all(error):
                raise
            await self._failures.record(part, error)
            return None
        if ran is not None:
            self._failures.reset(part)
        return ran

    async def run_sweep(self, sweep: AnySweep, on: date, stopping: asyncio.Event | None = None) -> int | None:
        """Run a sweep for a date. Return the number of notices, or of rows for a cleanup.

        Return None if it has already run for that date. An interval sweep always runs. It covers all that became due by the end
        of that day and has no notice yet.
        """
        stopping = stopping or asyncio.Event()
        with long_reads():
            match sweep:
                case Sweep():
                    written = await self._run_daily(sweep, on, stopping)
                case IntervalSweep():
                    written = 0
                    async for step in self._steps(sweep, on, self._by(on)):
                        written += await self.store.write(partial(self._stage, sweep=sweep, on=on, step=step))
                case ChoreSweep():
                    written = await self._run_chores(sweep, on, stopping)
                case _:
                    assert_never(sweep)
        if written is not None:
            log.info("sweep_ran", sweep=sweep.name, on=on.isoformat(), notices=written)
            self.woken()
        return written

    async def rehearse_sweep(self, sweep: AnySweep, on: date) -> Counter[str]:
        """Count the notices that a run would write. Each step is real, but rolled back."""
        found: Counter[str] = Counter()
        if isinstance(sweep, ChoreSweep):
            return found

        async def unit(tx: Transaction, step: Step) -> None:
            context = Context(tx=tx, programme=self.programme, now=step.now)
            async for page in pages_of(replace(sweep, notices=step.apply), context):
                found.update(one.name for one in page)
            raise _DryRunEnded

        with long_reads():
            async for step in self._steps(sweep, on, self._by(on)):
                with suppress(_DryRunEnded):
                    await (self.store.write if step.changes else self.store.read)(partial(unit, step=step))
        return found

    def _steps(self, sweep: Sweep | IntervalSweep, on: date, by: datetime) -> AsyncIterator[Step]:
        """Return the steps of a sweep. A daily one has the beginning of its day as the time, also if it runs later."""
        now = by if isinstance(sweep, IntervalSweep) else self.programme.policy.day_begins(on)
        return steps_of(sweep, self.store, self.programme, now)

    async def _run_daily(self, sweep: Sweep, on: date, stopping: asyncio.Event) -> int | None:
        if await self.store.read(lambda tx: sweep_runs.has_run(tx, sweep.name, on)):
            return None
        if sweep.catches_up:
            for day in await self.store.read(lambda tx: sweep_runs.cut_off_before(tx, sweep.name, on)):
                await self._run_day(sweep, day, stopping)
                if stopping.is_set():
                    return None
        return await self._run_day(sweep, on, stopping)

    async def _run_day(self, sweep: Sweep, on: date, stopping: asyncio.Event) -> int | None:
        async def unit(tx: Transaction, step: Step) -> int:
            await sweep_runs.add_step(tx, sweep.name, on, 0)  # first, because it waits for the step of another machine
            is_open = (
                await self._claim(tx, sweep, on) if step.is_last else not await sweep_runs.has_run(tx, sweep.name, on)
            )
            if not is_open:
                raise _RanMeanwhile
            written = await sweep_runs.add_step(tx, sweep.name, on, await self._stage(tx, sweep, on, step))
            if step.is_last:
                await sweep_runs.end_steps(tx, sweep.name, on)
                await self._finish(tx, sweep, on, written)
            return written

        with suppress(_RanMeanwhile):
            async for step in self._steps(sweep, on, self.clock()):
                written = await self.store.write(partial(unit, step=step))
                if step.is_last:
                    return written
                if stopping.is_set():
                    break
        return None

    async def _run_interval(self, sweep: IntervalSweep) -> int | None:
        now, written = self.clock(), 0
        today = self.programme.policy.local_date(now)
        slot = {"sweep": sweep.name, "slot": as_text(sweep.slot(now))}
        unbelievable = as_text(now + _CLOCKS_DIFFER_AT_MOST)

        async def unit(tx: Transaction, step: Step) -> int:
            if step.is_last and not await tx.run(
                "sweeps.claim_slot", **slot, ran_at=as_text(now), ran_by=self.machine, unbelievable=unbelievable
            ):
                raise _RanMeanwhile
            total = written + await self._stage(tx, sweep, today, step)
            if step.is_last:
                await tx.run("sweeps.finish_slot", **slot, notices=total)
                await failures.end(tx, _part(sweep), now)
            return total

        if await self.store.read(lambda tx: tx.row("sweeps.has_run_slot", **slot, unbelievable=unbelievable)):
            return None
        try:
            async for step in self._steps(sweep, today, now):
                written = await self.store.write(partial(unit, step=step))
        except _RanMeanwhile:
            return None
        if written:
            log.info("sweep_ran", sweep=sweep.name, on=as_text(sweep.slot(now)), notices=written)
            self.woken()
        return written

    async def _run_chores(self, sweep: ChoreSweep, on: date, stopping: asyncio.Event) -> int | None:
        """Claim the day, then clean up in short transactions. Interval sweeps run in between.

        If a chore fails, the others still run. After the sweep's pause all run again, because this process has claimed the day.
        If the process stops, the next day does the rest. After a failure, the next process does, which ends the alert.

        Raises:
            Exception: the error of the first chore that failed, after the others have run.
        """
        is_claimed = await self.store.write(lambda tx: self._claim(tx, sweep, on))
        if not is_claimed and on != self._unfinished.get(sweep.name):
            has_failed = await self.store.read(lambda tx: failures.count(tx, _part(sweep)))
            if not has_failed:
                return None
        self._unfinished[sweep.name] = on
        passed, failed = 0, None
        for chore in sweep.chores:
            try:
                passed += await self._run_chore(sweep, chore, on, stopping)
            except Exception as error:  # raised below, after the other chores
                if _stops_all(error):
                    raise
                failed = failed or error
        if failed is not None:
            raise failed
        await self.store.write(lambda tx: self._finish(tx, sweep, on, passed))
        del self._unfinished[sweep.name]
        return passed

    async def _run_chore(self, sweep: ChoreSweep, chore: Chore, on: date, stopping: asyncio.Event) -> int:
        passed = 0
        while not stopping.is_set():
            done = await self.store.write(lambda tx: self._tidy(tx, sweep, chore, on))
            if not done:
                break
            passed += done
            await self._run_intervals()
        return passed

    async def _tidy(self, tx: Transaction, sweep: ChoreSweep, chore: Chore, on: date) -> int:
        watched = Recording(tx, self.programme.audit_keys.first)
        done = await chore(Context(tx=watched, programme=self.programme, now=self.programme.policy.day_begins(on)))
        await self._audit(watched, sweep, on)
        return done

    async def _claim(self, tx: Transaction, sweep: Sweep | ChoreSweep, on: date) -> bool:
        return await sweep_runs.claim(tx, sweep.name, on, by=self.machine, now=self.clock())

    async def _finish(self, tx: Transaction, sweep: Sweep | ChoreSweep, on: date, number: int) -> None:
        await tx.run("sweeps.finish", sweep=sweep.name, for_date=on.isoformat(), notices=number)
        await failures.end(tx, _part(sweep), self.clock())

    async def _stage(self, tx: Transaction, sweep: Sweep | IntervalSweep, on: date, step: Step) -> int:
        """Write a step, and add it to the audit trail. Return the number of new notices."""
        now, written = self.clock(), 0
        watched = Recording(tx, self.programme.audit_keys.first)
        context = Context(tx=watched, programme=self.programme, now=step.now)
        async for page in pages_of(replace(sweep, notices=step.apply), context):
            written += await outbox.stage_all(tx, page, now)
            watched.changes += email_changes((one.key for one in page), self.programme.audit_keys.first)
            await self._audit(watched, sweep, on)
        return written

    async def _audit(self, watched: Recording, sweep: AnySweep, on: date) -> None:
        """Add the new changes of a sweep to the audit trail (rule 60)."""
        if watched.changes:
            changes, watched.changes = watched.changes, []
            act = Entry(f"sweep:{sweep.name}", f"sweep.{sweep.name}", "done", self.machine, "", on.isoformat(), changes)
            await audit.append(watched.tx, [act], now=self.clock(), keys=self.programme.audit_keys)

    def _by(self, on: date) -> datetime:
        """Return the end of a local day, or now if the day has not ended."""
        midnight = datetime.combine(on + timedelta(days=1), time(0), tzinfo=self.programme.policy.zone)
        return min(self.clock(), midnight.astimezone(UTC))


def _stops_all(error: Exception) -> bool:
    """Tell whether the other sweeps would meet this error, too. A slow statement belongs to its own sweep."""
    return isinstance(error, Transient | Misconfigured) and not isinstance(error, StoreTooSlow)


def _part(sweep: AnySweep) -> str:
    return f"sweep {sweep.name}"
