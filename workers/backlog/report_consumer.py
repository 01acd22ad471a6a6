"""Consume a queue of pharmacies' reports: empty it into the backlog, and process the backlog beside that."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import partial

from aio_pika.abc import AbstractChannel, AbstractConnection
from aio_pika.exceptions import AMQPError

from messages.errors import BrokerAway, Misconfigured
from store.operations import unprocessed
from workers.backlog.backlog_worker import take_turns
from workers.backlog.intake import Reception
from workers.backlog.sender_batches import Turns
from workers.broker.channel import PublishingChannel
from workers.broker.connection import as_broker_away
from workers.broker.delivery_buffer import Delivered, DeliveryBuffer
from workers.consumer.quarantine import Delivery
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.read_ahead import ReadAhead
from workers.infrastructure.service_loop import Failures, WakeSignal, run_together, run_until_stopped, wait_for_any

_LOOK_SECONDS = 1.0
_GIVE_WAY_SECONDS, _GIVE_WAY_STEP_SECONDS = 1.0, 0.01
"""How long a turn waits at most for the queue of files to be emptied, and how often it looks."""
_GIVE_WAY_ALONE_SECONDS = 5.0
"""The same while the backlog has one sender, who then delays only itself."""
_HELP_AFTER_SECONDS = 60.0
"""A reader that leaves the queue filled for so long may hang. Then other workers join it, at the cost of the order."""
_MARK_EVERY = timedelta(minutes=1)


class _AnotherReads(Exception):
    """Ends this worker's reading, because one reader is enough."""


