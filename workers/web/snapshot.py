"""Read the state of the store for all viewers at once."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from handlers.operations import operator_alerts
from handlers.operations.operator_alerts import Snapshot
from handlers.program.policy import Policy
from store.contract import Store
from workers.operator_tools.write_probe import WriteProbe

_FRESH = timedelta(seconds=2)
"""Within this time all viewers share one answer, so that ten of them cost as much as one."""
PROBE_SECONDS = 1.0
"""How long an answer waits for a trial write. Monitoring gets its answer within two seconds."""


@dataclass(slots=True)
class Snapshots:
    """Keeps the last state that was read."""

    store: Store
    policy: Policy
    clock: Callable[[], datetime]
    _last: Snapshot | None = None
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _probe: WriteProbe = field(init=False)

    def __post_init__(self) -> None:
        self._probe = WriteProbe(self.store, PROBE_SECONDS)

    async def latest(self) -> Snapshot:
        """Return the state of the store, two seconds old at most.

        Raises:
            StoreAway: it cannot be read now.
        """
        async with self._lock:
            now = self.clock()
            if self._last is None or now - self._last.status.seen_at > _FRESH:
                stored = await self.store.read(lambda tx: operator_alerts.look(tx, self.policy, now))
                self._last = await self._probe.complete(stored)
            return self._last

    def forget(self) -> None:
        """Read again next time, because an operator has changed something."""
        self._last = None
