"""Say since when messages have been waiting in RabbitMQ or in the backlog. Reports, scheduled jobs and alerts all ask here."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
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


async def waiting_since(tx: Transaction, queues: Collection[str] = SUBMISSION_QUEUES) -> Waiting:
    """Return since when messages may have been waiting in these queues.

    The later of a queue's watermark and its checkpoint counts, because workers of an earlier release store only checkpoints.
    """
    has_submissions = not SUBMISSION_QUEUES.isdisjoint(queues)
    latest: dict[tuple[str, bool], str] = {}
    paused_queues = set()
    for queue, source, since, is_paused in await tx.rows("waiting.times"):
        if queue in queues or (has_submissions and source != "sample"):
            place = queue, source == "backlog"
            latest[place] = max(since, latest.get(place, since))
            if is_paused:
                paused_queues.add(queue)
    return Waiting(sorted(QueueWait(parse_timestamp(since), *place) for place, since in latest.items()), paused_queues)


async def find_last_reading(tx: Transaction) -> datetime | None:
    """Return when a worker last sampled or emptied any queue."""
    (row,) = await tx.rows("waiting.last_seen")
    return parse_optional_timestamp(row["seen_at"])
