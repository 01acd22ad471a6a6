"""Cache a snapshot of the database's state and of the operator alerts, which the console and the metrics share."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from handlers.operations import status_snapshot
from handlers.operations.status_snapshot import Snapshot
from handlers.program.policy import Policy
from handlers.program.roles import Roles
from store.contract import Store
from workers.operator_tools.write_probe import WriteProbe

_CACHE_LIFETIME = timedelta(seconds=2)
"""Within this time all viewers share one snapshot, so that ten of them cost no more than one."""
PROBE_SECONDS = 1.0
"""How long to wait for the trial write that detects a full disk. Monitoring must get its response within two seconds."""


@dataclass(slots=True)
class SnapshotCache:
    """Caches the latest snapshot."""

    store: Store
    policy: Policy
    clock: Callable[[], datetime]
    roles: Roles | None = field(default=None, kw_only=True)
    _last: Snapshot | None = None
    """The cached snapshot."""
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _probe: WriteProbe = field(init=False)

    def __post_init__(self) -> None:
        self._probe = WriteProbe(self.store, PROBE_SECONDS)

    async def latest(self) -> Snapshot:
        """Return the state of the store, two seconds old at most.

        Raises:
            StoreAway: the database is unavailable.
        """
        async with self._lock:
            now = self.clock()
            if self._last is None or now - self._last.status.seen_at > _CACHE_LIFETIME:
                stored = await self.store.read(
                    lambda tx: status_snapshot.take_snapshot(tx, self.policy, now, self.roles)
                )
                self._last = await self._probe.complete(stored)  # Adds an alert if the trial write fails.
            return self._last

    def forget(self) -> None:
        """Drop the cached snapshot, because an operator has changed something."""
        self._last = None
