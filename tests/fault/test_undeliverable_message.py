"""A message that RabbitMQ confirms, but cannot deliver, costs only itself."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest
from aio_pika import Message

from frontends.cli.installers._recovery_check import examine_recovery
from messages.codec import encode
from tests.helpers.failover import start_primary
from tests.helpers.journal import declare_journal
from tests.helpers.site import example_ticket, until
from tests.helpers.undeliverable import undeliverable_tickets
from workers import factory
from workers.broker.connection import connected
from workers.broker.topology import DEAD, INBOUND
from workers.client import Publisher
from workers.consumer import queue_consumer, single_reader
from workers.infrastructure.process import Watchdog
from workers.startup.consumers import ConsumerBuilder
from workers.startup.process import build_processor


@pytest.fixture
async def publish_undeliverable(file_site):
    async with undeliverable_tickets(file_site) as publish:
        yield publish


@pytest.fixture
async def primary(file_site, publish_undeliverable):
    async with AsyncExitStack() as stack:
        yield await start_primary(file_site, stack)


@pytest.fixture
async def consumers(file_site, publish_undeliverable, monkeypatch):
    """A worker's consumers of tickets and of dead letters, with shorter pauses. They do not run yet."""
    monkeypatch.setattr(single_reader, "_LOOK_SECONDS", 0.05)
    settings = file_site.settings()
    async with factory.open_store(settings) as store:
        with ThreadPoolExecutor(1) as threads:
            builder = ConsumerBuilder(settings, build_processor(settings, store, threads), Watchdog(60))
            by_queue = {consumer.queue: consumer for consumer in builder.interactive(lambda: None)}
            for consumer in by_queue.values():
                consumer._settings = replace(consumer._settings, reconnect_seconds=0.05)
            yield by_queue["pmp.ticket"], by_queue[DEAD]


async def publish_tickets(site, names):
    async with Publisher(site.amqp_url, app_id="portal") as portal:
        for name in names:
            await portal.publish(example_ticket(name))


async def publish_expiring_ticket(site):
    body, content_type = encode(example_ticket("late"))
    ticket = Message(body, message_id="late", user_id=site.user, content_type=content_type, expiration=0.001)
    async with connected(site.amqp_url, 10) as connection, connection.channel() as channel:
        await (await channel.get_exchange(INBOUND)).publish(ticket, "ticket.opened")
        while (await channel.declare_queue(DEAD, passive=True)).declaration_result.message_count < 2:
            await asyncio.sleep(0.05)


async def test_its_neighbors_are_processed_and_the_runbook_removes_only_it(
    file_site, publish_undeliverable, consumers, monkeypatch
):
    site, (tickets, dead_letters) = file_site, consumers
    names = [f"t{number:02}" for number in range(26)]
    await publish_tickets(site, names[:5])
    await publish_undeliverable()
    await publish_tickets(site, names[5:])
    monkeypatch.setattr(queue_consumer, "_CAREFUL_SECONDS", 2)
    async with asyncio.timeout(90), asyncio.TaskGroup() as tasks:
        reading = tasks.create_task(tickets.run())
        await until(
            lambda: site.counted.tickets() == names and not tickets._carefulness.is_on, "batches are taken again"
        )
        assert tickets.deliveries.cause == ""
        await publish_tickets(site, ["t26"])
        await until(lambda: "t26" in site.counted.tickets(), "the new subscription works")
        tickets.stop()
        await reading

        await publish_expiring_ticket(site)  # This dead letter waits behind the undeliverable one.
        tasks.create_task(dead_letters.run())
        await until(lambda: "AMQP 1.0" in dead_letters.deliveries.cause, "the alert has its cause")
        assert site.counted.dead() == []
        management = factory.build_management_client(site.settings())
        policy = {"pattern": r"^pmp\.dead$", "definition": {"delivery-limit": 20}, "apply-to": "queues"}
        await management.ask("PUT", f"operator-policies/{management.vhost}/undeliverable", body=policy)
        await until(lambda: site.counted.dead() and not dead_letters.deliveries.cause, "the queue moves again")
        dead_letters.stop()
    [(code, text)] = site.counted.rows("SELECT code, text FROM dead_letters")
    assert (code, "expired" in text) == ("removed_from_queue", True)


async def test_every_reader_of_the_journal_gets_past_it(primary, publish_undeliverable):
    backup, standby = await primary.standby("backup.db"), await primary.standby()
    await primary.open_ticket("before")
    await publish_undeliverable()
    await publish_undeliverable()
    await primary.open_ticket("after")
    for _ in range(2):  # The second check has a new connection.
        assert (await primary.alerts(), await primary.column("SELECT part FROM troubles")) == ([], [])
    assert await examine_recovery(backup.site.settings()) != []

    code, out = await backup.site.pmp("recover", "--json")
    assert (code, json.loads(out)["skipped"], backup.site.counted.tickets()) == (0, 2, ["after", "before"])
    code, out = await backup.site.pmp("prove")
    assert code == 0, out

    await standby.open_ticket("continued")
    assert await standby.alerts() == ["commits_lost"]
    await standby.recover()
    assert standby.site.counted.tickets() == ["after", "before", "continued"]


async def test_a_skipped_entry_that_may_be_the_last_change_record_is_a_gap(primary, publish_undeliverable):
    backup = await primary.standby()
    await primary.open_ticket("before")
    await publish_undeliverable()
    assert "cannot deliver: 1." in (await backup.recover())["gap"]
    assert backup.site.counted.tickets() == ["before"]


async def test_a_recovery_ends_if_it_is_the_first_entry(file_site, publish_undeliverable, capsys):
    await declare_journal(file_site)
    await publish_undeliverable()
    await publish_tickets(file_site, ["after"])
    code, _ = await file_site.pmp("recover", "--since", "2020-01-01")
    assert (code != 0, "--since" in capsys.readouterr().err, file_site.counted.tickets()) == (True, True, [])
    await file_site.pmp("recover")
    assert file_site.counted.tickets() == ["after"]
