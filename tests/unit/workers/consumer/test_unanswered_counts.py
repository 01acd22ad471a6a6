"""RabbitMQ reports a queue that does not answer as empty and without consumers. That moves no watermark and no checkpoint."""

import asyncio
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from store.operations import paused, queue_samples, unprocessed
from store.operations.audit import Operator
from tests.helpers.databases import sqlite_store
from tests.helpers.records import PROGRAMME
from tests.helpers.running import sample_queue
from workers.backlog import _checkpoints, report_consumer
from workers.backlog.intake import Intake
from workers.broker.delivery_buffer import DeliveryBuffer
from workers.consumer import _watermarks
from workers.consumer.queue_consumer import ConsumerSettings
from workers.consumer.sampler import QueueSampler
from workers.infrastructure.service_loop import FailureTracker

QUEUE = "pmp.files"
START = datetime(2026, 3, 2, 15, tzinfo=UTC)
SECOND = timedelta(seconds=1)


def declared(messages, consumers):
    return SimpleNamespace(declaration_result=SimpleNamespace(message_count=messages, consumer_count=consumers))


class Worker:
    """A consumer of files and its sampler, on a channel that gives the test's counts."""

    def __init__(self, store):
        self.store, self.now, self.channel = store, START, AsyncMock()
        self.channel.open.return_value = self.channel.channel.return_value = self.channel
        self.restart()

    def clock(self):
        return self.now

    def restart(self):
        self.intake = Intake(SimpleNamespace(store=self.store, clock=self.clock, programme=PROGRAMME), QUEUE, None)
        failures = FailureTracker(self.store, self.clock, "one")
        self.consumer = report_consumer.ReportConsumer("", ConsumerSettings(QUEUE), self.intake, None, failures)
        self.consumer._checkpoints._paused_channel = self.channel
        self.sampler = QueueSampler([self.consumer], self.store, self.clock, self.channel)

    async def operate(self, action):
        await self.store.write(lambda tx: action(tx, QUEUE, operator=Operator("kim"), reason="A test.", now=self.now))

    async def count_paused(self, seconds, messages, consumers=0):
        """Count after so many seconds. Return whether the watermark and the checkpoint have moved to that time."""
        self.now += seconds * SECOND
        self.consumer.pause(is_paused=True)
        self.channel.declare_queue.return_value = declared(messages, consumers)
        await self.consumer._store_checkpoint()
        await self.sampler.run_once()
        sample = (await self.store.read(queue_samples.load))[QUEUE]
        checkpoint = (await self.store.read(unprocessed.load_watermarks)).get(QUEUE)
        return sample.watermark == self.now, checkpoint == self.now


@pytest.fixture
async def worker(tmp_path):
    async with sqlite_store(tmp_path / "pmp.db") as store:
        yield Worker(store)


@pytest.mark.parametrize(("seconds", "restarts"), [(5, False), (40, True)])
@pytest.mark.parametrize("messages", [0, 41])
async def test_a_paused_queue_is_empty_only_if_it_had_no_messages(worker, seconds, restarts, messages):
    await worker.operate(paused.pause)
    await worker.count_paused(seconds, messages)
    if restarts:
        worker.restart()
    assert await worker.count_paused(3600, 0) == (not messages, not messages)


@pytest.mark.parametrize("is_overloaded", [True, False])
async def test_a_reader_may_have_emptied_its_queue_as_the_pause_began(worker, is_overloaded):
    await worker.operate(paused.pause)
    await worker.store.write(lambda tx: sample_queue(tx, START + SECOND, QUEUE, 3, 600 if is_overloaded else 5))
    assert await worker.count_paused(5, 0) == (not is_overloaded, not is_overloaded)
    assert await worker.count_paused(120, 0) == (True, True)


@pytest.mark.parametrize("sign_of_a_reader", ["a second pause", "a consumer"])
async def test_a_queue_can_be_empty_again_after_it_was_read(worker, sign_of_a_reader):
    await worker.operate(paused.pause)
    await worker.count_paused(5, 41)
    if sign_of_a_reader == "a consumer":
        await worker.count_paused(5, 20, consumers=1)
    else:
        worker.now += SECOND
        await worker.operate(paused.resume)
        await worker.operate(paused.pause)
    assert await worker.count_paused(5, 0) == (True, True)


async def test_a_standby_does_not_store_the_checkpoint_of_an_earlier_pause_again(worker):
    async def resume():
        await worker.operate(paused.resume)
        worker.consumer.pause(is_paused=False)
        await worker.consumer._store_checkpoint()

    await worker.operate(paused.pause)
    assert await worker.count_paused(120, 0) == (True, True)
    await resume()
    worker.now = readers_checkpoint = START + timedelta(days=20)
    await worker.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, readers_checkpoint))
    await worker.operate(paused.pause)
    await worker.count_paused(5, 41)
    await resume()
    assert await worker.store.read(unprocessed.load_watermarks) == {QUEUE: readers_checkpoint}


@pytest.mark.parametrize(("consumers", "expected"), [(0, None), (1, START)])
async def test_a_subscribed_reader_believes_a_zero_only_with_a_consumer(worker, monkeypatch, consumers, expected):
    monkeypatch.setattr(_watermarks, "_COUNT_SECONDS", 0)
    monkeypatch.setattr(_watermarks, "_TRANSIT_SECONDS", 0)
    monkeypatch.setattr(_checkpoints, "_POLL_SECONDS", 0)
    buffer = DeliveryBuffer(1000, 1000)
    tracker = _watermarks.WatermarkTracker(buffer)
    worker.channel.declare_queue.side_effect = [declared(41, 1), declared(0, consumers), ConnectionError] * 2
    with pytest.raises(ConnectionError):
        await tracker.follow(worker.channel, QUEUE, worker.clock, 60)
    with pytest.raises(ConnectionError):
        await worker.consumer._checkpoints.follow(worker.channel, buffer, asyncio.Event())
    assert (tracker.read().watermark, worker.intake.read_to) == (expected, expected)
