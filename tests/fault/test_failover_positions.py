"""A failover takes the database back in time while the processes run. None of them trusts a number that it remembers."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from datetime import date, time, timedelta
from urllib.parse import urlsplit

import pytest

from handlers.sweeps import Sweep, change
from messages.errors import StoreAway
from messages.history import Criteria
from store.engines.postgres import open_postgres
from tests.helpers import databases
from tests.helpers.failover import start_primary
from tests.helpers.histories import SearchOffice
from tests.helpers.idle import until_idle
from tests.helpers.people import open_account
from tests.helpers.postgres import postgres_with_template
from tests.helpers.records import NOW, PROGRAMME, bring, brings, know_drugs, record
from tests.helpers.site import site_on
from tests.helpers.tcp_proxy import TcpProxy
from workers import factory
from workers.history_client import HistoryClient
from workers.projection._projected_messages import MessageProjector
from workers.projection.projection import TreatmentsProjection
from workers.recovery.change_records import ChangeRecordWriter
from workers.scheduler.scheduler import Scheduler

ROBIN = Criteria(last_name="Example", first_name="Robin", date_of_birth=date(1980, 1, 1))
KEYS = {"k1": bytes(32)}


@pytest.fixture(scope="module")
def postgres(say):
    """Provide a server for this module alone, because its tests restart it."""
    with postgres_with_template(say) as server:
        yield server


class Cluster:
    """A primary and a lagging standby behind one address. The standby is a copy, which a restart of the server promotes."""

    def __init__(self, server, url, proxy):
        self.server, self.proxy, self.name = server, proxy, urlsplit(url).path[1:]
        self.url = url.replace(f":{proxy.server_port}/", f":{proxy.port}/")

    async def stop_replication(self):
        async with self._away():
            await self._run(f"CREATE DATABASE {self.name}_standby TEMPLATE {self.name} STRATEGY file_copy")

    async def fail_over(self):
        async with self._away():
            node = self.server.started_here()
            await asyncio.to_thread(node.stop)
            await asyncio.to_thread(node.start)
            await self._run(f"DROP DATABASE {self.name}", f"ALTER DATABASE {self.name}_standby RENAME TO {self.name}")

    @asynccontextmanager
    async def _away(self):
        self.proxy.is_away = True
        self.proxy.cut_all()
        yield
        self.proxy.is_away = False

    async def _run(self, *commands):
        store = await open_postgres(self.server.url)
        try:
            for command in commands:
                await databases.change(store, command)
        finally:
            await store.close()


@pytest.fixture
async def cluster(postgres, fresh_postgres_url):
    address = urlsplit(fresh_postgres_url)
    async with TcpProxy(address.hostname, address.port) as proxy:
        yield Cluster(postgres, fresh_postgres_url, proxy)


@pytest.fixture
async def store(cluster):
    store = await open_postgres(cluster.url, connections=2)
    await know_drugs(store)
    yield store
    await store.close()


def fill(number):
    return record(str(number), filled_on=factory.now().date() - timedelta(days=3))


async def test_reports_have_every_accepted_fill_after_a_failover_with_a_running_scheduler(
    cluster, fresh_postgres_url, rabbitmq, amqp_url, tmp_path
):
    site = await site_on(rabbitmq, amqp_url, tmp_path, cluster.url).declared()
    counted = replace(site, store=fresh_postgres_url).counted

    async def send_fills(worker, numbers):
        for number in numbers:
            assert await worker.send("dispensation.record_submitted", f"fill-{number}", **fill(number)) == "done"

    async def list_reported(worker):
        answer = await HistoryClient(worker.portal, "D1").request(ROBIN)
        return sorted(int(one.prescription_number) for one in answer.report.fills)

    async with AsyncExitStack() as stack:
        stack.push_async_callback(site.stop_all)
        worker = await start_primary(site, stack)
        await know_drugs(worker.store)
        await open_account(worker.store, "D1")
        await send_fills(worker, [1])
        await cluster.stop_replication()
        scheduler = await site.start("scheduler")
        await send_fills(worker, range(2, 8))
        await until_idle(counted, apart_from={"outbox"})
        await cluster.fail_over()
        await send_fills(worker, [8])
        await until_idle(counted, apart_from={"outbox"})
        await send_fills(worker, [9])  # This gets a number that the scheduler has seen on the old primary.
        await until_idle(counted, apart_from={"outbox"})
        assert await worker.alerts() == ["commits_lost"]
        await site.stop(scheduler)

        assert await worker.recover() == {}
        await site.start("worker", "scheduler")
        await until_idle(counted, apart_from={"outbox"})
        assert await list_reported(worker) == list(range(1, 10))
        assert (await site.pmp("prove"))[0] == 0

        # This is the state in which release 0.7.0 left such a database.
        await databases.change(worker.store, "DELETE FROM patient_records WHERE prescription_number = '9'")
        code, out = await site.pmp("prove")
        assert (code, "lacks 1 active fill" in out, "`pmp rebuild treatments`" in out) == (1, True, True)
        assert (await site.pmp("rebuild", "treatments"))[0] == 0
        assert await list_reported(worker) == list(range(1, 10))


async def test_the_projection_forgets_its_position_also_if_the_new_server_is_already_past_it(cluster, store):
    """Number 1 is not committed yet on the new server, although it was safe on the old one."""
    projection = TreatmentsProjection(store, PROGRAMME, lambda: NOW, "one")
    await cluster.stop_replication()
    await bring(store, record("lost"))
    await projection.run_once()
    await cluster.fail_over()
    is_stored, may_commit = asyncio.Event(), asyncio.Event()

    async def store_slowly(tx):
        await brings(record("slow"))(tx)
        is_stored.set()
        await may_commit.wait()

    slow_worker = asyncio.create_task(store.write(store_slowly))
    await is_stored.wait()
    await bring(store, record("quick"))
    await projection.run_once()
    may_commit.set()
    await slow_worker
    await SearchOffice(store).read_all()
    assert await databases.rows(store, "SELECT prescription_number FROM patient_records ORDER BY 1") == [
        ("quick",),
        ("slow",),
    ]


async def test_a_step_of_the_projection_writes_nothing_that_it_read_on_the_old_server(cluster, store, monkeypatch):
    projection = TreatmentsProjection(store, PROGRAMME, lambda: NOW, "one")
    await SearchOffice(store).read_all()
    await cluster.stop_replication()
    await bring(store, record("lost"))
    read_backlog = MessageProjector._read_backlog

    async def read_and_fail_over(*arguments):
        backlog = await read_backlog(*arguments)
        await cluster.fail_over()
        return backlog

    monkeypatch.setattr(MessageProjector, "_read_backlog", read_and_fail_over)
    with pytest.raises(StoreAway):
        await projection.run_once()
    assert await databases.rows(store, "SELECT count(*) FROM patient_records") == [(0,)]


async def test_a_job_begins_again_instead_of_writing_what_it_read_on_the_old_server(cluster, store):
    written, runs = [], []

    async def write(_context):
        written.append(len(runs))

    async def run(context):
        runs.append(await context.tx.row("stream.newest"))
        if len(runs) == 1:
            await cluster.fail_over()
        await change(context, write)
        yield

    await cluster.stop_replication()
    scheduler = Scheduler(store, PROGRAMME, lambda: NOW, "one")
    with pytest.raises(StoreAway):
        await scheduler.run_sweep(Sweep("example", time(6), run), NOW.date())
    await scheduler.run_sweep(Sweep("example", time(6), run), NOW.date())
    assert written == [2]


@pytest.mark.parametrize("action", ["idle", "message"])
async def test_a_change_record_is_published_although_a_lost_one_with_its_number_was_confirmed(cluster, store, action):
    published = []

    async def send(box):
        published.append(box)
        return True

    writer, crashing_writer = (ChangeRecordWriter(store, KEYS, lambda: NOW, send) for _ in range(2))
    await writer.flush()
    await cluster.stop_replication()
    await bring(store, record("lost"))
    await writer.flush()
    await cluster.fail_over()
    await bring(store, record("kept"))
    [*_, (_, unpublished)] = await store.write(crashing_writer._sealer.seal_committed)
    if action == "idle":
        await writer.run_once()
    else:
        await writer.publish(await store.write(writer.seal_within))
    assert unpublished in published
