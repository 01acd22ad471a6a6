"""Tell the store every 30 seconds that this process runs, and what it did. The console and the alarms read it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from importlib import metadata
from typing import Final

from messages.errors import PmpError
from store.contract import Store
from store.operations import flow
from workers.infrastructure import metrics

BEAT_SECONDS: Final = 30.0


@dataclass(slots=True)
class Heartbeat:
    """Writes the row of this process. ``consuming`` tells for each of its queues whether it consumes it now."""

    store: Store
    clock: Callable[[], datetime]
    machine: str
    roles: Sequence[str]
    consuming: Callable[[], Mapping[str, bool]] = dict
    _started_at: datetime = field(init=False)
    _last_consumed: dict[str, datetime] = field(default_factory=dict)
    _is_stopped: bool = field(default=False, init=False)
    _stored: Counter[tuple[str, str]] = field(default_factory=metrics.counted)
    """The numbers that are in the store already."""

    def __post_init__(self) -> None:
        self._started_at = self.clock()
        metrics.BUILD_INFO.labels(metadata.version("pmp")).set(1)

    async def run_once(self) -> int:
        """Write the row. Return 0, because there is never more to do."""
        now, numbers = self.clock(), metrics.counted()
        for queue, is_consuming in self.consuming().items():
            metrics.CONSUMING.labels(queue).set(is_consuming)
            if is_consuming or queue not in self._last_consumed or self._last_consumed[queue] > now:
                self._last_consumed[queue] = now
        version = metadata.version("pmp")
        process = flow.Process(
            self.machine, tuple(self.roles), version, self._started_at, now, self._last_consumed, self._is_stopped
        )
        await self.store.write(lambda tx: flow.beat(tx, process, numbers - self._stored))
        self._stored = numbers
        return 0

    async def finish(self) -> None:
        """Write that the process stops, and its last numbers. If the store is away, they are lost."""
        self._is_stopped = True
        with suppress(PmpError):
            await self.run_once()
