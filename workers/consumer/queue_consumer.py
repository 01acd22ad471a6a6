"""Consume one queue over one channel. The messages that arrive during a commit are the next batch. There is no timer.

Deliveries go into a buffer that limits messages and bytes. After its commit, a batch gets one acknowledgement on the channel that
delivered it. If that channel is closed, RabbitMQ delivers the messages again, and the inbox recognises them.
"""

from __future__ import annotations

import asyncio
import threading
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, cast

import structlog
from aio_pika.abc import AbstractConnection
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError
from aiormq.abc import AbstractChannel, DeliveredMessage
from tenacity.stop import stop_base, stop_never, stop_when_event_set

from messages.codec import unpacked_size
from messages.errors import BrokerAway, Misconfigured, StoreAway, StoreUnusable
from workers.broker.connection import as_broker_away, open_connection
from workers.broker.delivery_buffer import BodyBytesMax, Delivered, DeliveryBuffer
from workers.consumer.stalls import Progress
from workers.infrastructure.retry import retrying
from workers.infrastructure.service_loop import Failures, wait_for_any

log = structlog.get_logger("pmp.consumer")

Handle = Callable[[Sequence[Delivered]], Awaitable[None]]
_LOST = (AMQPError, ChannelInvalidStateError, ConnectionError, BrokerAway, TimeoutError)
_CONSUMER_TAG = "pmp"  # a channel has one consumer
_SILENT_CHECKS_MAX = 2  # one check alone may fall between two deliveries


