"""One worker at a time reads an ordered queue, and another takes over without changing the order."""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import aio_pika
import pytest

from messages.errors import StoreAway
from store.operations import paused
from store.operations.audit import Operator
from tests.fault.wire import proxy_to, through
from tests.helpers.databases import sqlite_store
from tests.helpers.site import until
from workers.broker import reader_lock
from workers.broker.management import Management, parse_vhost
from workers.broker.probe import find_competing_readers
from workers.broker.topology import Plan, Queue
from workers.consumer import queue_consumer, single_reader
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.infrastructure.service_loop import FailureTracker

QUEUE = "pmp.ticket"
LOCK = "pmp.doctor.reader.ticket.0"


@dataclass
class Reader:
    """A consumer with its own lines to the broker and the database. It stands in for its store, too."""

    name: str
    queue: OrderedQueue
    line: object
    has_database: bool = True
    is_database_full: bool = False
    probes: int = 0
    awake: asyncio.Event = field(default_factory=asyncio.Event)
    holds: list = field(default_factory=list)

    async def read(self, unit):
        self.probes += 1
        if not self.has_database:
            raise StoreAway("The database is unreachable.")
        return await self.queue.store.read(unit)

    async def handle(self, batch):
        self.holds = [int(delivered.body) for delivered in batch]
        self.queue.deliveries.update(delivered.properties["headers"].get("x-delivery-count", 0) for delivered in batch)
        await self.awake.wait()
        if self.is_database_full or not self.has_database:
            raise StoreAway("The database accepts nothing.")
        for number in self.holds:
            self.queue.inbox.setdefault(number, self.name)


async def end(consumer, running):
    consumer.stop()
    while not running.done():  # A reply from RabbitMQ can swallow a cancellation.
        running.cancel()
        await asyncio.wait([running], timeout=1)


@dataclass
class OrderedQueue:
    url: str
    store: object
    stack: AsyncExitStack
    connection: object
    channel: object
    inbox: dict = field(default_factory=dict)
    """Who first committed each message, in the order of the commits."""
    deliveries: set = field(default_factory=set)
    published: int = 0
    locks: list = field(default_factory=list)

    async def start(self, name, *, later=timedelta(), **more):
        reader = Reader(name, self, await self.stack.enter_async_context(proxy_to(self.url)))
        reader.awake.set()
        settings = ConsumerSettings(QUEUE, prefetch=6, reconnect_seconds=0.05, is_ordered=True, **more)
        failures = FailureTracker(reader, lambda: datetime.now(UTC) + later, name)
        reader.consumer = QueueConsumer(through(reader.line, self.url), settings, reader.handle, failures)
        running = asyncio.create_task(reader.consumer.run())
        self.stack.push_async_callback(end, reader.consumer, running)
        await reader.consumer.consuming.wait()
        return reader

    async def publish(self, count):
        for number in range(self.published, self.published + count):
            message = aio_pika.Message(str(number).encode(), headers={"from": "test"})
            await self.channel.default_exchange.publish(message, QUEUE)
        self.published += count

    async def readers_in_order(self):
        """Wait for all messages, check their order, and return who has read them."""
        await until(lambda: len(self.inbox) == self.published, "all messages are committed")
        assert list(self.inbox) == list(range(self.published))
        return list(dict.fromkeys(self.inbox.values()))

    async def until_consumers(self, count):
        async with asyncio.timeout(60):
            while (await single_reader.count_queue(self.channel, QUEUE, 30)).consumers != count:
                await asyncio.sleep(0.02)

    async def delete_lock(self):
        """Delete the first reader's lock without telling it, as a policy does. Only its own connection can."""
        async with self.locks[0].connection.channel() as channel:
            await channel.queue_delete(LOCK)

    async def doctor(self):
        return [
            found.id for found in await find_competing_readers(self.connection, Plan((), (Queue(QUEUE),), (), ()), 30)
        ]


