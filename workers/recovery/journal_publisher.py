"""Publish notes to the journal."""

from __future__ import annotations

from typing import Final

import aio_pika
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, ChannelNotFoundEntity, PublishError
from pamqp.commands import Basic

from messages.errors import BrokerAway, Misconfigured
from workers.broker.channel import PublishingChannel
from workers.broker.connection import as_broker_away
from workers.broker.topology import JOURNAL

NOTE: Final = "journal.note"
"""The type of a note. Its routing key is the journal's name, which no sender's message can have."""
_CONFIRM_SECONDS = 10.0


class JournalNotes:
    """Sends notes over its own connection, through the default exchange like answers. So it needs no further permission."""

    def __init__(self, amqp_url: str) -> None:
        self._channel = PublishingChannel(amqp_url, name="pmp journal")

    async def send(self, box: bytes) -> bool:
        """Return True when RabbitMQ has confirmed the note, and False if there is no journal. An empty note only asks that.

        Raises:
            BrokerAway: it is unknown whether the journal has the note.
        """
        properties = Basic.Properties(message_type=NOTE, delivery_mode=aio_pika.DeliveryMode.PERSISTENT.value)
        try:
            channel = await self._channel.open()
            with as_broker_away():
                if box:
                    raw_channel = await channel.get_underlay_channel()
                    await raw_channel.basic_publish(  # type: ignore[call-arg]  # only its abstract class lacks `wait`
                        box, routing_key=JOURNAL, properties=properties, mandatory=True, timeout=_CONFIRM_SECONDS,
                        wait=False,  # for the socket. It still waits for the confirm.
                    )  # fmt: skip
                else:
                    await channel.declare_queue(JOURNAL, passive=True, timeout=_CONFIRM_SECONDS)
        except (PublishError, ChannelNotFoundEntity):
            await self.close()
            return False
        except (AMQPError, ChannelInvalidStateError, OSError, Misconfigured) as error:
            await self.close()
            raise BrokerAway(f"RabbitMQ did not confirm: {type(error).__name__}.") from error
        return True

    async def close(self) -> None:
        """Close the connection."""
        await self._channel.close()
