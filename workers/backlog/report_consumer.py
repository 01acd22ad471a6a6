"""Consume a queue of pharmacy submissions: empty it into the backlog, and process the backlog concurrently."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from aio_pika.abc import AbstractChannel, AbstractConnection
from aio_pika.exceptions import AMQPError

from messages.errors import BrokerAway, Misconfigured
from store.operations import unprocessed
from workers.backlog.backlog_worker import process_backlog
from workers.backlog.intake import Intake
from workers.backlog.sender_batches import SenderBatches
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.delivery_buffer import Delivered, DeliveryBuffer
from workers.broker.topology import FILES
from workers.consumer.quarantine import to_deliveries
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.single_reader import QueueCounts, count_queue
from workers.consumer.unread_queues import UnreadQueues
from workers.infrastructure.service_loop import (
    FailureTracker,
    WakeSignal,
    run_together,
    run_until_stopped,
    wait_for_any,
)

_LOOK_SECONDS = 1.0
"""The polling interval for the queue's depth and for room in the backlog."""
_GIVE_WAY_SECONDS = 1.0
"""How long the backlog's next batch waits at most for the queue of files to be emptied."""
_GIVE_WAY_STEP_SECONDS = 0.01
_GIVE_WAY_ALONE_SECONDS = 5.0
"""The same while the backlog has one sender, who then delays only itself."""
_CHECKPOINT_INTERVAL = timedelta(minutes=1)


