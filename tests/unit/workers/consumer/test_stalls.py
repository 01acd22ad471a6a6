"""A queue that does not move raises an alert with its cause. One that moves, or is paused, does not."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace
from importlib import metadata

import pytest
from structlog.testing import capture_logs

from handlers.operations import status_snapshot
from handlers.program.policy import Policy
from messages.errors import BrokerAway, StoreAway, StoreFull
from store.contract import format_db_timestamp
from store.operations import flow
from tests.helpers.clock import Clock
from tests.helpers.databases import sqlite_store
from tests.helpers.running import process, runs_well
from tests.helpers.site import until
from tests.unit.workers.processing import BEGIN
from workers.broker.delivery_buffer import Delivered, DeliveryBuffer
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.stalls import StallCheck
from workers.infrastructure.service_loop import FailureTracker


class Worker:
    """A consumer without a broker. Each batch ends with the next of ``results``."""

    def __init__(self, store):
        self.store, self.clock, self.results, self.acknowledged = store, Clock(BEGIN), asyncio.Queue(), 0
        failures = FailureTracker(store, self.clock, "app1:1")
        self.consumer = QueueConsumer("amqp://nobody", ConsumerSettings("pmp.ticket", 2), self._handle, failures)
        self.check = StallCheck([self.consumer], failures)

    async def _handle(self, _):
        if error := await self.results.get():
            raise error

    async def basic_ack(self, *_, **__):
        self.acknowledged += 1

    @asynccontextmanager
    async def holding(self, messages):
        buffer = DeliveryBuffer(1000)
        for tag in range(messages):
            buffer.put_nowait(Delivered(tag, False, "ticket.opened", {}, b"{}"))
        working = asyncio.create_task(self.consumer._lanes._work(buffer, self))
        await until(lambda: self.consumer.deliveries.is_waiting, "the batch is taken")
        yield
        working.cancel()

    async def end_batch(self, error=None):
        before = self.acknowledged
        self.results.put_nowait(error)
        await until(lambda: self.consumer.deliveries.cause if error else self.acknowledged > before, "its end")

    async def alerts_after(self, checks, *, others=()):
        for _ in range(checks):
            self.clock.later(seconds=20)
            await self.store.write(lambda tx: runs_well(tx, self.clock()))
            for name in others:
                await self.beat(process(self.clock(), name))
            await self.check.run_once()
        return await self.alerts()

    async def beat(self, row):
        await self.store.write(lambda tx: flow.write_heartbeat(tx, row, {}))

    async def alerts(self):
        seen = await self.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), self.clock()))
        return {need.name: need.text for need in seen.alerts}


@pytest.fixture
async def worker(tmp_path):
    async with sqlite_store(tmp_path / "pmp.db") as store:
        yield Worker(store)


@pytest.mark.parametrize(
    ("error", "name", "says"),
    [
        (None, "queue_stalled", "pmp.ticket"),
        (StoreAway("The key is missing."), "queue_stalled", "The key is missing"),
        (StoreFull("PostgreSQL has no space."), "disk_full", "PostgreSQL has no space"),
    ],
)
async def test_a_batch_that_is_kept_raises_an_alert_until_it_is_stored(worker, error, name, says):
    async with worker.holding(1):
        if error:
            await worker.end_batch(error)
        assert await worker.alerts_after(1) == {}
        alerts = await worker.alerts_after(4)
        assert list(alerts) == [name]
        assert says in alerts[name]
        await worker.end_batch()
        assert await worker.alerts_after(1) == {}


async def test_a_long_queue_that_moves_slowly_raises_no_alert(worker):
    async with worker.holding(4):
        for _ in range(4):
            assert await worker.alerts_after(3) == {}
            await worker.end_batch()


async def test_neither_a_pause_nor_a_jump_of_the_clock_raises_an_alert(worker):
    async with worker.holding(1):
        worker.clock.later(minutes=20)
        assert await worker.alerts_after(2) == {}
        worker.consumer.pause(is_paused=True)
        assert await worker.alerts_after(9) == {}


async def test_a_bug_is_named_without_its_values_and_no_missing_worker_is_blamed(worker):
    long_ago = worker.clock()
    worker.consumer.deliveries.fail(KeyError("Zoe Quick"))
    await worker.alerts_after(7)
    await worker.beat(replace(process(worker.clock()), queues={"pmp.ticket": long_ago}))
    alerts = await worker.alerts()
    assert list(alerts) == ["queue_stalled"]
    assert "KeyError" in alerts["queue_stalled"]
    assert "Zoe" not in alerts["queue_stalled"]


async def test_another_reader_is_a_fault_only_if_it_shows_no_life(worker):
    worker.consumer.other_readers = 1
    assert await worker.alerts_after(6, others=["app2:1"]) == {}
    assert list(await worker.alerts_after(4)) == ["queue_stalled"]
    worker.consumer.other_readers = 0
    assert await worker.alerts_after(1) == {}


@pytest.mark.parametrize(("other_readers", "is_reported"), [(1, False), (2, True)])
async def test_a_workers_own_late_heartbeat_does_not_make_another_worker_unknown(worker, other_readers, is_reported):
    worker.consumer.other_readers = other_readers
    await worker.beat(process(worker.clock(), "app1:1"))
    for _ in range(4):
        worker.clock.later(seconds=20)
        await worker.beat(process(worker.clock(), "app2:1"))
        await worker.check.run_once()
    assert ("queue_stalled" in await worker.alerts()) == is_reported


async def test_a_lost_standby_makes_no_worker_unknown_unless_it_stays_silent(worker):
    async def check_after_heartbeat_of(*machines):
        worker.clock.later(seconds=20)
        for machine in machines:
            await worker.beat(process(worker.clock(), machine))
        await worker.check.run_once()

    worker.consumer.other_readers = 1
    with capture_logs() as log:
        await check_after_heartbeat_of("app1:1", "app2:1")
        await check_after_heartbeat_of("app1:1")  # This is the last commit before the loss.
        for _ in range(9):
            await check_after_heartbeat_of()
        await worker.store.write(
            lambda tx: tx.run("troubles.note_standby_loss", at=format_db_timestamp(worker.clock()))
        )
        await check_after_heartbeat_of("app1:1")
    assert log == []
    assert "not a running worker" in (await worker.alerts_after(7))["queue_stalled"]


class Cluster:
    """Stands in for the management API."""

    def __init__(self, answer):
        self.answer = answer

    async def list_stopped_nodes(self):
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer


@pytest.mark.parametrize(("version", "is_expected"), [(metadata.version("pmp"), False), ("0.9.0", True)])
async def test_only_a_worker_of_another_release_explains_a_second_reader_of_an_ordered_queue(
    worker, version, is_expected
):
    worker.consumer.is_ordered = True
    worker.consumer.other_readers = 1
    for _ in range(6):
        await worker.beat(replace(process(worker.clock(), "app2:1"), version=version))
        alerts = await worker.alerts_after(1)
    assert ("queue_stalled" not in alerts) == is_expected


@pytest.mark.parametrize("answer", [("rabbit@mq2",), BrokerAway("The management API does not answer.")])
async def test_the_consumers_of_a_lost_node_are_not_unknown_readers(worker, answer):
    cluster = worker.check.management = Cluster(answer)
    worker.consumer.other_readers = 1
    assert await worker.alerts_after(8) == {}
    cluster.answer = ()
    assert await worker.alerts_after(3) == {}
    assert (await worker.alerts_after(1))["queue_stalled"].endswith("a consumer that is not a running worker")


async def test_a_real_stall_is_reported_while_a_node_is_down(worker):
    worker.check.management = Cluster(("rabbit@mq2",))
    worker.consumer.other_readers = 1
    async with worker.holding(1):
        assert "are not being processed" in (await worker.alerts_after(6))["queue_stalled"]


@pytest.mark.parametrize("management", [None, Cluster(None)], ids=["no management API", "no permission"])
async def test_without_the_list_of_nodes_both_causes_are_named(worker, management):
    worker.check.management = management
    worker.consumer.other_readers = 1
    assert (await worker.alerts_after(4))["queue_stalled"].endswith("or a RabbitMQ node is down")
