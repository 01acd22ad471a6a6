"""Detect a queue whose messages go to a consumer that is not a running worker, such as a frozen worker or somebody's script.

For example, two workers write heartbeats, but RabbitMQ counts three consumers of a queue in three checks in a row.
"""

from collections import deque
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from importlib import metadata
from typing import Final, Literal

from messages.errors import BrokerAway, Misconfigured
from store.operations import flow
from store.operations.failures import was_standby_just_lost
from store.operations.overview import DAY
from workers.broker.management import Management
from workers.infrastructure.service_loop import FailureTracker

_SAMPLES: Final = 3
"""So many checks span 40 s, in which each live worker writes a heartbeat."""
_HEARTBEAT_LAG_MAX: Final = timedelta(seconds=45)
"""When commits begin to hang, the workers' last heartbeats are up to 30 seconds apart, and more if commits were slow."""


@dataclass(frozen=True, slots=True)
class _Sample:
    other_readers: Mapping[str, int]
    """How many other consumers each queue had at one check."""
    heartbeats: Mapping[str, datetime]
    """The time of each worker's last heartbeat."""


@dataclass(slots=True)
class UnknownReaders:
    """Compares the queues' consumers with the live workers, over the last checks."""

    _samples: deque[_Sample] = field(default_factory=lambda: deque(maxlen=_SAMPLES))

    async def check(
        self,
        other_readers: Mapping[str, int],
        ordered_queues: Collection[str],
        failures: FailureTracker,
        management: Management | None,
    ) -> dict[str, str]:
        """Take a sample, and return a sentence for each queue that has an unknown reader.

        ``other_readers`` has each queue with consumers besides ours, and their number.
        """
        nodes = await _ask_for_nodes(management) if other_readers else "unknown"
        # A quorum queue still counts the consumers of an unreachable node, although they get no messages.
        if not other_readers or nodes == "one_is_down":
            self._samples.clear()
            return {}

        now = failures.clock()
        processes = await failures.store.read(lambda tx: flow.list_processes(tx, since=now - DAY))
        heartbeats = {process.machine: process.seen_at for process in processes if process.queues}
        self._samples.append(_Sample(other_readers, heartbeats))
        if len(self._samples) < _SAMPLES:
            return {}
        live_workers = _select_live_workers(heartbeats, earlier=self._samples[0].heartbeats)
        if not live_workers or await failures.store.read(lambda tx: was_standby_just_lost(tx, now)):
            return {}  # Heartbeats could not be written, so the count means nothing.

        # An ordered queue has one reader, but during an upgrade the workers of the previous release may read it, too.
        version = metadata.version("pmp")
        other_workers = live_workers - {failures.machine}
        other_releases = {process.machine for process in processes if process.version != version} & other_workers
        other_cause = ", or a RabbitMQ node is down" if nodes == "unknown" else ""
        return {
            queue: f"Messages in {queue} are going to a consumer that is not a running worker{other_cause}"
            for queue in other_readers
            if self._count_lasting_readers(queue) > len(other_releases if queue in ordered_queues else other_workers)
        }

    def _count_lasting_readers(self, queue: str) -> int:
        """Return how many other consumers the queue had in every sample."""
        return min(sample.other_readers.get(queue, 0) for sample in self._samples)


async def _ask_for_nodes(management: Management | None) -> Literal["all_are_up", "one_is_down", "unknown"]:
    """Return the state of RabbitMQ's nodes, if this site's settings let us find out."""
    if management is None:
        return "unknown"
    try:
        stopped_nodes = await management.list_stopped_nodes()
    except BrokerAway:  # The API runs on the nodes, and it also stalls until they have noticed the loss of one.
        return "one_is_down"
    except Misconfigured:
        return "unknown"
    if stopped_nodes is None:
        return "unknown"
    return "one_is_down" if stopped_nodes else "all_are_up"


def _select_live_workers(heartbeats: Mapping[str, datetime], *, earlier: Mapping[str, datetime]) -> set[str]:
    """Return the workers with a new heartbeat, and those whose next one was not overdue when the newest was written."""
    renewed = dict(heartbeats.items() - earlier.items())
    if not renewed:
        return set()
    newest_at = max(renewed.values())
    return {*renewed, *(machine for machine, at in heartbeats.items() if abs(newest_at - at) <= _HEARTBEAT_LAG_MAX)}
