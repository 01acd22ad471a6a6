"""A chain sends its backlog, and the corner pharmacy does not wait for it.

Two workers run. While the chain's files are still stored, both are killed, and the database is lost, too. Last night's backup and
the journal bring the backlog back. In the end each file has taken effect once, in the order in which the chain sent them.

If only the worker that reads the queue dies, the other one takes over.
"""

import asyncio
import json
import os
import shutil
import signal
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AsyncExitStack
from datetime import timedelta
from unittest.mock import AsyncMock

import aio_pika

from messages.codec import Limits
from messages.dispensation import DispensationFileSubmitted
from messages.message import GROUPS
from tests.helpers.broker_users import broker_user
from tests.helpers.clock import Clock
from tests.helpers.consumers import build_consumers
from tests.helpers.http_api import entrance_of
from tests.helpers.pharmacy_files import dispensing, file
from tests.helpers.site import site_on, until
from workers import factory
from workers.broker.declare import declare
from workers.broker.topology import plan_topology
from workers.client import Publisher
from workers.consumer.processor import Processor
from workers.infrastructure.process import Watchdog
from workers.relay.publish import OutboxPublisher

CORNER = f"corner-{os.getpid()}"  # other processes use the same broker
FILES, RECORDS = 60, 100


def report(name, records):
    return DispensationFileSubmitted(body=file(name, *(dispensing(f"{name}-{no}") for no in range(records))))


async def test_a_backlog_holds_up_nobody_and_survives_the_loss_of_the_database(rabbitmq, amqp_url, tmp_path):
    site, backup = site_on(rabbitmq, amqp_url, tmp_path), tmp_path / "night.db"
    table = site.publishers | {CORNER: ("dispensation.*",)}
    site.more |= {
        "PMP_PUBLISHERS": json.dumps(table),
        "PMP_SPEAKS_FOR": json.dumps(dict.fromkeys(table, GROUPS)),
        "PMP_LEASE_SECONDS": "2",
    }
    await declare(amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    names = [f"chain{number}" for number in range(FILES)]

    def processed():
        return [name for (name,) in site.counted.rows("SELECT message_id FROM inbox ORDER BY seq")]

    async with (
        broker_user(CORNER, [DispensationFileSubmitted.kind], amqp_url, site.management_url) as corner_url,
        Publisher(amqp_url, app_id="chain") as chain,
        Publisher(corner_url, app_id="corner") as corner,
    ):
        try:
            workers = [await site.start("worker"), await site.start("worker")]
            assert (await site.pmp("backup", str(backup)))[0] == 0
            files = [report(name, RECORDS) for name in names]
            for one in workers:  # So the whole backlog is in the broker, however fast this machine is.
                one.send_signal(signal.SIGSTOP)
            for name, one in zip(names, files, strict=True):
                await chain.publish(one, message_id=name)
            await corner.publish(report("corner", 1), message_id="corner")
            for one in workers:
                one.send_signal(signal.SIGCONT)
            await until(lambda: "corner" in processed(), "the corner pharmacy's file is processed")
            for one in workers:
                await site.stop(one, signal.SIGKILL)
            assert processed().index("corner") < FILES - 8, "it has not waited for the backlog"

            for lost in tmp_path.glob("pmp.db*"):
                lost.unlink()
            shutil.copy(backup, site.store)
            code, told = await site.pmp("recover", "--json")
            assert (code, json.loads(told)["findings"]) == (0, [])
            assert site.counted.number("SELECT count(*) FROM backlog") > 0

            await site.start("worker")
            await until(lambda: len(processed()) == FILES + 1, "the backlog is processed")
        finally:
            await site.stop_all()
    assert [name for name in processed() if name != "corner"] == names
    assert site.counted.states() == {"done": FILES + 1}
    assert site.counted.number("SELECT count(*) FROM dispensations") == FILES * RECORDS + 1


async def reads_files(stack, site, clock, threads):
    """Start a worker's consumer of `pmp.files` in this process, and return its task."""
    settings = site.settings()
    store = await stack.enter_async_context(factory.open_store(settings))
    processor = Processor(store, factory.build_programme(settings), clock, threads, Limits(), lambda: None)
    consumers = build_consumers(settings, processor, stack.enter_context(Watchdog(settings.handler_seconds)))
    (consumer,) = (one for one in consumers if one.queue == "pmp.files")
    running = asyncio.create_task(consumer.run())
    stack.push_async_callback(asyncio.wait, [running])
    stack.callback(running.cancel)
    await consumer.consuming.wait()
    return running


async def readers(amqp_url):
    async with await aio_pika.connect(amqp_url) as connection, connection.channel() as channel:
        return (await channel.declare_queue("pmp.files", passive=True)).declaration_result.consumer_count


async def test_a_standby_finishes_what_a_dead_reader_stored_and_http_clients_get_their_answers(
    rabbitmq, amqp_url, tmp_path, monkeypatch
):
    monkeypatch.setattr("workers.backlog.intake._AT_ONCE_BYTES", 0)  # so that a small file is stored, too
    monkeypatch.setattr("workers.backlog._checkpoints._POLL_SECONDS", 0.05)
    site, clock = await site_on(rabbitmq, amqp_url, tmp_path).declared(), Clock(factory.now())

    def post(name, body, wait):
        path = f"/messages/{DispensationFileSubmitted.kind}"
        return client.send(path, body, key=name, Content_Type="text/x-asap", Prefer=f"wait={wait}")

    def leased():
        return [is_leased for (is_leased,) in site.counted.rows("SELECT attempts > 0 FROM backlog ORDER BY no")]

    async with AsyncExitStack() as stack:
        client = await stack.enter_async_context(entrance_of(site, site.settings()))
        busy, free = (stack.enter_context(ThreadPoolExecutor(1)) for _ in range(2))
        busy.submit((end := Future()).result)  # The reader never gets to parse a file.
        stack.callback(end.set_result, None)
        reader = await reads_files(stack, site, clock, busy)
        first = await post("first", report("first", 1).body, 0)
        await until(lambda: leased() == [True], "the reader has begun the first file's turn")
        await reads_files(stack, site, clock, free)
        patient = asyncio.create_task(post("second", report("second", 1).body, 60))
        await until(lambda: leased() == [True, False], "the second file is stored behind it")
        stored = await client.send(first.headers["location"])
        assert (first.status, stored.status, stored.body["status"]) == (202, 202, "waiting")
        assert (await readers(amqp_url), patient.done()) == (1, False)

        monkeypatch.setattr("store.messaging.backlog.release", AsyncMock())
        reader.cancel()  # As in a crash, its connection ends and its lease stays.
        await asyncio.wait([reader])
        assert leased() == [True, False]
        clock.now += timedelta(seconds=20)
        await post("third", report("third", 1).body, 0)
        await until(lambda: site.counted.states() == {"done": 3}, "the standby has processed all files")
        store = await stack.enter_async_context(factory.open_store(site.settings()))
        relay = OutboxPublisher(store, amqp_url, clock, leased_by="story", lease_seconds=20)
        stack.push_async_callback(relay.close)
        await relay.run_once()
        for reply in (await client.send(first.headers["location"]), await patient):
            assert (reply.status, reply.body["result"]["pharmacies"][0]["stored"]) == (200, 1)
    assert site.counted.rows("SELECT message_id FROM inbox ORDER BY seq") == [("first",), ("second",), ("third",)]
    assert (leased(), site.counted.number("SELECT count(*) FROM dispensations")) == ([], 3)
