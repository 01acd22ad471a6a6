"""A virtual host belongs to one database."""

import asyncio
import json
import shutil
from contextlib import aclosing
from functools import partial

import aio_pika
import pytest

from messages.errors import BrokerAway
from store.recovery import identity
from tests.fault.load import each_once, publish, tickets
from tests.fault.wire import proxy_to, through
from tests.helpers.databases import change, sqlite_store
from tests.helpers.servers import RIGHTS_OF_A_WORKER, ask_management
from tests.helpers.site import site_on
from workers import factory
from workers.broker.database_marker import DatabaseMarker, MarkRefused, new_id
from workers.broker.declare import declare
from workers.broker.management import parse_vhost
from workers.broker.topology import plan_topology
from workers.infrastructure.process import open_migrated_store
from workers.recovery.ownership import Ownership, inspect_host

USE = (
    "INSERT INTO inbox (sender, message_id, kind, digest, body_bytes, state, traceparent, received_at)"
    " VALUES ('a', 'b', 'c', 'd', 1, 'done', '', '')"
)


@pytest.fixture
async def site(rabbitmq, amqp_url, tmp_path):
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    yield site
    await site.stop_all()


async def claimed(store, url):
    async with aclosing(Ownership(store, url)) as ownership:
        await ownership.claim()
    return (await store.read(identity.get)).store_id


async def doctor(site):
    code, told = await site.pmp("doctor", "--json")
    return code, [found["id"] for found in json.loads(told) if found["subject"] == "database"]


async def test_one_of_several_ids_wins_with_the_least_rights(rabbitmq, site):
    rights = json.dumps(RIGHTS_OF_A_WORKER).encode()
    ask_management(rabbitmq, "PUT", f"/api/permissions/{parse_vhost(site.amqp_url)}/{site.user}", rights)

    async def claim(store_id):
        async with aclosing(DatabaseMarker(site.amqp_url)) as mark:
            return await mark.claim(store_id)

    ids = [new_id() for _ in range(5)]
    (winner,) = set(await asyncio.gather(*map(claim, ids)))
    assert winner in ids
    assert (await inspect_host(site.amqp_url)).owner == winner


async def test_processes_that_create_one_database_at_once_all_start(rabbitmq, amqp_url, tmp_path, empty_store_url):
    opening = partial(factory.open_store, site_on(rabbitmq, amqp_url, tmp_path, empty_store_url).settings())

    async def start():
        async with open_migrated_store(opening, 60) as store:
            return await claimed(store, amqp_url)

    ids = await asyncio.gather(start(), start(), start())
    assert set(ids) == {(await inspect_host(amqp_url)).owner}


async def test_only_a_used_store_without_an_id_adopts_the_mark(amqp_url, tmp_path):
    async with sqlite_store(tmp_path / "real.db") as real, sqlite_store(tmp_path / "old.db") as old:
        owner = await claimed(real, amqp_url)
        with pytest.raises(MarkRefused, match="missing or empty"):
            await claimed(old, amqp_url)
        await change(old, USE)
        assert await claimed(old, amqp_url) == owner
    async with sqlite_store(tmp_path / "created.db") as created:
        await created.write(identity.flag_as_created)
        await change(created, USE)
        with pytest.raises(MarkRefused):
            await claimed(created, amqp_url)


async def test_while_the_broker_is_away_only_a_created_store_is_held_back_and_others_are_checked_later(
    amqp_url, tmp_path
):
    async with (
        proxy_to(amqp_url) as line,
        sqlite_store(tmp_path / "real.db") as real,
        sqlite_store(tmp_path / "other.db") as other,
        aclosing(Ownership(other, through(line, amqp_url))) as ownership,
    ):
        await claimed(real, amqp_url)
        line.is_away = True
        await other.write(identity.flag_as_created)
        with pytest.raises(BrokerAway):
            await ownership.claim_at_start()
        await other.write(lambda tx: identity.propose(tx, new_id()))
        await ownership.claim_at_start()
        line.is_away = False
        with pytest.raises(MarkRefused, match="but PMP_STORE points to the database"):
            await ownership.run_once()


async def test_a_first_start_takes_what_came_after_the_migration(site, tmp_path):
    site.store = str(tmp_path / "new.db")
    assert await doctor(site) == (0, [])
    assert (await site.pmp("migrate"))[0] == 0
    await publish(site.amqp_url, tickets(1))
    await site.start("worker")
    await each_once(site, tickets(1))


