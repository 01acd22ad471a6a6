"""However long the store is away, it costs a message one delivery."""

import asyncio
from datetime import UTC, datetime

import aio_pika

from messages.errors import StoreAway
from tests.fault.wire import proxy_to, through
from tests.helpers.databases import sqlite_store
from tests.helpers.site import until
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.infrastructure.service_loop import FailureTracker


async def test_nothing_is_consumed_again_until_the_store_is_back(amqp_url, tmp_path):
    """The cut stands for RabbitMQ's consumer timeout, which also closes the channel and takes the messages back."""
    is_away, redelivered = True, []

    async def handle(batch):
        redelivered.append(batch[0].redelivered)
        if is_away:
            raise StoreAway("The database is down.")

    async with await aio_pika.connect(amqp_url) as connection:
        channel = await connection.channel()
        await channel.declare_queue("work", durable=True)
        await channel.default_exchange.publish(aio_pika.Message(b"{}"), "work")
    async with sqlite_store(tmp_path / "pmp.db") as store, proxy_to(amqp_url) as line:
        failures = FailureTracker(store, lambda: datetime.now(UTC), "one")
        settings = ConsumerSettings("work", reconnect_seconds=0.01)
        consumer = QueueConsumer(through(line, amqp_url), settings, handle, failures)
        running = asyncio.create_task(consumer.run())
        await until(lambda: bool(redelivered), "the first attempt")
        line.cut_all()
        await until(lambda: len(redelivered) >= 4, "more attempts")
        assert (line.connections, any(redelivered)) == (1, False)
        is_away = False
        await until(lambda: any(redelivered), "the message comes again, for its acknowledgement")
        consumer.stop()
        await running
