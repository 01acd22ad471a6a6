"""Test whether the database accepts writes.

Operator alerts (``OperatorAlert``) are stored in the database. If it accepts no writes, no process can store an alert
about that, so whoever displays the alerts must try a write.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from handlers.operations import status_snapshot
from handlers.operations.operator_alerts import OperatorAlert
from handlers.operations.status_snapshot import Snapshot
from handlers.program.dates import format_duration
from messages.errors import StoreAway, StoreFull
from store.contract import Store, Transaction
from store.engines.sqlite import SqliteStore
from store.engines.standby import StandbyLost
from store.operations import failures
from workers.infrastructure.disks import describe_full

_HEARTBEAT_TIMEOUT: Final = timedelta(seconds=70)
"""Two heartbeats, and some slack."""


class _RollBack(Exception):
    """Ends the trial without a change."""


@dataclass(slots=True)
class WriteProbe:
    """Tries a write. If it takes longer than ``patience_seconds``, it continues, and the previous result is used meanwhile."""

    store: Store
    patience_seconds: float | None = None
    _trial: asyncio.Task[StoreAway | None] | None = field(default=None, init=False)
    _last_error: StoreAway | None = field(default=None, init=False)

    async def describe_full_disk(self, now: datetime) -> str | None:
        """Return a sentence if the disk of the database is full."""
        if isinstance(self.store, SqliteStore):  # SQLite writes nothing before a commit, so a trial would not tell.
            return await asyncio.to_thread(describe_full, self.store.path.resolve().parent, "the database")
        error = await self._try_write(now)
        if isinstance(error, StoreFull):
            return f"The disk for the database is full. {str(error).removesuffix('.')}"
        # On a full disk, PostgreSQL may still have room in the table of failures, which the trial writes to. The workers have
        # then been able to record their own disk-full errors there.
        return await self.store.read(lambda tx: status_snapshot.find_disk_full_error(tx, now))

    async def require_writable(self, now: datetime) -> None:
        """Raise ``StoreAway`` if the disk of the database is full, or if the trial fails for any other reason."""
        if disk_problem := await self.describe_full_disk(now):
            raise StoreFull(disk_problem)
        if self._last_error is not None:
            raise StoreAway(str(self._last_error))

    async def complete(self, snapshot: Snapshot) -> Snapshot:
        """If the database accepts no writes, return the snapshot with an alert for that in place of its symptoms."""
        now = snapshot.status.seen_at  # The time at which the snapshot was taken.
        disk_problem = await self.describe_full_disk(now)
        if disk_problem is not None:
            alert = OperatorAlert(
                "disk_full",
                urgency="now",
                text=disk_problem,
                detail="No data can be saved until space is freed up.",
                command="df -h",
            )
            return status_snapshot.put_root_cause_first(alert, snapshot)
        if isinstance(self._last_error, StandbyLost):
            waited = format_duration(timedelta(seconds=self._last_error.waited_seconds))
            alert = OperatorAlert(
                "standby_lost",
                urgency="now",
                text=f"Nothing has been saved for {waited}, because PostgreSQL's synchronous standby is not responding",
                detail="Messages will stay in RabbitMQ. Start the standby, or let the primary continue without it.",
                command="pmp status",
            )
            return status_snapshot.put_root_cause_first(alert, snapshot)
        # Each process writes a heartbeat to the database, so a recent one shows that writes work.
        heartbeats = [process.seen_at for process in snapshot.status.processes if not process.is_stopped]
        if not heartbeats or now - max(heartbeats) <= _HEARTBEAT_TIMEOUT:
            return snapshot
        error = await self._try_write(now)
        if error is None:
            return snapshot
        text = f"All queues are stalled because the database is not accepting writes. {str(error).removesuffix('.')}"
        alert = OperatorAlert(
            "queue_stalled",
            urgency="now",
            text=text,
            detail="Messages will stay in RabbitMQ until the database recovers.",
            command="pmp status",
        )
        return status_snapshot.put_root_cause_first(alert, snapshot)

    async def _try_write(self, now: datetime) -> StoreAway | None:
        """Return the error of the latest finished trial, or None if it succeeded."""
        if self._trial is not None and self._trial.done():  # Its caller gave up, perhaps hours ago.
            finished, self._trial = self._trial, None
            self._last_error = finished.result()
        if self._trial is None:
            self._trial = asyncio.create_task(self._write_and_roll_back(now))
        trial = self._trial
        await asyncio.wait([trial], timeout=self.patience_seconds)
        if trial.done():
            self._trial = None
            self._last_error = trial.result()
        return self._last_error

    async def _write_and_roll_back(self, now: datetime) -> StoreAway | None:
        async def write_dummy_row(tx: Transaction) -> None:
            await failures.record(tx, "write probe", "", now)  # Any write will do, because it is rolled back.
            raise _RollBack

        try:
            with suppress(_RollBack):
                await self.store.write(write_dummy_row)
        except StoreAway as error:
            return error
        return None
