"""Find out whether the database takes writes. If it takes none, no process can store an alert, so whoever looks must try."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from handlers.operations import operator_alerts
from handlers.operations.operator_alerts import Need, Snapshot
from messages.errors import StoreAway, StoreFull
from store.contract import Store, Transaction
from store.engines.sqlite import SqliteStore
from store.operations import failures
from workers.infrastructure.disks import why_full

_BEATS_MISSED: Final = timedelta(seconds=70)
"""Two heartbeats, and some slack."""


class _RollBack(Exception):
    """Ends the trial without a change."""


@dataclass(slots=True)
class WriteProbe:
    """Tries a write. After ``patience_seconds`` the trial goes on, and the result of the last one counts."""

    store: Store
    patience_seconds: float | None = None
    _trial: asyncio.Task[StoreAway | None] | None = field(default=None, init=False)
    _refusal: StoreAway | None = field(default=None, init=False)

    async def why_full(self, now: datetime) -> str | None:
        """Return a sentence if the disk of the database is full."""
        if isinstance(self.store, SqliteStore):  # SQLite writes nothing before a commit, so a trial would not tell.
            return await asyncio.to_thread(why_full, self.store.path.resolve().parent, "the database")
        if isinstance(refusal := await self._try(now), StoreFull):
            return f"The disk of the database is full. {str(refusal).removesuffix('.')}"
        # PostgreSQL may still have room in the trial's table. Then the workers could store what they found.
        return await self.store.read(lambda tx: operator_alerts.why_database_is_full(tx, now))

    async def complete(self, snapshot: Snapshot) -> Snapshot:
        """Return the snapshot with what keeps the database from taking writes, in place of the effects."""
        now = snapshot.status.seen_at
        if (text := await self.why_full(now)) is not None:
            return operator_alerts.explained_by(
                Need("disk_full", "now", text, "Nothing can be stored.", "df -h"), snapshot
            )
        beats = [process.seen_at for process in snapshot.status.processes if not process.is_stopped]
        if beats and now - max(beats) > _BEATS_MISSED and (refusal := await self._try(now)) is not None:
            text = f"No queue moves, because the database takes no write. {str(refusal).removesuffix('.')}"
            return operator_alerts.explained_by(
                Need("queue_stalled", "now", text, "Messages wait.", "pmp status"), snapshot
            )
        return snapshot

    async def _try(self, now: datetime) -> StoreAway | None:
        trial = self._trial = self._trial or asyncio.create_task(self._write(now))
        await asyncio.wait([trial], timeout=self.patience_seconds)
        if trial.done():
            self._trial = None
            self._refusal = trial.result()
        return self._refusal

    async def _write(self, now: datetime) -> StoreAway | None:
        async def unit(tx: Transaction) -> None:
            await failures.record(tx, "write probe", "", now)
            raise _RollBack

        try:
            with suppress(_RollBack):
                await self.store.write(unit)
        except StoreAway as error:
            return error
        return None
