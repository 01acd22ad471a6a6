"""A connection to RabbitMQ is closed if its opening fails or is canceled, and the cancellation is never lost."""

import asyncio

import pytest

from messages.errors import BrokerAway
from tests.fault.wire import proxy_to, through
from tests.helpers.site import until
from workers.broker.channel import PublishingChannel
from workers.broker.connection import open_connection

CONNECTION_OPEN_OK = b"\x00\x0a\x00\x29"  # AMQP class 10, method 41: the last frame of the handshake


def cancel_after(task, iterations):
    """Cancel the task after this many iterations of the event loop."""
    if iterations == 0:
        task.cancel()
    else:
        asyncio.get_running_loop().call_soon(cancel_after, task, iterations - 1)


@pytest.mark.parametrize("iterations", range(12))
async def test_a_connection_canceled_at_the_end_of_its_handshake_is_closed(amqp_url, monkeypatch, iterations):
    """The library passes the finished connection through several tasks. The test cancels at each of these steps."""
    feed_data = asyncio.StreamReader.feed_data

    def cancel_at_the_last_frame(reader, data):
        feed_data(reader, data)
        comes_from_the_proxy = reader._transport.get_extra_info("peername")[1] == proxy.port
        if comes_from_the_proxy and CONNECTION_OPEN_OK in data:
            cancel_after(opening, iterations)

    monkeypatch.setattr(asyncio.StreamReader, "feed_data", cancel_at_the_last_frame)
    async with proxy_to(amqp_url) as proxy:
        opening = asyncio.create_task(open_connection(through(proxy, amqp_url), name="test"))
        await asyncio.wait([opening])
        if not opening.cancelled():
            await opening.result().close()
            assert not opening.cancelling()  # The cancellation came too late.
        await until(lambda: proxy.open_connections == 0, "the connection is closed")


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
