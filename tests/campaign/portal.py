"""A portal with its own AMQP client: it publishes until RabbitMQ confirms, and keeps every answer and event."""

import asyncio
import json
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

import aio_pika
from aio_pika.abc import AbstractChannel, AbstractConnection, AbstractIncomingMessage
from aio_pika.exceptions import AMQPError

from tests.campaign.plan import ASAP, FILE, JSON, Sending

_LOST = (AMQPError, OSError, TimeoutError, RuntimeError, asyncio.CancelledError)


@dataclass(slots=True)
class Portal:
    """Publishes through one connection and listens on another."""

    publish_url: str
    listen_url: str
    user: str
    confirmed: set[str] = field(default_factory=set)
    received: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """For each effect in words, the ids of the answers or events that report it."""
    hears_events: bool = True
    _connections: list[AbstractConnection] = field(default_factory=list)
    _channel: AbstractChannel | None = None
    _opening: asyncio.Lock = field(default_factory=asyncio.Lock)

    @property
    def answers(self) -> str:
        """Return the name of the queue for answers. It must begin with the user's name."""
        return f"{self.user}.campaign"

    async def publish(self, one: Sending) -> None:
        """Publish the message with the same id until RabbitMQ confirms it."""
        message = aio_pika.Message(
            one.body, message_id=one.message_id, type=one.kind, content_type=ASAP if one.kind == FILE else JSON,
            content_encoding=one.encoding, user_id=self.user, reply_to=self.answers,
            delivery_mode=aio_pika.DeliveryMode.PERSISTENT, timestamp=datetime.now(UTC) if one.sequence else None,
        )  # fmt: skip

        async def attempt() -> None:
            exchange = await (await self._open()).get_exchange("pmp.inbound", ensure=False)
            await exchange.publish(message, one.kind, timeout=5)

        await _until_done(attempt)
        self.confirmed.add(one.message_id)

    async def _open(self) -> AbstractChannel:
        async with self._opening:
            if self._channel is None or self._channel.is_closed:
                self._channel = await self._open_channel(self.publish_url)
            return self._channel

    async def _open_channel(self, url: str) -> AbstractChannel:
        connection = await aio_pika.connect(url, timeout=5)
        self._connections.append(connection)
        try:
            return await connection.channel()
        except Exception as error:  # aiormq raises a bare Exception if the connection is lost meanwhile
            raise ConnectionError from error

    async def close(self) -> None:
        """Close all connections."""
        for connection in self._connections:
            with suppress(*_LOST):
                await asyncio.wait_for(connection.close(), 5)

    async def listen(self) -> None:
        """Receive answers and events until cancelled. Each is acknowledged, so a broken connection loses none."""

        async def attempt() -> None:
            channel = await self._open_channel(self.listen_url)
            await channel.set_qos(100)
            queue = await channel.declare_queue(self.answers, durable=True)
            if self.hears_events:
                await queue.bind("pmp.events", "#")
            lost = asyncio.Event()
            channel.close_callbacks.add(lambda *_: lost.set())
            await queue.consume(self._keep)
            await lost.wait()
            raise ConnectionError

        await _until_done(attempt)

    async def _keep(self, message: AbstractIncomingMessage) -> None:
        if message.app_id == "pmp":  # others are test messages of `pmp doctor`
            self._note(message)
        await message.ack()

    def _note(self, message: AbstractIncomingMessage) -> None:
        content: dict[str, Any] = json.loads(message.body)
        if message.type != "pmp.answer":
            self.received[f"event {message.type} {content.get('ticket_id')}"].add(str(message.message_id))
        elif content["status"] != "waiting":
            status = "accepted" if content["status"] == "partly_accepted" else content["status"]
            self.received[f"answer {status} for {content['message_id']}"].add("")  # a duplicate is answered again


async def _until_done(attempt: Callable[[], Awaitable[None]]) -> None:
    """Repeat the attempt until it succeeds. aiormq cancels its callers when it loses a connection."""
    while True:
        try:
            return await attempt()
        except _LOST:
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(0.1)
