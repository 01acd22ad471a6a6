"""Another system of the state. It listens to the events with its own queue."""

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import aio_pika
from aio_pika.abc import AbstractIncomingMessage

from workers.broker.topology import EVENTS

_PATIENCE_SECONDS = 20


@dataclass(frozen=True, slots=True)
class Listener:
    """The events that arrived and were not read yet."""

    came: asyncio.Queue[AbstractIncomingMessage]

    async def hears(self) -> Mapping[str, Any]:
        """Return the next event. The test fails if none arrives."""
        async with asyncio.timeout(_PATIENCE_SECONDS):
            event = await self.came.get()
        shown = json.loads(event.body)
        assert isinstance(shown, dict)
        return shown


@asynccontextmanager
async def listening(amqp_url: str, event: str) -> AsyncIterator[Listener]:
    """Collect all events of this name until the block ends."""
    connection = await aio_pika.connect(amqp_url)
    async with connection:
        channel = await connection.channel()
        queue = await channel.declare_queue(exclusive=True)
        await queue.bind(EVENTS, event)
        came: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
        await queue.consume(came.put, no_ack=True)
        yield Listener(came)
