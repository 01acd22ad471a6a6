"""With two workers and more messages than they can process, the watermark advances and never passes a waiting message."""

import asyncio
from contextlib import AsyncExitStack
from datetime import UTC, datetime

import aio_pika
import pytest

from store.operations import queue_samples
from tests.helpers.databases import sqlite_store
from workers.broker.channel import PublishingChannel
from workers.broker.delivery_buffer import DeliveryBuffer
from workers.consumer import _watermarks
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.sampler import QueueSampler
from workers.consumer.single_reader import count_queue
from workers.infrastructure.service_loop import FailureTracker

QUEUE = "pmp.ticket"


def now():
    return datetime.now(UTC)


@pytest.mark.parametrize("is_ordered", [True, False])
async def test_an_overloaded_queue_then_a_pause(amqp_url, tmp_path, monkeypatch, is_ordered):
    monkeypatch.setattr(_watermarks, "_COUNT_SECONDS", 0.0)
    monkeypatch.setattr(_watermarks, "_TRANSIT_SECONDS", 0.2)
    confirmed_at, processed = [], set()
    capacity = asyncio.Semaphore(0)
    arrived, put = set(), DeliveryBuffer.put_nowait

    def note_arrival(buffer, delivered):
        arrived.add(int(delivered.body))
        put(buffer, delivered)

    async def count_and_await_deliveries(*arguments):
        """On a busy machine, deliveries can take longer than this test's short transit time."""
        published = len(confirmed_at)
        counts = await count_queue(*arguments)
        while len(arrived) < published - counts.messages:
            await asyncio.sleep(0.01)
        return counts

    monkeypatch.setattr(DeliveryBuffer, "put_nowait", note_arrival)
    monkeypatch.setattr(_watermarks, "count_queue", count_and_await_deliveries)

    async def handle(batch):
        for delivered in batch:
            await capacity.acquire()
            processed.add(int(delivered.body))

    async def publish(count):
        for _ in range(count):
            await channel.default_exchange.publish(aio_pika.Message(str(len(confirmed_at)).encode()), QUEUE)
            confirmed_at.append(now())

    async def run_until(condition, *, arrivals=0):
        while True:
            await publish(arrivals)
            capacity.release()
            await asyncio.sleep(0.01)
            for sampler in samplers:
                await sampler.run_once()
            if sample := (await store.read(queue_samples.load)).get(QUEUE):
                overtaken = {no for no, at in enumerate(confirmed_at) if at < sample.watermark} - processed
                # In a shared queue, a worker does not know what the other one has in hand.
                assert len(overtaken) <= (0 if is_ordered else settings.prefetch)
                if condition(sample):
                    return sample

    async with AsyncExitStack() as stack, asyncio.timeout(90):
        store = await stack.enter_async_context(sqlite_store(tmp_path / "pmp.db"))
        channel = await (await stack.enter_async_context(await aio_pika.connect(amqp_url))).channel()
        await channel.declare_queue(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
        settings = ConsumerSettings(QUEUE, prefetch=2, reconnect_seconds=0.05, is_ordered=is_ordered, is_sampled=True)
        consumers = [QueueConsumer(amqp_url, settings, handle, FailureTracker(store, now, name)) for name in "ab"]
        samplers = [QueueSampler([one], store, now, PublishingChannel(amqp_url, name="test")) for one in consumers]
        for consumer, sampler in zip(consumers, samplers, strict=True):
            stack.push_async_callback(sampler.channel.close)
            stack.push_async_callback(asyncio.wait_for, asyncio.create_task(consumer.run()), 10)
            stack.callback(consumer.stop)
        await run_until(lambda sample: sample.message_count == 0)

        capacity = asyncio.Semaphore(0)
        await publish(20)
        overloaded = await run_until(lambda sample: sample.watermark > confirmed_at[19], arrivals=2)
        assert overloaded.message_count > 20

        for consumer in consumers:
            consumer.pause(is_paused=True)
        await run_until(lambda _: not any(consumer.tracker for consumer in consumers))
        await publish(3)
        held = await run_until(lambda sample: sample.sampled_at > confirmed_at[-1])
        assert held.message_count == len(confirmed_at) - len(processed)

        arrived &= processed  # The others went back to the queue.
        for consumer in consumers:
            consumer.pause(is_paused=False)
        await run_until(lambda sample: sample.watermark > confirmed_at[-1] and sample.message_count == 0)
