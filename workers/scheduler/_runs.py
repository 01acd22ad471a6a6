"""What the runs of all types of sweep share: planning and writing their steps, auditing them, and recording their success."""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta
from typing import Final

from handlers.context import Context, ProgramSettings
from handlers.operations.alert_keys import name_job_component
from handlers.program.schedule import JOBS_WITH_DECISION_LOCK
from handlers.sweeps import AnySweep, CleanupSweep, IntervalSweep, Sweep, run_in_pages
from messages.errors import StoreTooSlow, StoreUnusable, Transient
from store.contract import Store, Transaction
from store.messaging import decisions, outbox
from store.operations import audit, failures, sweep_progress, sweep_runs
from store.operations.audit import AuditEntry
from store.operations.recording import Recording, email_changes
from workers.scheduler.steps import Step

_REPORT_EVERY: Final = timedelta(seconds=30)
"""Most runs end sooner, and so write nothing."""


@dataclass(frozen=True, slots=True)
class RunContext:
    """The store, settings and clock with which one machine runs its sweeps."""

    store: Store
    programme: ProgramSettings
    clock: Callable[[], datetime]
    machine: str

    def build_progress_store(self, sweep: AnySweep) -> ProgressStore:
        """Return a store whose transactions show that a long run is still making progress."""
        return ProgressStore(self.store, sweep.name, self.clock)

    def end_of_day_or_now(self, day: date) -> datetime:
        """Return the end of a local day, or the current time if the day has not ended."""
        midnight = self.programme.policy.day_begins(day + timedelta(days=1))
        return min(self.clock(), midnight.astimezone(UTC))

    async def write_step(self, tx: Transaction, sweep: Sweep | IntervalSweep, on: date, step: Step) -> int:
        """Write a step, and add it to the audit trail. Return the number of new notifications."""
        if step.changes and sweep.name in JOBS_WITH_DECISION_LOCK:
            await decisions.lock(tx)
        now = self.clock()
        audit_key = self.programme.audit_keys.first
        recording_tx = Recording(tx, audit_key)  # It collects each write for the audit trail.
        count = 0
        async for notifications in self.apply_step(recording_tx, sweep, step):
            count += await outbox.stage_all(tx, notifications, now)
            recording_tx.changes += email_changes((notification.key for notification in notifications), audit_key)
            await self.audit_changes(recording_tx, sweep, on)
        return count

    def apply_step(
        self, tx: Transaction, sweep: Sweep | IntervalSweep, step: Step
    ) -> AsyncIterator[Sequence[outbox.OutgoingMessage]]:
        """Make a step's changes, and yield its notifications in pages."""
        context = Context(tx=tx, programme=self.programme, now=step.now)
        # The step takes the place of the sweep's own function, so that the sweep's rules for sending still apply.
        return run_in_pages(replace(sweep, run=step.apply), context)

    async def audit_changes(self, recording_tx: Recording, sweep: AnySweep, on: date) -> None:
        """Move the changes that were recorded so far to the audit trail (rule 60)."""
        changes = recording_tx.changes
        if not changes:
            return
        recording_tx.changes = []
        entry = AuditEntry(
            actor=f"sweep:{sweep.name}",
            act=f"sweep.{sweep.name}",
            outcome="done",
            on_behalf=self.machine,
            record=on.isoformat(),
            changes=changes,
        )
        await audit.append(recording_tx.tx, [entry], now=self.clock(), keys=self.programme.audit_keys)

    async def claim_day(self, tx: Transaction, sweep: Sweep | CleanupSweep, on: date) -> bool:
        """Store that this machine has run a sweep for a date. Return False if another one was first."""
        return await sweep_runs.claim(tx, sweep.name, on, by=self.machine, now=self.clock())

    async def finish_day(self, tx: Transaction, sweep: Sweep | CleanupSweep, on: date, count: int) -> None:
        """Store the result of a claimed run: its number of notifications or deleted rows."""
        await tx.run("sweeps.finish", sweep=sweep.name, for_date=on, notices=count)
        await self.record_success(tx, sweep)

    async def record_success(self, tx: Transaction, sweep: AnySweep) -> None:
        """Clear any stored failure of the sweep, and end its report of progress."""
        now = self.clock()
        await failures.end(tx, name_job_component(sweep.name), now)
        await sweep_progress.complete(tx, sweep.name, now)


def affects_all_sweeps(error: Exception) -> bool:
    """Return whether the other sweeps would meet this error, too. A slow statement or a missing role belongs to its sweep."""
    return isinstance(error, Transient | StoreUnusable) and not isinstance(error, StoreTooSlow)


class ProgressStore:
    """The store of one run. Each transaction counts as progress. It has no timer, so a stuck run reports nothing."""

    def __init__(self, store: Store, sweep: str, clock: Callable[[], datetime]) -> None:
        self._store = store
        self._sweep = sweep
        self._clock = clock
        self._reported_at = clock()
        self._has_begun = False

    async def write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Implement ``Store.write``."""
        await self._report_if_due()
        return await self._store.write(unit)

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Implement ``Store.read``."""
        await self._report_if_due()
        return await self._store.read(unit)

    async def migrate(self) -> Sequence[str]:
        """Implement ``Store.migrate``."""
        return await self._store.migrate()

    async def close(self) -> None:
        """Implement ``Store.close``."""
        await self._store.close()

    async def _report_if_due(self) -> None:
        """Report before a transaction and not after it, so that no report follows the one that completes the run."""
        now = self._clock()
        if abs(now - self._reported_at) < _REPORT_EVERY:
            return
        self._reported_at = now
        report = sweep_progress.renew if self._has_begun else sweep_progress.begin
        with suppress(Transient):  # A locked database must not cost the job what it has computed so far.
            await self._store.write(lambda tx: report(tx, self._sweep, now))
            self._has_begun = True
