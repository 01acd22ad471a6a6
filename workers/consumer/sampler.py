"""Store the length and the watermark of each queue that this process is responsible for."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

import structlog
from aio_pika.exceptions import AMQPError

from messages.errors import BrokerAway, Misconfigured
from store.contract import Store, Transaction
from store.operations import queue_samples
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.consumer._watermarks import Reading
from workers.consumer.queue_consumer import QueueConsumer
from workers.consumer.single_reader import count_queue
from workers.consumer.unread_queues import UnreadQueues

log = structlog.get_logger("pmp.consumer")

SAMPLE_SECONDS: Final = 5.0


@dataclass(slots=True)
class QueueSampler:
    """Writes the samples of a process's consumers in one transaction. A standby leaves its queue to the reader."""

    consumers: Sequence[QueueConsumer]
    store: Store
    clock: Callable[[], datetime]
    channel: PublishingChannel
    """Counts the queues whose consumers have no connection. It is open only while there are any."""
    _stored: dict[str, Reading] = field(default_factory=dict)
    _unread: UnreadQueues = field(default_factory=UnreadQueues, init=False)

    async def run_once(self) -> int:
        """Store what has changed. Return 0, so that the service loop sleeps."""
        readings = await self._count_queues(self._update_unread_queues())
        for consumer in self.consumers:
            if consumer.tracker and (reading := consumer.tracker.read()):
                readings[consumer.queue] = reading
        changed = sorted(readings.items() - self._stored.items())  # All workers lock the rows in the same order.

        async def write(tx: Transaction) -> None:
            for queue, reading in changed:
                await queue_samples.put(tx, queue, **reading._asdict())

        if changed:
            await self.store.write(write)
        self._stored = readings
        return 0

    def _update_unread_queues(self) -> list[str]:
        """Return the queues that are paused or whose consumers keep failing, and forget the counts of all others."""
        queues = []
        for consumer in self.consumers:
            is_subscribed = consumer.tracker is not None
            is_failing = bool(consumer.deliveries.cause)
            if not is_subscribed and (consumer.is_paused or is_failing):
                queues.append(consumer.queue)
            else:
                self._unread.forget(consumer.queue)
        return queues

    async def _count_queues(self, queues: Sequence[str]) -> dict[str, Reading]:
        """Ask the broker for the length of each queue. Leave out those whose counts cannot be believed."""
        if not queues:
            await self.channel.close()
        readings = {}
        for queue in queues:
            counted_at = self.clock()
            try:
                with cancellation_as_broker_away():
                    counts = await count_queue(await self.channel.open(), queue, SAMPLE_SECONDS)
            except (AMQPError, BrokerAway, Misconfigured, OSError, RuntimeError) as error:
                log.warning("queue_not_counted", queue=queue, error=type(error).__name__)
                break  # These samples go stale, but the others must still be stored.
            is_believable = await self._unread.accept_count(self.store, queue, counts, counted_at)
            # A consumer's unacknowledged messages would be missing from the count.
            if is_believable and not counts.consumers:
                # Everything that was sent to an empty queue has been processed.
                watermark = None if counts.messages else counted_at
                readings[queue] = Reading(sampled_at=counted_at, message_count=counts.messages, watermark=watermark)
        return readings
