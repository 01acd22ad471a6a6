"""Ask RabbitMQ whether a user may publish a kind, without leaving a message."""

import asyncio
from typing import Final

import aio_pika
from aio_pika.exceptions import AMQPError
from aiormq.exceptions import ChannelAccessRefused

from messages.errors import PmpError
from workers.broker.channel import PublishingChannel
from workers.broker.topology import INBOUND

_ANSWER_SECONDS: Final = 5.0
"""Startup waits for this check, and a broker with a resource alarm does not respond to publishers."""


async def is_kind_refused(amqp_url: str, kind: str) -> bool:
    """Return whether RabbitMQ denies this routing key. It checks permissions even in a transaction that is rolled back."""
    publishing = PublishingChannel(amqp_url, name="pmp rights", confirms=False)
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            channel = await publishing.open()
            transaction = channel.transaction()
            exchange = await channel.get_exchange(INBOUND, ensure=False)
            await transaction.select()
            await exchange.publish(aio_pika.Message(b""), kind, mandatory=False)
            await transaction.rollback()
    except (AMQPError, PmpError, OSError, RuntimeError) as error:
        return isinstance(error, ChannelAccessRefused)
    finally:
        await publishing.close()
    return False
