"""Find a queue's watermark by counting, which needs neither a sender's clock nor RabbitMQ's management API.

For example, 300 messages are ready at 10:00, and the consumer has received 1,000 so far. Once it has acknowledged 1,300, the
watermark is 10:00, even if the queue was never empty. If several workers share the queue, each counts only its own
deliveries, so the watermark advances later than it could, unless the queue is found empty. Then it can pass messages that
another worker has not acknowledged, so no job may wait for a shared queue. In such a queue, it can also pass a slow message
that quick ones have overtaken.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, NamedTuple

from aio_pika.abc import AbstractConnection

from workers.broker.delivery_buffer import DeliveryBuffer
from workers.consumer.single_reader import count_queue

_COUNT_SECONDS: Final = 9.0
_TRANSIT_SECONDS: Final = 1.0
"""Deliveries that RabbitMQ no longer counts as ready may be on their way for this long."""


class Reading(NamedTuple):
    """A queue's length at one time, and its watermark if this consumer has established one."""

    sampled_at: datetime
    message_count: int
    watermark: datetime | None


class _Target(NamedTuple):
    """The number of acknowledgments after which the watermark is ``counted_at``."""

    acknowledgments: int
    counted_at: datetime


@dataclass(slots=True)
class WatermarkTracker:
    """Follows one subscription. A new one starts over, because RabbitMQ delivers the unacknowledged messages again."""

    buffer: DeliveryBuffer
    _targets: deque[_Target] = field(default_factory=deque)
    _latest: Reading | None = None
    _watermark: datetime | None = None

    async def follow(
        self, connection: AbstractConnection, queue: str, clock: Callable[[], datetime], timeout_seconds: float
    ) -> None:
        """Count the queue's messages until canceled."""
        channel = await connection.channel(publisher_confirms=False)  # It ends with the connection.
        while True:
            counted_at = clock()
            counts = await count_queue(channel, queue, timeout_seconds)
            unacknowledged_count = self.buffer.taken - self.buffer.released
            await asyncio.sleep(_TRANSIT_SECONDS)
            if not counts.may_be_unanswered:  # A real answer includes this subscription.
                self.add_count(counted_at, counts.messages, unacknowledged_count)
            await asyncio.sleep(_COUNT_SECONDS)

    def add_count(self, counted_at: datetime, ready_count: int, unacknowledged_count: int) -> None:
        """Record a count, after the deliveries from before it have arrived."""
        target = _Target(self.buffer.taken + ready_count, counted_at)
        # An earlier target may never be reached, for example because another worker took those messages.
        while self._targets and self._targets[-1].acknowledgments >= target.acknowledgments:
            self._targets.pop()
        self._targets.append(target)
        self._latest = Reading(counted_at, ready_count + unacknowledged_count, watermark=None)

    def read(self) -> Reading | None:
        """Return the latest count with the present watermark, or None before the first count."""
        while self._targets and self._targets[0].acknowledgments <= self.buffer.released:
            self._watermark = self._targets.popleft().counted_at
        return self._latest and self._latest._replace(watermark=self._watermark)
