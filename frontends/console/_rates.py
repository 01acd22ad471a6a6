"""Measure how many messages the workers take from each queue in a minute.

The database has only five-minute totals, whose average understates a load that has just begun. So while somebody watches
Overview, the rate is how much those totals have grown over the last two heartbeats.
"""

from collections import Counter, deque
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import takewhile
from typing import Final

from handlers.operations.operator_alerts import list_running_processes
from store.operations.flow import Process, find_slot
from store.operations.overview import Status
from workers.broker.topology import find_queue

_MINUTE: Final = timedelta(minutes=1)
_WINDOW: Final = timedelta(seconds=75)
"""This spans two heartbeats, even if they are a little late."""
_HEARTBEATS_MAX: Final = 50
"""Snapshots are two seconds apart, so these cover the window."""

_Totals = Counter[tuple[datetime, str]]
"""The number of messages by slot and queue."""


@dataclass(slots=True)
class RateMeter:
    """Remembers the totals at the workers' latest heartbeats."""

    _heartbeats: deque[tuple[Process, _Totals]] = field(default_factory=lambda: deque(maxlen=_HEARTBEATS_MAX))

    def measure(self, status: Status) -> dict[str, float]:
        """Return the messages per minute of each queue that had any."""
        growth = None
        if workers := [process for process in list_running_processes(status) if process.queues]:
            latest = max(workers, key=lambda worker: worker.seen_at)
            latest_totals = _count_since(status, find_slot(latest.seen_at - _WINDOW))
            self._remember_heartbeat(latest, latest_totals)
            growth = self._find_growth(latest, latest_totals)
        totals, duration = growth or _find_recent_totals(status)
        by_queue = Counter[str]()
        for (_, queue), number in totals.items():
            by_queue[queue] += number
        return {queue: number / (duration / _MINUTE) for queue, number in by_queue.items()}

    def _remember_heartbeat(self, worker: Process, totals: _Totals) -> None:
        if not self._heartbeats or self._heartbeats[-1][0] != worker:
            self._heartbeats.append((worker, totals))

    def _find_growth(self, latest: Process, totals: _Totals) -> tuple[_Totals, timedelta] | None:
        """Return how much the totals have grown since an earlier heartbeat, and in what time."""
        for earlier, earlier_totals in self._heartbeats:
            duration = latest.seen_at - earlier.seen_at
            # Between two heartbeats of the same worker, all workers have reported equally often.
            if earlier.machine == latest.machine and timedelta() < duration <= _WINDOW:
                return totals - earlier_totals, duration
        return None


def _find_recent_totals(status: Status) -> tuple[_Totals, timedelta]:
    """Return the totals of the last one to six minutes, and that time."""
    counted_from = find_slot(status.seen_at - _MINUTE)
    running_since = min((process.started_at for process in status.processes), default=counted_from)
    return _count_since(status, counted_from), max(status.seen_at - max(counted_from, running_since), _MINUTE)


def _count_since(status: Status, slot: datetime) -> _Totals:
    totals = _Totals()
    newest_first = reversed(status.passed)
    for traffic in takewhile(lambda traffic: traffic.slot >= slot, newest_first):
        if _is_received(traffic.kind):
            totals[traffic.slot, find_queue(traffic.kind)] += traffic.number
    return totals


def _is_received(kind: str) -> bool:
    """Tell a message type, such as ``ticket.opened``, from an outgoing channel, such as ``mail``. Traffic counts both."""
    return "." in kind or kind == "unknown"
