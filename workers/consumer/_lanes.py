"""Process the deliveries of one queue in batches, and acknowledge each batch after its commit.

The messages that arrive during a commit form the next batch, so there is no timer. A *lane* processes one batch at a time, and
most queues have only their main lane. In a queue without an order, *slow* messages are set aside for lanes of their own. For
example, while a large list is computed in a slow lane, the main lane answers the requests behind it.

While the store is unavailable, a lane retries its batch and takes no other. It keeps that batch even if the channel closes.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import cast

import structlog
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError
from aiormq.abc import AbstractChannel
from tenacity.stop import stop_base, stop_never, stop_when_event_set

from messages.codec import unpacked_size
from messages.errors import BrokerAway, StoreAway
from workers.broker.delivery_buffer import Delivered, DeliveryBuffer
from workers.consumer._base import ConsumerSettings
from workers.consumer.stalls import Progress
from workers.infrastructure.retry import retrying

log = structlog.get_logger("pmp.consumer")

type Handle = Callable[[Sequence[Delivered]], Awaitable[None]]
"""Processes a batch, and returns when all of it is committed."""

CONNECTION_ERRORS = (AMQPError, ChannelInvalidStateError, ConnectionError, BrokerAway, TimeoutError)
_SLOW_LANES = 2
"""How many slow messages of a queue run at once. Each holds one of the worker's eight database connections."""


@dataclass(slots=True)
class _Lane:
    """Processes one batch at a time."""

    current_batch: Sequence[Delivered] = ()
    uncommitted_batch: Sequence[Delivered] = ()
    """The batch that a store outage interrupted. It is kept even if its channel closes."""


class Lanes:
    """The lanes of one consumer. They outlive its subscriptions. ``on_success`` is called after each acknowledged batch."""

    def __init__(
        self, settings: ConsumerSettings, handle: Handle, progress: Progress, on_success: Callable[[], Awaitable[None]]
    ) -> None:
        self._settings = settings
        self._handle = handle
        self._progress = progress
        self._on_success = on_success
        self._main_lane = _Lane()
        self._slow_lanes = [_Lane() for _ in range(_SLOW_LANES)] if settings.is_slow else []
        self._lanes = [self._main_lane, *self._slow_lanes]
        self._slow_deliveries = asyncio.Queue[Delivered]()
        """The messages of the current subscription that wait for a slow lane."""
        self.is_idle = False
        """Whether no message waits to be handled."""

    def start(self, buffer: DeliveryBuffer, raw_channel: AbstractChannel) -> list[asyncio.Task[None]]:
        """Start a task for each lane, for a new subscription. The tasks end only by an error or by cancellation."""
        self._slow_deliveries = asyncio.Queue()
        tasks = [asyncio.create_task(self._work(buffer, raw_channel))]
        tasks += [asyncio.create_task(self._work_slowly(lane, buffer, raw_channel)) for lane in self._slow_lanes]
        return tasks

    def keep_current_batches(self) -> None:
        """Treat the running batches as interrupted by an outage, although their writes have not failed yet."""
        for lane in self._lanes:
            lane.uncommitted_batch = lane.current_batch

    async def commit_interrupted_batches(self, halted: asyncio.Event) -> bool:
        """Wait for the store, and commit the batches that an outage interrupted. Return False if ``halted`` is set first."""
        when_halted = stop_when_event_set(cast("threading.Event", halted))
        try:
            for lane in self._lanes:
                if lane.uncommitted_batch:
                    await self._process_with_retries(lane, lane.uncommitted_batch, when_halted)
        except StoreAway:
            return False
        return True

    async def _work(self, buffer: DeliveryBuffer, raw_channel: AbstractChannel) -> None:
        """Take a batch from the buffer, process it, acknowledge it, and repeat."""
        self.is_idle = True
        while True:
            batch = [await buffer.get()]
            self.is_idle = False
            _gather(batch, buffer, self._settings)
            if batch := self._set_slow_aside(batch):
                await self._settle(self._main_lane, batch, buffer, raw_channel)
            del batch  # Otherwise its bodies would stay in memory until the next delivery.

    def _set_slow_aside(self, batch: list[Delivered]) -> list[Delivered]:
        """Pass the slow messages to the slow lanes, and return the others."""
        is_slow = self._settings.is_slow
        if is_slow is None:
            return batch
        quick_deliveries = []
        for delivery in batch:
            if is_slow(delivery):
                self._slow_deliveries.put_nowait(delivery)
            else:
                quick_deliveries.append(delivery)
        return quick_deliveries

    async def _work_slowly(self, lane: _Lane, buffer: DeliveryBuffer, raw_channel: AbstractChannel) -> None:
        """Take a slow message, process it, acknowledge it, and repeat."""
        while True:
            await self._settle(lane, [await self._slow_deliveries.get()], buffer, raw_channel)

    async def _settle(
        self, lane: _Lane, batch: Sequence[Delivered], buffer: DeliveryBuffer, raw_channel: AbstractChannel
    ) -> None:
        """Process a batch, and acknowledge it once it is committed."""
        self._progress.is_waiting = True
        lane.current_batch = batch
        try:
            await self._process_with_retries(lane, batch)
        finally:
            lane.current_batch = ()
        await self._acknowledge(batch, raw_channel)
        buffer.release(batch)
        await self._on_success()
        if buffer.released == buffer.taken:
            self.is_idle = True

    async def _acknowledge(self, batch: Sequence[Delivered], raw_channel: AbstractChannel) -> None:
        try:
            if self._slow_lanes:  # An earlier message may not be committed yet, so ``multiple`` must not include it.
                for delivery in batch:
                    await raw_channel.basic_ack(delivery.tag, multiple=False)
            else:
                await raw_channel.basic_ack(batch[-1].tag, multiple=True)
        except CONNECTION_ERRORS as error:
            log.warning("acknowledgement_dropped", messages=len(batch), error=type(error).__name__)
            raise BrokerAway("The channel closed before the acknowledgment was sent.") from error

    async def _process_with_retries(
        self, lane: _Lane, batch: Sequence[Delivered], stop: stop_base = stop_never
    ) -> None:
        """Process the batch. While the store is unavailable, retry it, and take no other messages in this lane."""

        async def attempt() -> None:
            try:
                await self._handle(batch)
            except StoreAway as error:
                lane.uncommitted_batch = batch
                self._progress.fail(error)
                log.warning("store_away", queue=self._settings.queue, waiting=len(batch), reason=str(error))
                raise
            except Exception:
                lane.uncommitted_batch = ()
                raise
            lane.uncommitted_batch = ()
            self._progress.advance()

        if not lane.uncommitted_batch:  # Setting up the retries takes time, and few batches need them.
            with suppress(StoreAway):
                await attempt()
                return
        await retrying(StoreAway, stop=stop)(attempt)


def _gather(batch: list[Delivered], buffer: asyncio.Queue[Delivered], limits: ConsumerSettings) -> None:
    """Add messages that have already arrived to the batch, up to the limits."""
    size = _measure_uncompressed(batch[0])
    while len(batch) < limits.batch_max and size < limits.batch_bytes and not buffer.empty():
        batch.append(buffer.get_nowait())
        size += _measure_uncompressed(batch[-1])


def _measure_uncompressed(delivery: Delivered) -> int:
    is_truncated = delivery.whole is not None  # Only the beginning of an oversized body is kept.
    return unpacked_size(delivery.body, "" if is_truncated else delivery.properties.get("content_encoding", ""))
