"""Put marks into the journal, and read short stretches of it from a known offset."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final, cast

from aio_pika import DeliveryMode, Message
from aio_pika.abc import AbstractConnection, AbstractIncomingMessage
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, PublishError

from messages.errors import BrokerAway
from store.recovery.coverage import Mark
from workers.broker.connection import as_broker_away
from workers.broker.topology import JOURNAL
from workers.recovery.change_records import Note
from workers.recovery.journal import END
from workers.recovery.journal_publisher import NOTE

ANSWER_SECONDS: Final = 10.0
_LOST = (AMQPError, ChannelInvalidStateError, OSError, RuntimeError)


class NoJournal(Exception):
    """The virtual host has no journal."""


@dataclass(frozen=True, slots=True)
class JournalMarks:
    """Works on one connection. Each method raises ``NoJournal``, or ``BrokerAway`` if RabbitMQ refuses or does not answer."""

    connection: AbstractConnection

    async def publish(self) -> str:
        """Append a mark, and return its id when RabbitMQ has confirmed it."""
        mark_id = secrets.token_hex(12)
        mark = Message(b"", type=END, message_id=mark_id, delivery_mode=DeliveryMode.PERSISTENT)
        async with _as_our_errors(), asyncio.timeout(ANSWER_SECONDS):
            channel = await self.connection.channel(on_return_raises=True)
            await channel.default_exchange.publish(mark, JOURNAL)
            await channel.close()  # after an error this could hang, so the caller closes the connection
        return mark_id

    async def place(self, publish_notes: Callable[[], Awaitable[int]]) -> Mark:
        """Return a new mark. ``publish_notes`` returns the number of the newest note when the journal has confirmed it."""
        async with self._reading("next") as take:
            note_no = await publish_notes()  # after the reading has begun, so all later notes follow the offset
            mark_id = await self.publish()
            return Mark(mark_id, _offset(await take()), note_no)

    async def lost_note(self, mark: Mark, note_no: int, keys: Mapping[str, bytes]) -> int:
        """Look for the mark, and for the notes after it up to this number. Return the newest one that is lost, or 0.

        Without the mark, the journal was cut before it or declared again. Then any note may be lost.
        """
        has_mark, missing = False, set(range(mark.note_no + 1, note_no + 1))
        async with self._reading(mark.offset) as take:
            end_id = await self.publish()
            while missing or not has_mark:
                message = await take()
                if message.routing_key != JOURNAL:
                    continue
                if message.message_id == end_id:
                    return max(missing) if has_mark else max(note_no, mark.note_no)
                has_mark |= message.message_id == mark.message_id
                if message.type == NOTE and missing:
                    if note := Note.opened(message.body, keys):
                        missing.discard(note.no)
                    else:  # another machine has a newer key, which is no loss
                        missing.remove(min(missing))
        return 0

    async def has_dropped(self, offset: int) -> bool:
        """Tell whether the journal now begins after this offset."""
        async with self._reading(offset) as take:
            await self.publish()  # so that a message comes, whatever the offset is
            return _offset(await take()) > offset

    @asynccontextmanager
    async def _reading(self, offset: int | str) -> AsyncIterator[Callable[[], Awaitable[AbstractIncomingMessage]]]:
        """Provide a function that returns the next message. Only one is in memory, because it may be a large file."""
        arrived: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
        taken: list[AbstractIncomingMessage] = []

        async def take() -> AbstractIncomingMessage:
            async with asyncio.timeout(ANSWER_SECONDS):
                if taken:
                    await taken.pop().ack()
                taken.append(await arrived.get())
            return taken[0]

        async with _as_our_errors():
            async with asyncio.timeout(ANSWER_SECONDS):
                channel = await self.connection.channel(publisher_confirms=False)
                await channel.set_qos(prefetch_count=1)
                queue = await channel.get_queue(JOURNAL, ensure=False)
                await queue.consume(arrived.put, arguments={"x-stream-offset": offset})
            try:
                yield take
            finally:
                await asyncio.wait_for(channel.close(), ANSWER_SECONDS)


def _offset(message: AbstractIncomingMessage) -> int:
    return cast("int", message.headers["x-stream-offset"])


@asynccontextmanager
async def _as_our_errors() -> AsyncIterator[None]:
    try:
        with as_broker_away():
            yield
    except PublishError as error:
        raise NoJournal from error
    except _LOST as error:
        raise BrokerAway(f"The journal does not answer: {type(error).__name__}. {error}".rstrip()) from error
