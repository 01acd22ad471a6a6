"""Record in the database every 30 seconds that this process is running, and how many messages it has handled.

The operator console and the operator alerts read these heartbeats. A worker's heartbeat also extends the queues' history.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from importlib import metadata
from typing import Final

from messages.errors import PmpError
from store.contract import Store, Transaction
from store.operations import flow, paused, queue_history
from workers.infrastructure import metrics

BEAT_SECONDS: Final = 30.0


@dataclass(slots=True)
class Heartbeat:
    """Writes the heartbeat of this process."""

    store: Store
    clock: Callable[[], datetime]
    machine: str
    """The name of this process, as ``HOST:PID``."""
    roles: Sequence[str]
    """What this process does, such as ``worker``, ``relay`` or ``scheduler``."""
    consuming: Callable[[], Mapping[str, bool]] = dict
    """Returns, for each queue of this process, whether it is being consumed right now."""
    _started_at: datetime = field(init=False)
    _last_consumed: dict[str, datetime] = field(default_factory=dict)
    """The last time at which each queue was consumed or paused."""
    _is_stopped: bool = field(default=False, init=False)
    _stored_counts: Counter[tuple[str, str]] = field(default_factory=metrics.read_counts)
    """The message counts, by kind and outcome, that are already in the database."""

    def __post_init__(self) -> None:
        self._started_at = self.clock()
        metrics.BUILD_INFO.labels(metadata.version("pmp")).set(1)

    async def run_once(self) -> int:
        """Write the row. Return 0, because there is never more to do."""
        now = self.clock()
        counts = metrics.read_counts()
        version = metadata.version("pmp")
        self._track_consumption(now)

        async def write(tx: Transaction) -> None:
            await self._track_pauses(tx, now)
            process = flow.Process(
                machine=self.machine,
                roles=tuple(self.roles),
                version=version,
                started_at=self._started_at,
                seen_at=now,
                queues=dict(self._last_consumed),
                is_stopped=self._is_stopped,
            )
            await flow.write_heartbeat(tx, process, counts - self._stored_counts)
            if process.queues:
                await queue_history.record(tx, process.queues, now)

        await self.store.write(write)
        self._stored_counts = counts
        return 0

    def _track_consumption(self, now: datetime) -> None:
        for queue, is_consuming in self.consuming().items():
            metrics.CONSUMING.labels(queue).set(is_consuming)
            last_consumed_at = self._last_consumed.get(queue)
            # A time in the future means that the clock was set back.
            if is_consuming or last_consumed_at is None or last_consumed_at > now:
                self._last_consumed[queue] = now

    async def _track_pauses(self, tx: Transaction, now: datetime) -> None:
        """Count a paused queue as consumed. Otherwise it would seem abandoned as soon as it is resumed."""
        for pause in await paused.pauses(tx):
            if pause.part in self._last_consumed:
                self._last_consumed[pause.part] = now

    async def finish(self) -> None:
        """Write that the process stops, and its last numbers. If the store is unavailable, they are lost."""
        self._is_stopped = True
        with suppress(PmpError):
            await self.run_once()
