"""Track a submission queue's checkpoint: the last time at which it was empty, and all its deliveries were acknowledged.

The intake checks senders' timestamps against it. The database calls it a watermark.
"""

import asyncio
from datetime import datetime, timedelta

from aio_pika.abc import AbstractChannel, AbstractConnection
from aio_pika.exceptions import AMQPError

from messages.errors import BrokerAway, Misconfigured
from store.operations import unprocessed
from workers.backlog.intake import Intake
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.delivery_buffer import DeliveryBuffer
from workers.consumer.queue_consumer import ConsumerSettings
from workers.consumer.single_reader import QueueCounts, count_queue
from workers.consumer.unread_queues import UnreadQueues

_POLL_SECONDS = 1.0
_STORE_INTERVAL = timedelta(minutes=1)


class CheckpointTracker:
    """``follow`` advances the checkpoint during a subscription. Call one of the two ``store_`` methods regularly."""

    def __init__(self, amqp_url: str, settings: ConsumerSettings, intake: Intake) -> None:
        self._queue = settings.queue
        self._count_seconds = settings.watch_seconds
        self._intake = intake
        self._checkpoint: datetime | None = None
        self._stored_checkpoint: datetime | None = None
        self._is_held = False
        """Whether the store knows that messages are waiting in the paused queue."""
        self._unread = UnreadQueues()
        self._paused_channel = PublishingChannel(amqp_url, name=f"pmp paused {settings.queue}", confirms=False)
        """Counts the messages during a pause, when the consumer has no connection."""

    async def follow(self, connection: AbstractConnection, buffer: DeliveryBuffer, stopping: asyncio.Event) -> None:
        """Advance the checkpoint each time the queue is found empty, once the deliveries before that time are acknowledged."""
        channel = await connection.channel(publisher_confirms=False)  # It ends with the connection.
        while not stopping.is_set():
            checked_at = self._intake.processor.clock()
            counts = await self._count(channel)
            await asyncio.sleep(_POLL_SECONDS)  # The last deliveries may still be on their way.
            if not counts.messages and not counts.may_be_unanswered:  # A real answer includes this subscription.
                await _wait_until_acknowledged(buffer)
                self._checkpoint = checked_at
                self._intake.read_to = checked_at

    async def store_while_reading(self) -> None:
        """Forget any earlier pause, and store the checkpoint if that is due."""
        self._is_held = False
        self._unread.forget(self._queue)
        await self._paused_channel.close()
        await self._store_if_due()

    async def store_while_paused(self) -> None:
        """Advance the checkpoint if the queue is empty, or else store that it holds messages.

        Raises:
            BrokerAway: the messages could not be counted.
        """
        checked_at = self._intake.processor.clock()
        counts = await self._count_paused()
        is_length_known = await self._unread.accept_count(self._intake.processor.store, self._queue, counts, checked_at)
        if not is_length_known:
            return
        if counts.messages:
            await self._store_hold(checked_at)
        else:
            self._is_held = False
            self._checkpoint = checked_at
            await self._store_if_due()

    async def close(self) -> None:
        """Close the connection that a pause has opened."""
        await self._paused_channel.close()

    async def _store_hold(self, checked_at: datetime) -> None:
        """Flag the queue once, so that patient reports can warn that they are incomplete."""
        if not self._is_held:
            await self._intake.processor.store.write(lambda tx: unprocessed.flag_held(tx, self._queue, checked_at))
            self._checkpoint = None  # A standby's may be weeks old, and must not replace the reader's.
            self._stored_checkpoint = None  # The next checkpoint ends the hold, so it must be stored without delay.
            self._is_held = True

    async def _store_if_due(self) -> None:
        checkpoint = self._checkpoint
        if checkpoint is not None and self._is_due(checkpoint):
            await self._intake.processor.store.write(lambda tx: unprocessed.set_watermark(tx, self._queue, checkpoint))
            self._stored_checkpoint = checkpoint

    def _is_due(self, checkpoint: datetime) -> bool:
        """Return whether the stored checkpoint is a minute away from this one, or on another day."""
        stored = self._stored_checkpoint
        if stored is None or abs(checkpoint - stored) >= _STORE_INTERVAL:
            return True
        policy = self._intake.processor.programme.policy
        return policy.local_date(checkpoint) != policy.local_date(stored)

    async def _count_paused(self) -> QueueCounts:
        try:
            with cancellation_as_broker_away():
                return await self._count(await self._paused_channel.open())
        except (AMQPError, Misconfigured, OSError, RuntimeError) as error:
            raise BrokerAway(
                f"The number of messages in {self._queue} could not be read from RabbitMQ: {type(error).__name__}."
            ) from error

    async def _count(self, channel: AbstractChannel) -> QueueCounts:
        return await count_queue(channel, self._queue, self._count_seconds)


async def _wait_until_acknowledged(buffer: DeliveryBuffer) -> None:
    """Return when the deliveries that have arrived so far are acknowledged."""
    arrived_count = buffer.taken
    while buffer.released < arrived_count:  # noqa: ASYNC110 - a signal would cost every batch something
        await asyncio.sleep(_POLL_SECONDS)
