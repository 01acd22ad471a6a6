"""Say since when messages have been waiting in RabbitMQ or in the backlog. Reports, scheduled jobs and alerts all ask here.

For example, a queue was last empty at 9:00, a sample shows that it is processed up to 9:20, and the oldest message in the
backlog arrived at 9:05. Then the wait is since 9:20 in the queue, since 9:05 in the backlog, and since 9:05 overall.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final, NamedTuple

from store.contract import Transaction, parse_optional_timestamp, parse_timestamp
from store.operations.clocks import is_from_future

USUAL_WAIT_MAX: Final = timedelta(minutes=30)
"""A pharmacy may report until the next business day (rule 40), so a shorter wait adds nothing to what is always unknown."""
SUBMISSION_QUEUES: Final = frozenset({"pmp.dispensation", "pmp.files"})
"""Only these have a backlog and checkpoints. Ask for both together."""


class QueueWait(NamedTuple):
    """Messages that reached the queue at or after ``since`` may be unprocessed."""

    since: datetime
    queue: str
    is_in_backlog: bool = False


@dataclass(frozen=True, slots=True)
class Waiting:
    """What may be waiting in some queues."""

    waits: Sequence[QueueWait] = ()
    """The longest comes first. A queue that has neither a watermark nor a checkpoint yet is missing."""
    paused_queues: Collection[str] = ()
    """The queues in which a pause is holding submissions back."""

    @property
    def since(self) -> datetime | None:
        """Return the time before which every message is processed, or None if no worker has run yet."""
        return self.waits[0].since if self.waits else None

    def list_before(self, deadline: datetime, now: datetime) -> list[QueueWait]:
        """Return the waits that may include a message from before the deadline. A time from a wrong clock proves nothing."""
        return [wait for wait in self.waits if wait.since < deadline or is_from_future(wait.since, now)]


class _Source(StrEnum):
    """What shows how far a queue is processed."""

    SAMPLE = "sample"
    """The watermark in the queue's last sample: all messages from before it have left the queue."""
    CHECKPOINT = "checkpoint"
    """The last time at which a submission queue was empty."""
    BACKLOG = "backlog"
    """The arrival of the oldest submission that has left its queue, and waits in the database for its sender's turn."""


class _Reading(NamedTuple):
    """What one source says about one queue."""

    queue: str
    source: _Source
    since: str
    """A timestamp as it is stored, which sorts by time."""
    is_paused: bool

    def concerns(self, queues: Collection[str]) -> bool:
        """Return whether this bears on these queues. Any checkpoint and the backlog bear on both submission queues."""
        is_about_submissions = self.source is not _Source.SAMPLE
        asks_for_submissions = not SUBMISSION_QUEUES.isdisjoint(queues)
        return self.queue in queues or (is_about_submissions and asks_for_submissions)


async def waiting_since(tx: Transaction, queues: Collection[str] = SUBMISSION_QUEUES) -> Waiting:
    """Return what may be waiting in these queues, and since when."""
    readings = [reading for reading in await _load_readings(tx) if reading.concerns(queues)]
    in_backlog = [reading for reading in readings if reading.source is _Source.BACKLOG]
    in_broker = [reading for reading in readings if reading.source is not _Source.BACKLOG]
    waits = [*_list_waits(in_broker, is_in_backlog=False), *_list_waits(in_backlog, is_in_backlog=True)]
    return Waiting(sorted(waits), paused_queues={reading.queue for reading in readings if reading.is_paused})


async def _load_readings(tx: Transaction) -> list[_Reading]:
    return [
        _Reading(row["queue"], _Source(row["source"]), row["since"], bool(row["is_paused"]))
        for row in await tx.rows("waiting.times")
    ]


def _list_waits(readings: Iterable[_Reading], *, is_in_backlog: bool) -> list[QueueWait]:
    """Return one wait for each queue. Its latest reading counts, because workers of an earlier release store no watermarks."""
    times_by_queue = defaultdict(list)
    for reading in readings:
        times_by_queue[reading.queue].append(reading.since)
    return [QueueWait(parse_timestamp(max(times)), queue, is_in_backlog) for queue, times in times_by_queue.items()]


async def find_last_reading(tx: Transaction) -> datetime | None:
    """Return when a worker last sampled or emptied any queue."""
    (row,) = await tx.rows("waiting.last_seen")
    return parse_optional_timestamp(row["seen_at"])
