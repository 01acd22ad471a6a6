"""Test whether the database accepts writes.

Operator alerts (``OperatorAlert``) are stored in the database. If it accepts no writes, no process can store an alert
about that, so whoever displays the alerts must try a write.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final, NamedTuple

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


class _Diagnosis(NamedTuple):
    disk_problem: str | None
    """A sentence if the disk of the database is full."""
    write_error: StoreAway | None
    """Why the latest finished trial write failed."""


@dataclass(slots=True)
class WriteProbe:
    """Tries a write. If it takes longer than ``patience_seconds``, it continues, and the previous result is used meanwhile."""

    store: Store
    patience_seconds: float | None = None
    _trial: asyncio.Task[StoreAway | None] | None = field(default=None, init=False)
    _last_error: StoreAway | None = field(default=None, init=False)

    async def require_writable(self, now: datetime) -> None:
        """Raise ``StoreAway`` if the disk of the database is full, or if the trial fails for any other reason."""
        diagnosis = await self._diagnose(now)
        if diagnosis.disk_problem:
            raise StoreFull(diagnosis.disk_problem)
        if diagnosis.write_error is not None:
            raise StoreAway(str(diagnosis.write_error))

    async def complete(self, snapshot: Snapshot) -> Snapshot:
        """If the database accepts no writes, return the snapshot with an alert for that in place of its symptoms."""
        alert = await self._find_root_cause(snapshot)
        return snapshot if alert is None else status_snapshot.put_root_cause_first(alert, snapshot)

    async def _find_root_cause(self, snapshot: Snapshot) -> OperatorAlert | None:
        now = snapshot.status.seen_at
        diagnosis = await self._diagnose(now)
        if diagnosis.disk_problem is not None:
            return _build_disk_alert(diagnosis.disk_problem)
        if isinstance(diagnosis.write_error, StandbyLost):
            return _build_standby_alert(diagnosis.write_error)
        if not _have_heartbeats_stopped(snapshot):
            return None
        # The diagnosis tries no write on SQLite, so only this trial tells a blocked database from processes that have died.
        error = await self._try_write(now)
        return None if error is None else _build_stall_alert(error)

    async def _diagnose(self, now: datetime) -> _Diagnosis:
        if isinstance(self.store, SqliteStore):  # SQLite writes nothing before a commit, so a trial would not tell.
            disk_problem = await asyncio.to_thread(describe_full, self.store.path.resolve().parent, "the database")
            return _Diagnosis(disk_problem, self._last_error)
        error = await self._try_write(now)
        if isinstance(error, StoreFull):
            return _Diagnosis(f"The disk for the database is full. {str(error).removesuffix('.')}", error)
        # On a full disk, PostgreSQL may still have room in the table of failures, which the trial writes to. The workers have
        # then been able to record their own disk-full errors there.
        return _Diagnosis(await self.store.read(lambda tx: status_snapshot.find_disk_full_error(tx, now)), error)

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


def _have_heartbeats_stopped(snapshot: Snapshot) -> bool:
    """Return whether processes should be running, but none has written its heartbeat to the database lately."""
    heartbeats = [process.seen_at for process in snapshot.status.processes if not process.is_stopped]
    return bool(heartbeats) and snapshot.status.seen_at - max(heartbeats) > _HEARTBEAT_TIMEOUT


def _build_disk_alert(disk_problem: str) -> OperatorAlert:
    detail = "No data can be saved until space is freed up."
    return OperatorAlert("disk_full", urgency="now", text=disk_problem, detail=detail, command="df -h")


def _build_standby_alert(error: StandbyLost) -> OperatorAlert:
    waited = format_duration(timedelta(seconds=error.waited_seconds))
    text = f"Nothing has been saved for {waited}, because PostgreSQL's synchronous standby is not responding"
    detail = "Messages will stay in RabbitMQ. Start the standby, or let the primary continue without it."
    return OperatorAlert("standby_lost", urgency="now", text=text, detail=detail, command="pmp status")


def _build_stall_alert(error: StoreAway) -> OperatorAlert:
    text = f"All queues are stalled because the database is not accepting writes. {str(error).removesuffix('.')}"
    detail = "Messages will stay in RabbitMQ until the database recovers."
    return OperatorAlert("queue_stalled", urgency="now", text=text, detail=detail, command="pmp status")
