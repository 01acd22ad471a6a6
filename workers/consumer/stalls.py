"""Detect stalled queues, and raise an operator alert that names the cause.

AMQP reveals neither the age of a message nor what is unacknowledged, so each consumer reports its own progress. Time is measured
by counting the periodic checks, so a clock that jumps raises no alert.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from importlib import metadata
from typing import Final, Protocol

from handlers.operations.alert_keys import AlertKey
from messages.errors import BrokerAway, Misconfigured, PmpError, StoreFull
from store.operations import flow
from store.operations.failures import was_standby_just_lost
from store.operations.overview import DAY
from workers.broker.management import Management
from workers.infrastructure.logs import find_code_location
from workers.infrastructure.service_loop import FailureTracker

_CHECKS_WITH_CAUSE: Final = 3
"""A queue is stalled after this many checks. They span 40 s, more than a heartbeat. The alert comes one check later."""
_CHECKS_WITHOUT_CAUSE: Final = 4
"""The same if no cause is known. It is higher, because the batch may just be large."""
_HEARTBEAT_LAG_MAX: Final = timedelta(seconds=45)
"""When commits begin to hang, the workers' last heartbeats are up to 30 seconds apart, and more if commits were slow."""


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


@dataclass(frozen=True, slots=True)
class _Sample:
    other_readers: Mapping[str, int]
    """How many other consumers each queue had at one check."""
    heartbeats: Mapping[str, datetime]
    """The time of each worker's last heartbeat."""


@dataclass(slots=True)
class StallCheck:
    """Checks the consumers of a process. ``failures`` stores each result, and a result of None clears the alert."""

    consumers: Sequence[_WatchedConsumer]
    failures: FailureTracker
    _samples: deque[_Sample] = field(default_factory=lambda: deque(maxlen=_CHECKS_WITH_CAUSE))
    management: Management | None = None
    """RabbitMQ's management API. Without it, a node that is down cannot be distinguished from an unknown consumer."""

    async def run_once(self) -> int:
        """Check once. Return 0, so that the service loop sleeps."""
        stall_by_queue: dict[str, str | None] = dict.fromkeys(consumer.queue for consumer in self.consumers)
        disk_failure = None
        for consumer in self.consumers:
            for progress in (consumer.turns, consumer.deliveries):
                is_blocked = progress.is_waiting and not consumer.is_paused
                progress.checks = progress.checks + 1 if is_blocked else 0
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
        """Return a sentence for each queue that has an unknown reader."""
        readers = {
            consumer.queue: consumer.other_readers
            for consumer in self.consumers
            if consumer.other_readers and not consumer.is_paused
        }
        is_node_down = await self._is_node_down() if readers else False
        if not readers or is_node_down:
            # A quorum queue still counts the consumers of an unreachable node, although they get no messages.
            self._samples.clear()
            return {}
        other_cause = ", or a RabbitMQ node is down" if is_node_down is None else ""
        return {
            queue: f"Messages in {queue} are going to a consumer that is not a running worker{other_cause}"
            for queue in await self._find_queues_with_unknown_readers(readers)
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

    async def _find_queues_with_unknown_readers(self, readers: Mapping[str, int]) -> list[str]:
        """Return the queues that had more consumers than the live workers explain, in each of the last checks.

        The extra consumer may be a frozen worker or somebody's script. ``readers`` counts each queue's consumers without ours.
        """
        now = self.failures.clock()
        processes = await self.failures.store.read(lambda tx: flow.list_processes(tx, since=now - DAY))
        heartbeats = {process.machine: process.seen_at for process in processes if process.queues}
        self._samples.append(_Sample(readers, heartbeats))
        if len(self._samples) < _CHECKS_WITH_CAUSE:
            return []
        live_workers = _select_live_workers(heartbeats, earlier=self._samples[0].heartbeats)
        if not live_workers or await self.failures.store.read(lambda tx: was_standby_just_lost(tx, now)):
            return []  # Heartbeats could not be written, so the count means nothing.
        # An ordered queue has one reader, but during an upgrade the workers of the previous release may read it, too.
        version = metadata.version("pmp")
        other_workers = live_workers - {self.failures.machine}
        other_releases = {process.machine for process in processes if process.version != version} & other_workers
        ordered_queues = {consumer.queue for consumer in self.consumers if consumer.is_ordered}
        unknown = []
        for queue in readers:
            expected_others = len(other_releases if queue in ordered_queues else other_workers)
            if all(sample.other_readers.get(queue, 0) > expected_others for sample in self._samples):
                unknown.append(queue)
        return unknown


def _select_live_workers(heartbeats: Mapping[str, datetime], *, earlier: Mapping[str, datetime]) -> set[str]:
    """Return the workers with a new heartbeat, and those whose next one was not overdue when the newest was written."""
    renewed = dict(heartbeats.items() - earlier.items())
    if not renewed:
        return set()
    newest_at = max(renewed.values())
    return {*renewed, *(machine for machine, at in heartbeats.items() if abs(newest_at - at) <= _HEARTBEAT_LAG_MAX)}


def _describe_stall(queue: str, progress: Progress) -> str | None:
    """Return the text of the alert, or None if the messages have not waited long enough."""
    checks_needed = _CHECKS_WITH_CAUSE if progress.cause else _CHECKS_WITHOUT_CAUSE
    if progress.checks < checks_needed:
        return None
    cause = progress.cause.removesuffix(".") or "A worker is not finishing its batch"
    return f"Messages in {queue} are not being processed. {cause}"
