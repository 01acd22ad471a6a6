"""Receive the workers' events through a subscriber's own durable queue."""

import asyncio
import json
import logging
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import cast

import aiormq
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage, AbstractQueue
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError
from aiormq.exceptions import ChannelAccessRefused, ChannelPreconditionFailed
from pydantic import JsonValue

from messages.errors import BrokerAway, Misconfigured, NotAuthorised
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.topology import DELIVERY_LIMIT_TERMINAL, EVENTS

_logger = logging.getLogger("pmp.client")

_CONNECTION_ERRORS = (AMQPError, BrokerAway, ChannelInvalidStateError, OSError)
_RECONNECT_SECONDS = 1.0
_QUEUE_ARGUMENTS: Mapping[str, str | int] = {"x-queue-type": "quorum", "x-delivery-limit": DELIVERY_LIMIT_TERMINAL}
"""Without the limit, RabbitMQ 4 would delete an event on which the subscriber has failed 20 times."""


@dataclass(frozen=True, slots=True)
class Event:
    """A change that the workers have committed. docs/reference/events.md lists the types and their fields."""

    kind: str
    """The event's type, such as ``ticket.opened``."""
    message_id: str
    """The event's own ID. It is the same if the event arrives twice."""
    correlation_id: str | None
    """The ID of the message that caused the event, or None if a scheduled job did."""
    sender: str | None
    """The RabbitMQ user who sent that message. IDs are unique only among one user's messages."""
    fields: Mapping[str, JsonValue]


class Subscription:
    """A queue, the patterns that it gets, and those that it no longer gets. It is read over a connection of its own."""

    def __init__(
        self, amqp_url: str, queue_name: str, patterns: Sequence[str], *, app_id: str, removed: Sequence[str] = ()
    ) -> None:
        self._queue_name = queue_name
        self._patterns = patterns
        self._removed_patterns = removed
        self._channel = PublishingChannel(amqp_url, name=f"pmp events {app_id}", confirms=False, prepare=self._declare)
        self._has_connected = False
        self._is_closed = False
        self._deliveries = asyncio.Queue[AbstractIncomingMessage]()
        """The deliveries of the current connection. It is shut down when no more can come."""
        self._deliveries.shutdown()

    async def declare(self) -> None:
        """Create the queue unless it exists, and bind it."""
        await self._channel.open()
        await self._channel.close()

    async def read(self) -> AsyncGenerator[Event]:
        """Yield events until ``close`` is called. An event is acknowledged when the next one is requested."""
        try:
            while delivery := await self._receive():
                yield _read_event(delivery)
                with suppress(*_CONNECTION_ERRORS), cancellation_as_broker_away():  # RabbitMQ then delivers it again.
                    await delivery.ack()
        finally:
            await self.close()

    async def close(self) -> None:
        """Stop reading, and return an unacknowledged event to the queue."""
        self._is_closed = True
        self._deliveries.shutdown(immediate=True)
        await self._channel.close()

    async def _receive(self) -> AbstractIncomingMessage | None:
        """Return the next delivery, however long RabbitMQ is unavailable. Return None after ``close``."""
        is_outage_logged = False
        while not self._is_closed:
            with suppress(asyncio.QueueShutDown):
                return await self._deliveries.get()
            try:
                await self._reconnect()
            except (*_CONNECTION_ERRORS, Misconfigured) as error:
                if isinstance(error, Misconfigured) and not self._has_connected:
                    raise  # Later, a refused login may only mean that the broker is starting or stopping.
                if not is_outage_logged:
                    _logger.warning("The events in %s must wait for RabbitMQ: %r", self._queue_name, error)
                    is_outage_logged = True
                await asyncio.sleep(_RECONNECT_SECONDS)
        return None

    async def _reconnect(self) -> None:
        if self._is_closed:
            return
        await self._channel.close()
        channel = await self._channel.open()
        self._has_connected = True
        deliveries = asyncio.Queue[AbstractIncomingMessage]()

        async def receive(delivery: AbstractIncomingMessage) -> None:
            with suppress(asyncio.QueueShutDown):
                deliveries.put_nowait(delivery)

        def end(*_: object) -> None:
            deliveries.shutdown(immediate=True)

        with cancellation_as_broker_away():
            raw_channel = cast("aiormq.Channel", await channel.get_underlay_channel())
            channel.close_callbacks.add(end)
            raw_channel.on_consumer_cancel_callbacks.add(end)  # RabbitMQ cancels the consumer of a deleted queue.
            await channel.set_qos(prefetch_count=1)  # The other events stay available to the queue's other readers.
            queue = await channel.get_queue(self._queue_name, ensure=False)
            await queue.consume(receive)
        self._deliveries = deliveries

    async def _declare(self, channel: AbstractChannel) -> None:
        try:
            queue = await self._get_or_create_queue(channel)
            for pattern in self._patterns:
                await queue.bind(EVENTS, pattern)
            for pattern in self._removed_patterns:
                await queue.unbind(EVENTS, pattern)
        except ChannelAccessRefused as error:
            raise NotAuthorised(
                f"This RabbitMQ user may not receive these events, or may not use the queue {self._queue_name}. "
                "A queue's name must begin with the user's name and a dot (rule 61).",
                field="queue",
            ) from error

    async def _get_or_create_queue(self, channel: AbstractChannel) -> AbstractQueue:
        try:
            return await channel.declare_queue(self._queue_name, durable=True, arguments=dict(_QUEUE_ARGUMENTS))
        except ChannelPreconditionFailed:  # The subscriber has declared it with other arguments.
            await channel.reopen()
            return await channel.get_queue(self._queue_name)


def _read_event(delivery: AbstractIncomingMessage) -> Event:
    sender = delivery.headers.get("sender")
    return Event(
        kind=delivery.type or "",
        message_id=delivery.message_id or "",
        correlation_id=delivery.correlation_id,
        sender=sender if isinstance(sender, str) else None,
        fields=json.loads(delivery.body),
    )
