"""Publish change records (notes) to the journal."""

from __future__ import annotations

from typing import Final

import aio_pika
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, ChannelNotFoundEntity, PublishError
from pamqp.commands import Basic

from messages.errors import BrokerAway, Misconfigured
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.topology import JOURNAL

CHANGE_RECORD_TYPE: Final = "journal.note"
"""The type of a change record. Its routing key is the journal's name, which no sender's message can have."""
_CONFIRM_SECONDS = 10.0


class JournalPublisher:
    """Publishes change records over its own connection.

    It uses the default exchange, as replies do, so it needs no additional permission.
    """

    def __init__(self, amqp_url: str) -> None:
        self._channel = PublishingChannel(amqp_url, name="pmp journal")

    async def send(self, box: bytes) -> bool:
        """Publish a change record. Return True once RabbitMQ has confirmed it, or False if there is no journal.

        With an empty box, only check whether the journal exists.

        Raises:
            BrokerAway: it is unknown whether the journal has the change record.
        """
        properties = Basic.Properties(
            message_type=CHANGE_RECORD_TYPE, delivery_mode=aio_pika.DeliveryMode.PERSISTENT.value
        )
        try:
            channel = await self._channel.open()
            with cancellation_as_broker_away():
                if box:
                    raw_channel = await channel.get_underlay_channel()
                    await raw_channel.basic_publish(  # type: ignore[call-arg]  # only its abstract class lacks `wait`
                        box,
                        routing_key=JOURNAL,
                        properties=properties,
                        mandatory=True,
                        timeout=_CONFIRM_SECONDS,
                        wait=False,  # Do not wait for the socket to drain. The call still waits for the confirm.
                    )
                else:
                    await channel.declare_queue(JOURNAL, passive=True, timeout=_CONFIRM_SECONDS)
        except (PublishError, ChannelNotFoundEntity):
            await self.close()
            return False
        # ``open`` raises Misconfigured if the login, the virtual host or a certificate is refused. That is treated as temporary,
        # because a broker that is restarting may refuse a valid login.
        except (AMQPError, ChannelInvalidStateError, OSError, Misconfigured) as error:
            await self.close()
            raise BrokerAway(f"RabbitMQ did not confirm the journal write: {type(error).__name__}.") from error
        return True

    async def close(self) -> None:
        """Close the connection."""
        await self._channel.close()
