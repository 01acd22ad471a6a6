"""Cache a snapshot of the database's state and of the operator alerts, which the console and the metrics share."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from handlers.operations import status_snapshot
from handlers.operations.operator_alerts import OperatorAlert
from handlers.operations.status_snapshot import Snapshot
from handlers.program.policy import Policy
from handlers.program.roles import Roles
from messages.errors import PmpError
from store.contract import Store, Transaction
from workers.broker.queue_depths import Depth
from workers.operator_tools.places import BrokerCounts
from workers.operator_tools.write_probe import WriteProbe

_CACHE_LIFETIME = timedelta(seconds=2)
"""Within this time all viewers share one snapshot, so that ten of them cost no more than one."""
_SLOW_ALERTS_LIFETIME = timedelta(minutes=5)
"""These alerts are about the last weeks, so they can appear or end this much later."""
PROBE_SECONDS = 1.0
"""How long to wait for the trial write that detects a full disk. Monitoring must get its response within two seconds."""

type CountQueues = Callable[[], Awaitable[Sequence[Depth]]]


class BrokerCounter:
    """Asks RabbitMQ for the lengths of the queues. Callers share one request, so a silent RabbitMQ collects no connections."""

    def __init__(self, count_queues: CountQueues | None) -> None:
        self._count_queues = count_queues
        self._request: asyncio.Task[BrokerCounts] | None = None
        self._latest = BrokerCounts()
        self._answered_at = 0.0

    async def count(self, patience_seconds: float, *, reuse_seconds: float = 0) -> BrokerCounts:
        """Return RabbitMQ's answer. If it is slow, return the previous one, unless that is older than ``reuse_seconds``."""
        if self._count_queues is None:
            return BrokerCounts()
        if self._request is None or self._request.done():
            self._request = asyncio.create_task(self._ask(self._count_queues))
        request = self._request
        await asyncio.wait([request], timeout=patience_seconds)
        if request.done():
            return request.result()
        return self._latest if time.monotonic() - self._answered_at < reuse_seconds else BrokerCounts()

    async def _ask(self, count_queues: CountQueues) -> BrokerCounts:
        try:
            self._latest = BrokerCounts(await count_queues())
        except PmpError:
            self._latest = BrokerCounts(is_unreachable=True)
        self._answered_at = time.monotonic()
        return self._latest


@dataclass(slots=True)
class SnapshotCache:
    """Caches the latest snapshot."""

    store: Store
    policy: Policy
    clock: Callable[[], datetime]
    roles: Roles | None = field(default=None, kw_only=True)
    _last: Snapshot | None = None
    """The cached snapshot."""
    _slow_alerts: Sequence[OperatorAlert] = field(default=(), init=False)
    _slow_alerts_at: datetime | None = field(default=None, init=False)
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
            # A clock that was set back also ends the lifetime.
            if self._last is None or abs(now - self._last.status.seen_at) > _CACHE_LIFETIME:
                stored = await self.store.read(lambda tx: self._take_snapshot(tx, now))
                self._last = await self._probe.complete(stored)  # Adds an alert if the trial write fails.
            return self._last

    async def _take_snapshot(self, tx: Transaction, now: datetime) -> Snapshot:
        if self._slow_alerts_at is None or abs(now - self._slow_alerts_at) > _SLOW_ALERTS_LIFETIME:
            self._slow_alerts = await status_snapshot.find_slow_alerts(tx, self.policy, now, self.roles)
            self._slow_alerts_at = now
        return await status_snapshot.take_snapshot(tx, self.policy, now, self.roles, slow_alerts=self._slow_alerts)

    def forget(self) -> None:
        """Drop the cached snapshot, because an operator has changed something."""
        self._slow_alerts_at = None
        self._last = None