class ReportConsumer(QueueConsumer):
    """A consumer whose senders take turns. Pausing or stopping it also halts the backlog, after the turns at hand.

    With ``reads_alone``, it stands by while another worker reads the queue: RabbitMQ deals messages out to all consumers, which
    would lose their order. Every worker processes the backlog: here, or without ``turns`` in a ``BacklogWorker``.
    """

    def __init__(
        self,
        amqp_url: str,
        settings: ConsumerSettings,
        reception: Reception,
        turns: Turns | None,
        failures: Failures,
        *,
        reads_alone: bool,
    ) -> None:
        super().__init__(amqp_url, settings, self._receive, failures)
        self._reception, self._turns, self._reads_alone = reception, turns, reads_alone
        self._has_work = WakeSignal()
        if turns is not None:
            reception.wake = turns.wake = self._has_work.send
            turns.halted = self._halted
            self.turns = turns.progress
        self._buffer: DeliveryBuffer | None = None
        self._ahead = ReadAhead(self._next_batch)
        self._waits_for_room = False
        self._read_to: datetime | None = None
        """Everything that reached the queue before this moment is processed or stored."""
        self._marked_at: datetime | None = None
        self._is_held = False
        self._paused_line = PublishingChannel(amqp_url, name=f"pmp paused {settings.queue}", confirms=False)

    async def run(self) -> None:
        """Consume and process until stopped.

        Raises:
            StoreUnusable: the database is damaged.
        """
        parts = [
            super().run(),
            run_until_stopped(f"mark of {self.queue}", self._mark, stopping=self._stopping, failures=self._failures),
        ]
        if (turns := self._turns) is not None:
            parts.append(
                take_turns(turns, partial(self._take_turn, turns), self._has_work, self._stopping, self._failures)
            )
        try:
            await run_together(*parts)
        finally:
            await self._paused_line.close()

    async def _mark(self) -> int:
        """Store up to when the queue has been read: once a minute, and at once on a new day. Return 0 for the service loop."""
        if await self._holds_messages():
            return 0
        read_to, marked_at, processor = self._read_to, self._marked_at, self._reception.processor
        day_of = processor.programme.policy.local_date
        if read_to is not None and (
            marked_at is None or abs(read_to - marked_at) >= _MARK_EVERY or day_of(read_to) != day_of(marked_at)
        ):
            await processor.store.write(lambda tx: unprocessed.mark(tx, self.queue, read_to))
            self._marked_at = read_to
        return 0

    async def _holds_messages(self) -> bool:
        """Look into a paused queue. If messages wait, store that for the histories. If not, it counts as read."""
        processor, was_held = self._reception.processor, self._is_held
        if not self.is_paused:
            self._is_held = False
            await self._paused_line.close()
            return False
        looked_at = processor.clock()
        try:
            with as_broker_away():
                messages, _ = await self._look(await self._paused_line.open())
        except (AMQPError, Misconfigured, OSError, RuntimeError) as error:
            raise BrokerAway(f"RabbitMQ does not tell what waits in {self.queue}: {type(error).__name__}.") from error
        if not messages:
            self._read_to = looked_at
        elif not was_held:
            await processor.store.write(lambda tx: unprocessed.hold(tx, self.queue, looked_at))
            self._marked_at = None  # So the next mark, which ends the hold, comes at once.
        self._is_held = messages > 0
        return self._is_held

    async def _take_turn(self, turns: Turns) -> int:
        """Let the queue be emptied first: another sender's file may be at its end, and parsing would slow down the reading."""
        began = time.monotonic()
        while self._is_storing_files():
            most = _GIVE_WAY_SECONDS if self._reception.has_several_senders else _GIVE_WAY_ALONE_SECONDS
            if time.monotonic() - began >= most:
                break
            await asyncio.sleep(_GIVE_WAY_STEP_SECONDS)
        return await turns.run_once()

    def _is_storing_files(self) -> bool:
        buffer = self._buffer
        return self._reads_alone and not self._waits_for_room and buffer is not None and buffer.released < buffer.taken

    async def _receive(self, batch: Sequence[Delivered]) -> None:
        while not self._halted.is_set() and await self._reception.is_full():
            self._waits_for_room = True
            self.deliveries.wait("The backlog is full.")
            await wait_for_any(self._halted, seconds=_LOOK_SECONDS)
        self._waits_for_room = False
        with self._ahead.batch(batch) as envelopes:
            await self._reception.receive(list(map(Delivery, envelopes, (one.redelivered for one in batch))))

    def _next_batch(self) -> Sequence[Delivered]:
        return () if self._buffer is None else self._buffer.peek(self._settings.batch_max)

    async def _consume(self, connection: AbstractConnection, buffer: DeliveryBuffer) -> None:
        self._buffer = buffer
        if self._reads_alone:
            async with connection.channel(publisher_confirms=False) as channel:
                await self._stand_by(channel)
        try:
            if not self._halted.is_set():
                await super()._consume(connection, buffer)
        except _AnotherReads:
            return
        finally:
            self._buffer = None

    async def _stand_by(self, channel: AbstractChannel) -> None:
        """Return when nobody reads the queue, when its reader needs help, or when this consumer is halted."""
        empty_at = time.monotonic()
        while not self._halted.is_set():
            messages, consumers = await self._look(channel)
            empty_at = empty_at if messages else time.monotonic()
            if not consumers or time.monotonic() - empty_at > _HELP_AFTER_SECONDS:
                self.other_readers = 0
                return
            self.other_readers = consumers
            self.deliveries.advance()
            self.consuming.set()
            await wait_for_any(self._halted, seconds=_uneven(_LOOK_SECONDS))

    async def _watch(self, connection: AbstractConnection) -> None:
        await run_together(super()._watch(connection), self._follow(connection))

    async def _follow(self, connection: AbstractConnection) -> None:
        """Note each moment at which the queue was empty, as soon as the deliveries before it are acknowledged.

        Raises:
            _AnotherReads: the queue has two readers and nothing for them to do.
        """
        buffer = self._buffer
        assert buffer is not None
        channel = await connection.channel(publisher_confirms=False)  # It ends with the connection.
        while not self._stopping.is_set():
            looked_at = self._reception.processor.clock()
            messages, consumers = await self._look(channel)
            # In Python 3.11, a reply that arrives with a cancellation swallows it.
            if (task := asyncio.current_task()) is not None and task.cancelling():
                raise asyncio.CancelledError
            if not messages and consumers > 1 and self._reads_alone and buffer.taken == buffer.released:
                raise _AnotherReads
            await asyncio.sleep(_uneven(_LOOK_SECONDS))  # The last deliveries may still be on their way.
            if not messages:
                taken = buffer.taken
                while buffer.released < taken:  # noqa: ASYNC110 - a signal would cost every batch something
                    await asyncio.sleep(_LOOK_SECONDS)
                self._read_to = self._reception.read_to = looked_at

    async def _look(self, channel: AbstractChannel) -> tuple[int, int]:
        """Return how many messages no consumer holds, and the number of consumers."""
        queue = await channel.declare_queue(self.queue, passive=True, timeout=self._settings.watch_seconds)
        return queue.declaration_result.message_count or 0, queue.declaration_result.consumer_count or 0


def _uneven(seconds: float) -> float:
    """Return about so many seconds. Two workers that looked in step would join and leave together."""
    return seconds * random.uniform(0.5, 1.5)  # noqa: S311 - no secret