async def test_a_host_is_moved_on_purpose_and_a_recovery_finds_what_the_other_database_took(site, tmp_path):
    await declare(site.amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    load, first, second = tickets(3), site.store, str(tmp_path / "second.db")
    claim = partial(site.pmp, "topology", "claim", "--why", "A test")
    worker = await site.start("worker")
    await publish(site.amqp_url, load[:1])
    await each_once(site, load[:1])

    site.store = second
    assert (await claim())[0] == 1
    await site.stop(worker)
    assert await doctor(site) == (1, ["database.missing"])
    assert not (tmp_path / "second.db").exists()
    assert (await site.pmp("web"))[0] == 78
    assert (await claim())[0] == 0
    assert site.counted.rows("SELECT act, why FROM operator_acts") == [("host claimed", "A test")]
    worker = await site.start("worker")
    await publish(site.amqp_url, load[1:])
    await each_once(site, load[1:])
    await site.stop(worker)

    site.store = first
    assert await doctor(site) == (1, ["database.other"])
    assert [(await site.pmp(command))[0] for command in ("worker", "recover")] == [78, 78]
    assert (await claim())[0] == 0
    code, told = await site.pmp("recover", "--json")
    assert code == 1
    assert {"gap", "other_database"} & {found["code"] for found in json.loads(told)["findings"]}
    await each_once(site, load)


async def test_a_lost_message_is_a_finding_although_it_is_older_than_the_backup_and_another_queue_is_not_empty(
    site, tmp_path
):
    await declare(site.amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    load = tickets(2)
    await publish(site.amqp_url, load[:1])
    async with await aio_pika.connect(site.amqp_url) as connection, connection.channel() as channel:
        await (await channel.get_queue("pmp.ticket")).purge()
        worker = await site.start("worker")
        await publish(site.amqp_url, load[1:])
        await each_once(site, load[1:])
        await site.stop(worker)
        await channel.default_exchange.publish(aio_pika.Message(b""), "pmp.account")
    site.store = str(shutil.copy(site.store, tmp_path / "restored.db"))
    code, told = await site.pmp("recover", "--json")
    assert (code, json.loads(told)["findings"][0]["code"]) == (1, "unnoted_messages")
    await each_once(site, load)


async def test_a_lost_message_that_another_one_hides_in_its_queue_is_found_by_the_printed_step(site, tmp_path):
    await declare(site.amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    load = tickets(2)
    await publish(site.amqp_url, load[:1])
    async with await aio_pika.connect(site.amqp_url) as connection, connection.channel() as channel:
        await (await channel.get_queue("pmp.ticket")).purge()
        worker = await site.start("worker")
        await publish(site.amqp_url, load[1:])
        await each_once(site, load[1:])
        await site.stop(worker)
        await publish(site.amqp_url, load[1:])
        site.store = str(shutil.copy(site.store, tmp_path / "restored.db"))
        code, told = await site.pmp("recover")
        assert (code, "uncertain" in told) == (0, True)
        await (await channel.get_queue("pmp.ticket")).purge()  # A worker would drop the duplicate.
    assert json.loads((await site.pmp("recover", "--dry-run", "--json"))[1])["new"] == 1
    assert (await site.pmp("recover"))[0] == 1
    await each_once(site, load)


async def test_a_read_in_the_middle_of_a_claim_does_not_keep_the_host(amqp_url, monkeypatch):
    store_id = new_id()
    async with aclosing(DatabaseMarker(amqp_url)) as reader, aclosing(DatabaseMarker(amqp_url)) as claimer:
        await claimer.claim(new_id())
        has_seen_mark, is_removed = asyncio.Event(), asyncio.Event()

        async def claim_after_removal(own_id):
            has_seen_mark.set()
            await is_removed.wait()
            return await DatabaseMarker.claim(reader, own_id)

        async def remove_and_let_reader_finish():
            await DatabaseMarker.remove(claimer)
            is_removed.set()
            await reading

        monkeypatch.setattr(reader, "claim", claim_after_removal)
        monkeypatch.setattr(claimer, "remove", remove_and_let_reader_finish)
        reading = asyncio.create_task(reader.read())
        await has_seen_mark.wait()
        assert (await claimer.replace(store_id), await claimer.read()) == (store_id, store_id)
