"""Publish change records to the journal."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, Self

import aio_pika
from aio_pika.abc import AbstractChannel
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, ChannelNotFoundEntity, PublishError
from pamqp.commands import Basic

from messages.errors import BrokerAway, Misconfigured
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.routing import is_queue_missing
from workers.broker.topology import JOURNAL

CHANGE_RECORD_TYPE: Final = "journal.note"
"""The type of a change record. Its routing key is the journal's name, which no sender's message can have."""
END_MARKER_TYPE: Final = "journal.end"
"""The type of an end marker. A stream never ends, so a reader publishes a marker and stops when it arrives."""
NUMBER_HEADER: Final = "record_number"
"""With this header, a reader knows a change record's number even if it lacks the key. Releases before 0.15.0 do not set it."""
JOURNAL_PROBE: Final = b""
"""Sent in place of a change record, this publishes nothing, and only asks whether the journal exists."""
_CONFIRM_SECONDS = 10.0


class NumberedBox(bytes):
    """An encrypted change record that shows its number, for ``NUMBER_HEADER``."""

    number: int

    def __new__(cls, box: bytes, number: int) -> Self:
        """Copy the encrypted record."""
        numbered = super().__new__(cls, box)
        numbered.number = number
        return numbered


async def _is_declared(channel: AbstractChannel) -> bool:
    """Return whether the virtual host has a journal, even an unavailable one. This may close the channel."""
    try:
        await channel.declare_queue(JOURNAL, passive=True, timeout=_CONFIRM_SECONDS)
    except ChannelNotFoundEntity as error:
        return not is_queue_missing(error)
    return True


async def confirm_no_journal(channel: AbstractChannel) -> None:
    """Make sure that RabbitMQ has returned a message because there is no journal. This may close the channel.

    A broker that has just started accepts connections before its streams are ready, and returns their messages too.

    Raises:
        BrokerAway: the journal exists.
    """
    if await _is_declared(channel):
        raise BrokerAway("RabbitMQ has the journal, but it is not ready yet.")


class JournalPublisher:
    """Publishes change records over its own connection.

    It uses the default exchange, as replies do, so it needs no additional permission.
    """

    def __init__(self, amqp_url: str) -> None:
        self._channel = PublishingChannel(amqp_url, name="pmp journal")

    async def send(self, box: bytes) -> bool:
        """Publish an encrypted change record. Return True once RabbitMQ has confirmed it, or False if there is no journal.

        Raises:
            BrokerAway: it is unknown whether the journal has the change record.
        """
        if box == JOURNAL_PROBE:
            return await self.has_journal()
        return await self._call_broker(partial(_publish_record, record=box))

    async def has_journal(self) -> bool:
        """Return whether the journal exists. This publishes nothing, so an alarm of the broker does not delay it.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        return await self._call_broker(_is_declared)

    async def _call_broker(self, request: Callable[[AbstractChannel], Awaitable[bool]]) -> bool:
        """Run a request that returns whether the journal exists. The connection stays open only if it does."""
        try:
            channel = await self._channel.open()
            with cancellation_as_broker_away():
                has_journal = await request(channel)
        # ``open`` raises Misconfigured if the login, the virtual host or a certificate is refused. That is treated as temporary,
        # because a broker that is restarting may refuse a valid login.
        except (AMQPError, ChannelInvalidStateError, OSError, Misconfigured) as error:
            await self.close()
            raise BrokerAway(f"RabbitMQ did not confirm the journal write: {type(error).__name__}.") from error
        if not has_journal:
            await self.close()
        return has_journal

    async def close(self) -> None:
        """Close the connection."""
        await self._channel.close()


async def _publish_record(channel: AbstractChannel, record: bytes) -> bool:
    properties = Basic.Properties(message_type=CHANGE_RECORD_TYPE, delivery_mode=aio_pika.DeliveryMode.PERSISTENT.value)
    if isinstance(record, NumberedBox):
        properties.headers = {NUMBER_HEADER: record.number}
    raw_channel = await channel.get_underlay_channel()
    try:
        await raw_channel.basic_publish(  # type: ignore[call-arg]  # only its abstract class lacks `wait`
            record,
            routing_key=JOURNAL,
            properties=properties,
            mandatory=True,
            timeout=_CONFIRM_SECONDS,
            wait=False,  # Do not wait for the socket to drain. The call still waits for the confirm.
        )
    except PublishError:
        await confirm_no_journal(channel)
        return False
    return True
