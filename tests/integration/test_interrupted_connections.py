"""A connection to RabbitMQ is closed if its opening fails or is canceled, and the cancellation is never lost."""

import asyncio

import pytest

from messages.errors import BrokerAway
from tests.fault.wire import proxy_to, through
from tests.helpers.site import until
from workers.broker.channel import PublishingChannel


async def test_a_channel_that_cannot_be_prepared_leaves_no_connection(amqp_url):
    async def use_a_missing_queue(channel):
        await channel.get_queue("missing")

    async with proxy_to(amqp_url) as proxy:
        publishing = PublishingChannel(through(proxy, amqp_url), name="test", prepare=use_a_missing_queue)
        with pytest.raises(BrokerAway):
            await publishing.open()
        await until(lambda: proxy.open_connections == 0, "the connection is closed")


async def test_a_channel_canceled_while_it_opens_leaves_no_connection(amqp_url):
    preparing = asyncio.Event()

    async def never_finish(_):
        preparing.set()
        await asyncio.Future()

    async with proxy_to(amqp_url) as proxy:
        publishing = PublishingChannel(through(proxy, amqp_url), name="test", prepare=never_finish)
        opening = asyncio.create_task(publishing.open())
        await preparing.wait()
        opening.cancel()
        with pytest.raises(asyncio.CancelledError):
            await opening
        await until(lambda: proxy.open_connections == 0, "the connection is closed")
