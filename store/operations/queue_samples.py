"""Store the latest sample of each RabbitMQ queue, and define when a queue is behind or late."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final, Literal

from store.contract import Transaction, parse_timestamp
from store.fields import run_with_attribute_parameters
from store.operations.clocks import CLOCK_SKEW_MAX, is_from_future
from store.operations.waiting import USUAL_WAIT_MAX

BEHIND_AFTER: Final = timedelta(minutes=1)
"""Samples are ten seconds apart, so the watermark of a busy queue that keeps up is well within this time."""
_STALE_AFTER: Final = timedelta(minutes=2)
"""This outlasts a restart, and a standby's takeover of a queue."""
_RESTART_MAX: Final = timedelta(hours=1)
"""A shorter gap does not reset ``sampled_since``. Otherwise, a nightly restart would renew every limit that counts from it."""
_IMPORTS: Final = "pmp.import"
"""An ordinary import fills its queue for hours."""

QueueState = Literal["current", "behind", "unknown"]


@dataclass(frozen=True, slots=True)
class QueueSample:
    """What a worker last saw of a queue."""

    queue: str
    message_count: int
    """The messages that were ready in RabbitMQ, and those that this worker had not acknowledged yet."""
    watermark: datetime
    """Every message that reached the queue before this time has left it."""
    sampled_at: datetime
    sampled_since: datetime
    """The time of the first sample after the last outage."""

    @property
    def wait(self) -> timedelta:
        """Return an upper bound on how long the oldest message had waited."""
        return max(self.sampled_at - self.watermark, timedelta()) if self.message_count else timedelta()

    def assess(self, now: datetime) -> QueueState:
        """Return whether the queue keeps up. That is unknown if the sample is stale, or came from a wrong clock."""
        if now - self.sampled_at > _STALE_AFTER or is_from_future(max(self.sampled_at, self.watermark), now):
            return "unknown"
        return "behind" if self.wait > BEHIND_AFTER else "current"

    def find_lateness(self, now: datetime) -> Literal["unread", "slow"] | None:
        """Return why the queue is late enough for a person to be told, or None if it is not."""
        if now - self.sampled_at > USUAL_WAIT_MAX:
            return "unread"
        is_slow = self.wait > USUAL_WAIT_MAX and self.queue != _IMPORTS
        return "slow" if is_slow and not is_from_future(self.sampled_at, now) else None


async def put(
    tx: Transaction, queue: str, *, message_count: int, watermark: datetime | None, sampled_at: datetime
) -> None:
    """Store a sample. Without a watermark, the queue keeps its previous one."""
    await run_with_attribute_parameters(
        tx,
        "queue_samples.put",
        queue=queue,
        message_count=message_count,
        watermark=watermark,
        sampled_at=sampled_at,
        unbroken_from=sampled_at - _RESTART_MAX,
        believed_to=sampled_at + CLOCK_SKEW_MAX,
    )


async def load(tx: Transaction) -> dict[str, QueueSample]:
    """Return the samples by queue. A queue that no worker has sampled yet is missing."""
    return {
        queue: QueueSample(queue, message_count, *map(parse_timestamp, times))
        for queue, message_count, *times in await tx.rows("queue_samples.all")
    }