@dataclass(frozen=True, slots=True)
class ConsumerSettings:
    """The limits of one consumer."""

    queue: str
    prefetch: int = 500
    """The most messages without an acknowledgement. With 100 to 500 the next batch is ready in time."""
    held_bytes: int = 2 * 1024 * 1024
    """When these messages are larger, further bodies wait on the disk. This is enough for two batches."""
    body_bytes_max: BodyBytesMax | None = None
    """Of a larger body, only the size, the digest and the beginning are kept."""
    batch_bytes: int = 1024 * 1024
    """A batch with so many unpacked bytes is full. So a large file has its own transaction."""
    watch_seconds: float = 30.0
    """How often to ask the broker whether it still knows this consumer."""
    reconnect_seconds: float = 1.0
    """The pause before a new connection."""
    arguments: Mapping[str, Any] = field(default_factory=dict)
    """What the broker must know of this consumer, such as its place in a stream."""
    refusals_max: int | None = None
    """A command gives up after so many failed connections in a row. A process never does."""

    @property
    def batch_max(self) -> int:
        """Return the most messages of one transaction. It is half the prefetch, so the next batch gathers during a commit."""
        return max(1, self.prefetch // 2)


class Consumer(ABC):
    """Takes the messages of one queue until ``stop``."""

    def __init__(self, queue: str) -> None:
        self._queue = queue
        self._stopping = asyncio.Event()
        self._halted = asyncio.Event()
        """Set while this consumer must take nothing: the process stops, or an operator has paused the queue."""
        self.consuming = asyncio.Event()
        """Set while the broker knows this consumer."""
        self.deliveries, self.turns = Progress(), Progress()
        """How the queue and its backlog move."""
        self.other_readers = 0
        """How many other consumers the queue had at the last look."""

    @property
    def queue(self) -> str:
        """Return the name of the queue."""
        return self._queue

    @abstractmethod
    async def run(self) -> None:
        """Work until stopped."""

    def stop(self) -> None:
        """Accept no more messages. ``run`` returns when the present ones are finished."""
        self._stopping.set()
        self._halted.set()

    @property
    def is_paused(self) -> bool:
        """Return whether an operator has paused the queue."""
        return self._halted.is_set() and not self._stopping.is_set()

    def pause(self, *, is_paused: bool) -> None:
        """Take nothing more, or go on. What was taken is finished. The other messages wait in the broker."""
        if is_paused:
            self._halted.set()
        elif not self._stopping.is_set():
            self._halted.clear()


async def until_consuming(consumers: Iterable[Consumer]) -> None:
    """Return when each consumer has begun, unless it is paused."""
    for consumer in consumers:
        if not consumer.is_paused:
            await consumer.consuming.wait()


class QueueConsumer(Consumer):
    """Consumes one queue of the broker. It waits while the broker or the store is away."""

    def __init__(self, amqp_url: str, settings: ConsumerSettings, handle: Handle, failures: Failures) -> None:
        super().__init__(settings.queue)
        self._url = amqp_url
        self._settings = settings
        self._handle = handle
        self._failures, self._part = failures, f"consumer {settings.queue} on {failures.machine}"
        self._idle = asyncio.Event()
        """Set while no message waits to be handled."""
        self._unstored: Sequence[Delivered] = ()
        """The batch that waits for the store. It outlasts its channel."""

    async def run(self) -> None:
        """Consume until stopped. After any error, begin again with a new connection.

        After a bug the pauses grow, and `pmp status` shows the failure until a batch succeeds.

        Raises:
            StoreUnusable: the database is damaged. Nothing is acknowledged.
            BrokerAway: the broker has refused ``refusals_max`` times in a row.
        """
        refusals = 0
        while not self._stopping.is_set():
            pause = self._settings.reconnect_seconds
            if self.is_paused:
                await wait_for_any(self._stopping, seconds=pause)
                continue
            try:
                if not await self._wait_for_store():
                    continue
                buffer = DeliveryBuffer(self._settings.held_bytes, self._settings.body_bytes_max)
                connection = await open_connection(self._url, name=f"pmp {self._settings.queue}", intake=buffer)
                with as_broker_away():
                    try:
                        await self._consume(connection, buffer)
                    finally:
                        buffer.close()
                        with suppress(*_LOST):
                            await asyncio.wait_for(connection.close(), 5)
            except _LOST as error:
                log.warning("connection_lost", queue=self._settings.queue, error=type(error).__name__)
                if not self.deliveries.cause:  # RabbitMQ has the batch again
                    self.deliveries.advance()
                refusals = 0 if self.consuming.is_set() else refusals + 1
                if refusals == self._settings.refusals_max:
                    text = f"{self._settings.queue} cannot be read, {refusals} times in a row: {error}"
                    raise BrokerAway(text) from error
            except StoreUnusable:
                raise
            except Misconfigured as error:  # the login worked before, so the broker may be restarting
                log.error("broker_refuses_us", queue=self._settings.queue, reason=str(error))
            except Exception as error:  # noqa: BLE001 - a bug: nothing is acknowledged, so RabbitMQ delivers again
                self.deliveries.fail(error)
                pause = await self._failures.record(self._part, error)
            finally:
                self.other_readers = 0
                self.consuming.clear()
            await wait_for_any(self._stopping, seconds=pause)

    async def _consume(self, connection: AbstractConnection, buffer: DeliveryBuffer) -> None:
        channel = await connection.channel(publisher_confirms=False)
        await channel.set_qos(prefetch_count=self._settings.prefetch)
        await channel.get_queue(self._settings.queue, ensure=True)
        lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        def note_loss(*_: object) -> None:
            if not lost.done():
                lost.set_result(None)

        connection.close_callbacks.add(note_loss)
        channel.close_callbacks.add(note_loss)
        raw_channel = await channel.get_underlay_channel()
        await raw_channel.basic_consume(
            self._settings.queue, _refuse_delivery, consumer_tag=_CONSUMER_TAG, arguments=dict(self._settings.arguments)
        )
        self.consuming.set()
        work = asyncio.create_task(self._work(buffer, raw_channel))
        watch = asyncio.create_task(self._watch(connection))
        stop = asyncio.create_task(self._halted.wait())
        ends: list[asyncio.Future[Any]] = [work, watch, stop, lost]
        try:
            await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
            if self._halted.is_set() and not lost.done() and not work.done():
                with suppress(*_LOST):
                    await asyncio.wait_for(raw_channel.basic_cancel(_CONSUMER_TAG), 5)
                await self._finish_batches(buffer, work, lost)
        finally:
            for task in (work, watch, stop):
                task.cancel()
            ended = await asyncio.gather(work, watch, stop, return_exceptions=True)
        for error in ended:
            if isinstance(error, Exception):
                raise error
        if not self._halted.is_set():
            raise BrokerAway("The channel was closed.")

    async def _finish_batches(
        self, buffer: asyncio.Queue[Delivered], work: asyncio.Task[None], lost: asyncio.Future[None]
    ) -> None:
        """Wait until all messages in the buffer are acknowledged, or the connection is lost."""
        joined = asyncio.ensure_future(buffer.join())
        try:
            await asyncio.wait([joined, work, lost], return_when=asyncio.FIRST_COMPLETED)
        finally:
            joined.cancel()

    async def _work(self, buffer: DeliveryBuffer, raw_channel: AbstractChannel) -> None:
        while True:
            self._idle.set()
            batch = [await buffer.get()]
            self._idle.clear()
            self.deliveries.is_waiting = True
            _gather(batch, buffer, self._settings)
            await self._until_stored(batch)
            try:
                await raw_channel.basic_ack(batch[-1].tag, multiple=True)
            except _LOST as error:
                log.warning("acknowledgement_dropped", messages=len(batch), error=type(error).__name__)
                raise BrokerAway("The channel closed before the acknowledgement.") from error
            buffer.release(batch)
            del batch  # or its bodies would stay in memory until the next delivery
            with suppress(StoreAway):  # the next batch notices it, too
                await self._failures.clear(self._part)

    async def _until_stored(self, batch: Sequence[Delivered], stop: stop_base = stop_never) -> None:
        """Process the batch. While the store is away, wait and accept no more messages."""

        async def attempt() -> None:
            try:
                await self._handle(batch)
            except StoreAway as error:
                self._unstored = batch
                self.deliveries.fail(error)
                log.warning("store_away", queue=self._settings.queue, waiting=len(batch), reason=str(error))
                raise
            except Exception:
                self._unstored = ()
                raise
            self._unstored = ()
            self.deliveries.advance()

        if not self._unstored:  # setting up the retries takes time, and few batches need them
            with suppress(StoreAway):
                await attempt()
                return
        await retrying(StoreAway, stop=stop)(attempt)

    async def _wait_for_store(self) -> bool:
        """Store the batch that an outage has left over. Return False if the consumer is halted first.

        RabbitMQ takes messages back after its consumer timeout, and gives them up after ten deliveries. So nothing is consumed
        until the store works. Only the batch itself proves that: a full or locked database still answers a question.
        """
        if self._unstored:
            with suppress(StoreAway):
                await self._until_stored(self._unstored, stop_when_event_set(cast("threading.Event", self._halted)))
        return not self._unstored

    async def _watch(self, connection: AbstractConnection) -> None:
        """Notice when the broker delivers nothing, although the connection works.

        Raises:
            BrokerAway: it has messages for this consumer, or does not know it.
        """
        silent_checks = 0
        while True:
            await wait_for_any(self._stopping, seconds=self._settings.watch_seconds)
            if self._stopping.is_set():
                return
            async with asyncio.timeout(self._settings.watch_seconds):
                async with connection.channel(publisher_confirms=False) as channel:
                    queue = await channel.declare_queue(self._settings.queue, passive=True)
                    state = queue.declaration_result
            self.other_readers = max((state.consumer_count or 0) - 1, 0)
            if self._idle.is_set() and state.message_count:
                self.deliveries.wait("RabbitMQ does not deliver them.")
            elif self._idle.is_set():  # no batch comes that could end the failure
                self.deliveries.advance()
                with suppress(StoreAway):
                    await self._failures.clear(self._part)
            silent_checks = silent_checks + 1 if state.message_count and self._idle.is_set() else 0
            if not state.consumer_count or silent_checks >= _SILENT_CHECKS_MAX:
                log.error("consumer_gets_nothing", queue=self._settings.queue)
                raise BrokerAway("The broker does not deliver to this consumer.")


def _gather(batch: list[Delivered], buffer: asyncio.Queue[Delivered], limits: ConsumerSettings) -> None:
    """Add the messages that have arrived, up to the limits."""
    size = _unpacked_size(batch[0])
    while len(batch) < limits.batch_max and size < limits.batch_bytes and not buffer.empty():
        batch.append(buffer.get_nowait())
        size += _unpacked_size(batch[-1])


def _unpacked_size(one: Delivered) -> int:
    return unpacked_size(one.body, "" if one.whole else one.properties.get("content_encoding", ""))


async def _refuse_delivery(message: DeliveredMessage) -> None:
    """Raise an error. aiormq must not get a delivery, because the buffer gets them first."""
    raise AssertionError(f"Delivery {message.delivery_tag} did not go into the buffer.")