class ReportConsumer(QueueConsumer):
    """Consumes a queue with fair queuing by sender. A pause or stop also halts the backlog, after the current batches.

    Args:
        amqp_url: the address of the broker.
        settings: the queue and its limits.
        reception: processes each delivery immediately, or stores it in the backlog.
        turns: processes the backlog. If None, a ``BacklogWorker`` does that instead.
        failures: stores failures for operators.
        reads_alone: stand by while another worker reads the queue, whatever ``settings.is_ordered`` says.
    """

    def __init__(
        self,
        amqp_url: str,
        settings: ConsumerSettings,
        reception: Intake,
        turns: SenderBatches | None,
        failures: FailureTracker,
        *,
        reads_alone: bool = False,
    ) -> None:
        settings = replace(settings, is_ordered=settings.is_ordered or reads_alone)
        super().__init__(amqp_url, settings, self._receive, failures)
        self._intake = reception
        self._turns = turns
        self._has_work = WakeSignal()
        if turns is not None:
            # Both call ``wake`` when the backlog has new work.
            reception.wake = turns.wake = self._has_work.send
            # The base class sets ``_halted`` during a pause or a shutdown. Its ``turns`` and ``deliveries`` track the progress
            # of the backlog and of the queue, for the check that detects stalls.
            turns.halted = self._halted
            self.turns = turns.progress
        self._buffer: DeliveryBuffer | None = None
        self._waits_for_room = False
        self._checkpoint: datetime | None = None
        self._stored_checkpoint: datetime | None = None
        self._has_paused_messages = False
        self._unread = UnreadQueues()
        self._paused_channel = PublishingChannel(amqp_url, name=f"pmp paused {settings.queue}", confirms=False)

    async def run(self) -> None:
        """Consume and process until stopped.

        Raises:
            StoreUnusable: the database is damaged.
        """
        loops = [
            super().run(),
            run_until_stopped(
                f"mark of {self.queue}", self._store_checkpoint, stopping=self._stopping, failures=self._failures
            ),
        ]
        if (turns := self._turns) is not None:
            loops.append(
                process_backlog(turns, partial(self._take_turn, turns), self._has_work, self._stopping, self._failures)
            )
        try:
            await run_together(*loops)
        finally:
            await self._paused_channel.close()

    async def _store_checkpoint(self) -> int:
        """Store the checkpoint once a minute, and immediately on a new day. Return 0, so that the service loop sleeps."""
        if await self._check_paused_queue():
            return 0
        checkpoint = self._checkpoint
        if checkpoint is not None and self._is_worth_storing(checkpoint):
            # The database calls a checkpoint a watermark.
            await self._intake.processor.store.write(lambda tx: unprocessed.set_watermark(tx, self.queue, checkpoint))
            self._stored_checkpoint = checkpoint
        return 0

    def _is_worth_storing(self, checkpoint: datetime) -> bool:
        stored = self._stored_checkpoint
        if stored is None or abs(checkpoint - stored) >= _CHECKPOINT_INTERVAL:
            return True
        policy = self._intake.processor.programme.policy
        return policy.local_date(checkpoint) != policy.local_date(stored)

    async def _check_paused_queue(self) -> bool:
        """Return whether the queue is paused and has messages.

        If so, store that fact, so that patient reports can warn that they are incomplete. If a paused queue is empty, advance the
        checkpoint.
        """
        processor = self._intake.processor
        if not self.is_paused:
            self._has_paused_messages = False
            self._unread.forget(self.queue)
            await self._paused_channel.close()
            return False
        checked_at = processor.clock()
        try:
            with cancellation_as_broker_away():
                counts = await self._count(await self._paused_channel.open())
        except (AMQPError, Misconfigured, OSError, RuntimeError) as error:
            raise BrokerAway(
                f"The number of messages in {self.queue} could not be read from RabbitMQ: {type(error).__name__}."
            ) from error
        if not await self._unread.accept_count(processor.store, self.queue, counts, checked_at):
            return True
        if not counts.messages:
            self._checkpoint = checked_at
        elif not self._has_paused_messages:
            await processor.store.write(lambda tx: unprocessed.flag_held(tx, self.queue, checked_at))
            self._stored_checkpoint = None  # The next checkpoint ends the hold, so it must be stored without delay.
        self._has_paused_messages = counts.messages > 0
        return self._has_paused_messages

    async def _take_turn(self, turns: SenderBatches) -> int:
        """Process the backlog's next batch, but let the queue be emptied first.

        Another sender's file may be at the end of the queue, and parsing would slow down the reading.
        """
        started = time.monotonic()
        while self._is_storing_files():
            wait_seconds_max = _GIVE_WAY_SECONDS if self._intake.has_several_senders else _GIVE_WAY_ALONE_SECONDS
            if time.monotonic() - started >= wait_seconds_max:
                break
            await asyncio.sleep(_GIVE_WAY_STEP_SECONDS)
        return await turns.run_once()

    def _is_storing_files(self) -> bool:
        buffer = self._buffer
        has_unacknowledged = buffer is not None and buffer.released < buffer.taken
        return self.queue == FILES and not self._waits_for_room and has_unacknowledged

    async def _receive(self, batch: Sequence[Delivered]) -> None:
        while not self._halted.is_set() and await self._intake.is_full():
            self._waits_for_room = True
            self.deliveries.wait("The backlog is full.")
            await wait_for_any(self._halted, seconds=_LOOK_SECONDS)
        self._waits_for_room = False
        await self._intake.receive(to_deliveries(batch))

    async def _consume(self, connection: AbstractConnection, buffer: DeliveryBuffer) -> None:
        self._buffer = buffer
        try:
            await super()._consume(connection, buffer)
        finally:
            self._buffer = None

    async def _watch(self, connection: AbstractConnection) -> None:
        await run_together(super()._watch(connection), self._track_checkpoint(connection))

    async def _track_checkpoint(self, connection: AbstractConnection) -> None:
        """Advance the checkpoint each time the queue is found empty, once the deliveries before that time are acknowledged.

        The buffer counts the deliveries that have arrived (``taken``) and those that are acknowledged (``released``).
        """
        buffer = self._buffer
        assert buffer is not None
        channel = await connection.channel(publisher_confirms=False)  # It ends with the connection.
        while not self._stopping.is_set():
            checked_at = self._intake.processor.clock()
            counts = await self._count(channel)
            await asyncio.sleep(_LOOK_SECONDS)  # The last deliveries may still be on their way.
            if not counts.messages and not counts.may_be_unanswered:  # A real answer includes this subscription.
                delivered_count = buffer.taken
                while buffer.released < delivered_count:  # noqa: ASYNC110 - a signal would cost every batch something
                    await asyncio.sleep(_LOOK_SECONDS)
                self._checkpoint = checked_at
                self._intake.read_to = checked_at  # The intake checks senders' timestamps against this time.

    async def _count(self, channel: AbstractChannel) -> QueueCounts:
        return await count_queue(channel, self.queue, self._settings.watch_seconds)