@pytest.fixture
async def queue(amqp_url, tmp_path, monkeypatch):
    monkeypatch.setattr(single_reader, "_LOOK_SECONDS", 0.05)
    monkeypatch.setattr(single_reader, "_SUSPICION_SECONDS", 0.2)
    monkeypatch.setattr(single_reader, "_YIELD_SECONDS", 0.3)
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(sqlite_store(tmp_path / "pmp.db"))
        connection = await stack.enter_async_context(await aio_pika.connect(amqp_url))
        channel = await connection.channel()
        await channel.declare_queue(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
        queue = OrderedQueue(amqp_url, store, stack, connection, channel)

        def create_lock(*arguments):
            queue.locks.append(reader_lock.ReaderLock(*arguments))
            return queue.locks[-1]

        monkeypatch.setattr(queue_consumer, "ReaderLock", create_lock)
        yield queue


async def until_probed(reader):
    """Wait until the reader has looked often enough to have taken over or given way."""
    probes = reader.probes
    await until(lambda: reader.probes > probes + 15, f"{reader.name} has looked")


async def test_of_three_workers_that_start_together_one_reads_and_all_are_healthy(queue):
    await queue.publish(40)
    readers = await asyncio.gather(*map(queue.start, "abc"))
    await queue.publish(40)
    assert len(await queue.readers_in_order()) == 1
    await until(lambda: not any(reader.consumer.deliveries.is_waiting for reader in readers), "nobody is stalled")
    assert await queue.doctor() == []


async def test_a_standby_takes_over_from_a_stopped_reader(queue):
    first, _ = await queue.start("a"), await queue.start("b")
    await queue.publish(5)
    await queue.readers_in_order()
    first.consumer.stop()
    await queue.until_consumers(1)
    await until(lambda: not first.consumer.consuming.is_set(), "the reader has stopped")
    await queue.publish(5)
    assert await queue.readers_in_order() == ["a", "b"]


async def test_a_busy_reader_keeps_the_queue_and_its_messages_come_first_when_it_loses_the_broker(queue):
    first, second = await queue.start("a"), await queue.start("b")
    first.awake.clear()
    await queue.publish(30)
    await until_probed(second)
    assert (first.holds[0], second.holds) == (0, [])
    first.line.is_away = True
    first.line.cut_all()
    assert await queue.readers_in_order() == ["b"]


async def test_a_reader_that_alone_loses_the_database_gives_way_and_then_stands_by(queue):
    first, _ = await queue.start("a"), await queue.start("b")
    first.has_database = False
    await queue.publish(30)
    await queue.readers_in_order()
    first.has_database = True
    await until(lambda: first.line.connections > 1 and first.consumer.consuming.is_set(), "it stands by")
    await queue.publish(5)
    assert await queue.readers_in_order() == ["b"]


async def test_an_outage_of_everybody_s_database_costs_one_delivery(queue):
    readers = [await queue.start(name) for name in "abc"]
    for reader in readers:
        reader.has_database = False
    await queue.publish(30)
    await queue.until_consumers(0)
    await until_probed(readers[1])
    assert [reader.holds for reader in readers[1:]] == [[], []]
    assert all(reader.consumer.deliveries.cause for reader in readers)
    for reader in readers:
        reader.has_database = True
    await queue.readers_in_order()
    assert max(queue.deliveries) == 1


async def test_a_reader_keeps_its_messages_while_the_database_is_full(queue):
    first, _ = await queue.start("a"), await queue.start("b")
    first.is_database_full = True
    await queue.publish(3)
    await until_probed(first)
    first.is_database_full = False
    assert (await queue.readers_in_order(), queue.deliveries) == (["a"], {0})


async def test_a_standby_that_has_not_noticed_a_pause_does_not_take_over(queue):
    first, second = await queue.start("a"), await queue.start("b")
    action = {"operator": Operator("ana"), "reason": "A test.", "now": datetime.now(UTC)}
    await queue.store.write(lambda tx: paused.pause(tx, QUEUE, **action))
    first.consumer.pause(is_paused=True)
    await queue.until_consumers(0)
    await queue.publish(3)
    await until_probed(second)
    assert queue.inbox == {}
    await queue.store.write(lambda tx: paused.resume(tx, QUEUE, **action))
    assert await queue.readers_in_order() == ["b"]


async def test_a_worker_outranks_a_consumer_that_ignores_the_lock_and_the_doctor_says_so(queue, monkeypatch):
    monkeypatch.setattr(single_reader, "_RETURN_SECONDS", 0.2)

    async def of_an_earlier_release(message):
        queue.inbox[int(message.body)] = "old"
        await message.ack()

    await (await queue.channel.get_queue(QUEUE)).consume(of_an_earlier_release)
    await queue.start("new")
    await queue.until_consumers(2)
    await queue.publish(6)  # the worker's prefetch
    assert await queue.readers_in_order() == ["new"]
    assert await queue.doctor() == ["order.unprotected"]


async def test_a_lock_whose_holder_does_not_read_stalls_the_queue_visibly(queue):
    await queue.channel.declare_queue(LOCK, exclusive=True)
    standby = await queue.start("a")
    await queue.publish(1)
    await until(lambda: "No worker has taken over" in standby.consumer.deliveries.cause, "the stall has a cause")
    await queue.channel.queue_delete(LOCK)
    assert await queue.readers_in_order() == ["a"]


async def test_a_spare_name_replaces_a_stranded_lock_and_still_counts_when_the_node_is_back(queue, monkeypatch):
    declare = reader_lock._declare

    async def without_answer_from_the_lost_node(connection, name, **options):
        if name == LOCK and options.get("passive"):
            raise TimeoutError
        return await declare(connection, name, **options)

    await queue.channel.declare_queue(LOCK, exclusive=True)
    with monkeypatch.context() as patch:
        patch.setattr(reader_lock, "_declare", without_answer_from_the_lost_node)
        first = await queue.start("a")
    await queue.channel.queue_delete(LOCK)
    await queue.publish(3)
    assert await queue.readers_in_order() == ["a"]
    newcomer = reader_lock.ReaderLock(queue.connection, queue.url, QUEUE)
    assert not await newcomer.acquire()
    first.consumer.stop()
    await until(lambda: not first.line.open_connections, "the reader is gone")
    await queue.start("b")
    await queue.publish(3)
    assert await queue.readers_in_order() == ["a", "b"]


async def test_a_reader_gives_way_if_a_partition_has_left_two_holders_of_the_lock(queue):
    await queue.start("a", watch_seconds=600.0)  # It must not take that long.
    await queue.until_consumers(1)
    await queue.channel.declare_queue("pmp.doctor.reader.ticket.1", exclusive=True)
    await (await queue.channel.get_queue(QUEUE)).consume(aio_pika.IncomingMessage.ack)
    await queue.until_consumers(1)
    assert await queue.doctor() == []


async def test_a_reader_whose_lock_is_deleted_leaves_before_the_next_one_begins(queue, monkeypatch):
    monkeypatch.setattr(single_reader, "_RETURN_SECONDS", 5.0)
    first = await queue.start("a")
    first.awake.clear()
    await queue.publish(30)
    await until(lambda: first.holds, "the reader has messages")
    await queue.delete_lock()
    await queue.start("b")
    await until(lambda: queue.inbox or first.line.connections > 2, "a worker has reacted")
    first.awake.set()
    await queue.readers_in_order()


async def test_a_former_reader_that_has_not_noticed_anything_gets_no_messages(queue, monkeypatch):
    """It is like a reader on a node that was cut off: it stays subscribed, and its own lock looks right to it."""
    monkeypatch.setattr(single_reader, "_RETURN_SECONDS", 0.2)
    monkeypatch.setattr(single_reader.SingleReader, "until_lock_is_lost", lambda *_: asyncio.Event().wait())
    await queue.start("a")
    await queue.delete_lock()
    await queue.start("b", later=timedelta(seconds=30))
    await queue.until_consumers(2)
    await queue.publish(6)  # the reader's prefetch
    assert await queue.readers_in_order() == ["b"]


async def test_a_policy_does_not_expire_the_lock_of_a_running_reader(queue, rabbitmq):
    management = Management(rabbitmq.management_url, parse_vhost(queue.url))
    policy = {"pattern": "reader", "definition": {"expires": 3000}, "apply-to": "queues"}
    await management.ask("PUT", f"policies/{management.vhost}/unused", body=policy)
    await queue.start("a")
    await queue.channel.declare_queue("younger.reader", durable=True)
    async with asyncio.timeout(60):
        while b"younger" in await management.ask("GET", f"queues/{management.vhost}?disable_stats=true"):
            await asyncio.sleep(0.5)
    assert not await reader_lock.ReaderLock(queue.connection, queue.url, QUEUE).acquire()
    assert len(queue.locks) == 1
