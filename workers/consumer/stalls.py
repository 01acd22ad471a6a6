"""Notice queues whose messages grow old, and say why.

AMQP tells neither the age of a message nor what is unacknowledged, so each consumer tells what it sees. Time is counted in
checks, so a clock that jumps raises no alert.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, Protocol

from handlers.operations.alert_keys import AlertKey
from messages.errors import BrokerAway, Misconfigured, PmpError, StoreFull
from store.operations import flow
from store.operations.overview import DAY
from workers.broker.management import Management
from workers.infrastructure.logs import place_of
from workers.infrastructure.service_loop import Failures

_CHECKS_WITH_CAUSE: Final = 3
"""These span 40 s, which is more than between two heartbeats. The alert comes one check later."""
_CHECKS_WITHOUT_CAUSE: Final = 4
"""A batch that nothing hinders may just be large."""


@dataclass(slots=True)
class Progress:
    """Whether messages wait for a consumer, and what hinders it."""

    is_waiting: bool = False
    cause: str = ""
    is_store_full: bool = False
    checks: int = 0
    """How many checks have seen messages wait since the last step forward."""

    def advance(self) -> None:
        """Note that a batch is done, or that nothing waits."""
        self.is_waiting, self.cause, self.is_store_full, self.checks = False, "", False, 0

    def wait(self, cause: str) -> None:
        """Note what messages wait for, in a sentence without values."""
        self.is_waiting, self.cause, self.is_store_full = True, cause, False

    def fail(self, error: BaseException) -> None:
        """Note the error that keeps messages waiting. Only our own errors have texts without values."""
        self.wait(str(error) if isinstance(error, PmpError) else f"{type(error).__name__} at {place_of(error)}")
        self.is_store_full = isinstance(error, StoreFull) or isinstance(error.__cause__, StoreFull)


class _Watched(Protocol):
    deliveries: Progress
    turns: Progress
    other_readers: int

    @property
    def queue(self) -> str: ...

    @property
    def is_paused(self) -> bool: ...


@dataclass(frozen=True, slots=True)
class _Sample:
    other_readers: Mapping[str, int]
    beats: Mapping[str, datetime]
    """The last heartbeat of each worker."""


@dataclass(slots=True)
class StallCheck:
    """Checks the consumers of a process. ``failures`` takes the results to the store."""

    consumers: Sequence[_Watched]
    failures: Failures
    _samples: deque[_Sample] = field(default_factory=lambda: deque(maxlen=_CHECKS_WITH_CAUSE))
    management: Management | None = None
    """Tells whether a RabbitMQ node is down. Without it, that cannot be told from an unknown reader."""

    async def run_once(self) -> int:
        """Check once. Return 0, because there is never more to do."""
        faults: dict[str, str | None] = dict.fromkeys(consumer.queue for consumer in self.consumers)
        why_full = None
        for consumer in self.consumers:
            for progress in (consumer.turns, consumer.deliveries):
                progress.checks = progress.checks + 1 if progress.is_waiting and not consumer.is_paused else 0
                if progress.is_store_full and progress.checks:
                    why_full = f"The disk of the database is full. {progress.cause.removesuffix('.')}"
                elif progress.checks >= (_CHECKS_WITH_CAUSE if progress.cause else _CHECKS_WITHOUT_CAUSE):
                    cause = progress.cause.removesuffix(".") or "A worker does not finish its batch"
                    faults[consumer.queue] = f"Messages in {consumer.queue} are not handled. {cause}"
        for queue, reader_fault in (await self._check_readers()).items():
            faults[queue] = faults[queue] or reader_fault
        await self.failures.report(AlertKey("disk_full", "database", self.failures.machine).text, why_full)
        for queue, fault in faults.items():
            await self.failures.report(AlertKey("queue_stalled", queue, self.failures.machine).text, fault)
        return 0

    async def _check_readers(self) -> dict[str, str]:
        """Return a sentence for each queue that has an unknown reader."""
        readers = {
            each.queue: each.other_readers for each in self.consumers if each.other_readers and not each.is_paused
        }
        is_node_down = await self._is_node_down() if readers else False
        if not readers or is_node_down:
            # A quorum queue still counts the consumers of an unreachable node, although they get no messages.
            self._samples.clear()
            return {}
        other_cause = ", or a RabbitMQ node is down" if is_node_down is None else ""
        return {
            queue: f"Messages in {queue} go to a reader that is not a running worker{other_cause}"
            for queue in await self._read_by_strangers(readers)
        }

    async def _is_node_down(self) -> bool | None:
        """Return whether a RabbitMQ node is down, or None if this site's settings do not let us find out."""
        if self.management is None:
            return None
        try:
            stopped_nodes = await self.management.list_stopped_nodes()
        except BrokerAway:  # The API runs on the nodes, and it also stalls until they have noticed the loss of one.
            return True
        except Misconfigured:
            return None
        return None if stopped_nodes is None else bool(stopped_nodes)

    async def _read_by_strangers(self, readers: Mapping[str, int]) -> list[str]:
        """Return the queues that had more readers than the site had workers, such as a frozen one or somebody's script."""
        since = self.failures.clock() - DAY
        processes = await self.failures.store.read(lambda tx: flow.processes(tx, since=since))
        self._samples.append(_Sample(readers, {each.machine: each.seen_at for each in processes if each.queues}))
        workers = len(self._samples[-1].beats.items() - self._samples[0].beats.items())
        if len(self._samples) < _CHECKS_WITH_CAUSE or not workers:  # If not even we could write, nobody could.
            return []
        return [
            queue for queue in readers if all(each.other_readers.get(queue, 0) >= workers for each in self._samples)
        ]
