"""Detect stalled queues, and raise an operator alert that names the cause.

AMQP reveals neither the age of a message nor what is unacknowledged, so each consumer reports its own progress. Time is measured
by counting the periodic checks, so a clock that jumps raises no alert.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, Protocol

from handlers.operations.alert_keys import AlertKey
from messages.errors import PmpError, StoreFull
from workers.broker.management import Management
from workers.consumer._unknown_readers import UnknownReaders
from workers.infrastructure.logs import find_code_location
from workers.infrastructure.service_loop import FailureTracker

_CHECKS_WITH_CAUSE: Final = 3
"""A queue is stalled after this many checks. They span 40 s, more than a heartbeat. The alert comes one check later."""
_CHECKS_WITHOUT_CAUSE: Final = 4
"""The same if no cause is known. It is higher, because the batch may just be large."""


@dataclass(slots=True)
class Progress:
    """Whether messages are waiting for a consumer, and what is blocking it."""

    is_waiting: bool = False
    cause: str = ""
    is_store_full: bool = False
    checks: int = 0
    """How many checks have found messages waiting since the consumer last made progress."""

    def advance(self) -> None:
        """Record that a batch is done, or that nothing is waiting."""
        self.is_waiting = False
        self.cause = ""
        self.is_store_full = False
        self.checks = 0

    def count_check(self, *, is_blocked: bool) -> None:
        """Count another check that found messages waiting, or begin again if this one did not."""
        self.checks = self.checks + 1 if is_blocked else 0

    def wait(self, cause: str) -> None:
        """Record why messages are waiting. The sentence must not contain data from a message."""
        self.is_waiting = True
        self.cause = cause
        self.is_store_full = False

    def fail(self, error: BaseException) -> None:
        """Record the error that blocks the consumer. Only the texts of our own errors are known to be free of message data."""
        self.wait(
            str(error) if isinstance(error, PmpError) else f"{type(error).__name__} at {find_code_location(error)}"
        )
        self.is_store_full = isinstance(error, StoreFull) or isinstance(error.__cause__, StoreFull)


class _WatchedConsumer(Protocol):
    deliveries: Progress
    """The progress of the queue in the broker."""
    turns: Progress
    """The progress of the queue's backlog in the store."""
    other_readers: int
    """How many other consumers the queue has."""
    is_ordered: bool

    @property
    def queue(self) -> str: ...

    @property
    def is_paused(self) -> bool: ...


@dataclass(slots=True)
class StallCheck:
    """Checks the consumers of a process. ``failures`` stores each result, and a result of None clears the alert."""

    consumers: Sequence[_WatchedConsumer]
    failures: FailureTracker
    _readers: UnknownReaders = field(default_factory=UnknownReaders)
    management: Management | None = None
    """RabbitMQ's management API. Without it, a node that is down cannot be distinguished from an unknown consumer."""

    async def run_once(self) -> int:
        """Check once. Return 0, so that the service loop sleeps."""
        stall_by_queue: dict[str, str | None] = dict.fromkeys(consumer.queue for consumer in self.consumers)
        disk_failure = None
        for consumer in self.consumers:
            for progress in (consumer.turns, consumer.deliveries):
                is_blocked = progress.is_waiting and not consumer.is_paused
                progress.count_check(is_blocked=is_blocked)
                if progress.is_store_full and is_blocked:
                    disk_failure = f"The disk for the database is full. {progress.cause.removesuffix('.')}"
                elif stall := _describe_stall(consumer.queue, progress):
                    stall_by_queue[consumer.queue] = stall
        unknown_readers = await self._check_readers()
        for queue, description in unknown_readers.items():
            stall_by_queue[queue] = stall_by_queue[queue] or description
        # Each result is stored under the text form of its alert key, which names this process as HOST:PID.
        machine = self.failures.machine
        await self.failures.report(AlertKey("disk_full", subject="database", machine=machine).text, disk_failure)
        for queue, stall in stall_by_queue.items():
            await self.failures.report(AlertKey("queue_stalled", subject=queue, machine=machine).text, stall)
        return 0

    async def _check_readers(self) -> dict[str, str]:
        other_readers = {
            consumer.queue: consumer.other_readers
            for consumer in self.consumers
            if consumer.other_readers and not consumer.is_paused
        }
        ordered_queues = {consumer.queue for consumer in self.consumers if consumer.is_ordered}
        return await self._readers.check(other_readers, ordered_queues, self.failures, self.management)


def _describe_stall(queue: str, progress: Progress) -> str | None:
    """Return the text of the alert, or None if the messages have not waited long enough."""
    checks_needed = _CHECKS_WITH_CAUSE if progress.cause else _CHECKS_WITHOUT_CAUSE
    if progress.checks < checks_needed:
        return None
    cause = progress.cause.removesuffix(".") or "A worker is not finishing its batch"
    return f"Messages in {queue} are not being processed. {cause}"
