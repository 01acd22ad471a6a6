"""On PostgreSQL, a slow message fails alone. An outage or the lock of another session blames no message."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from datetime import timedelta

import asyncpg
import pytest

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from messages.codec import Limits
from messages.errors import StoreAway, StoreTooSlow
from messages.message import GROUPS
from store.engines.postgres import _COMMAND_SECONDS, open_postgres
from store.messaging import deferred, inbox
from tests.helpers.clock import Clock
from tests.helpers.contexts import quick_vault
from tests.helpers.databases import rows
from tests.helpers.servers import time_passes
from tests.helpers.site import Counted, until
from tests.unit.workers.processing import BEGIN, ProcessorBench, ticket
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine

LATER = BEGIN + timedelta(days=1)


@pytest.fixture
async def other(fresh_postgres_url):
    connection = await asyncpg.connect(fresh_postgres_url)
    yield connection
    await connection.close()


@pytest.fixture
async def bench_with(fresh_postgres_url):
    publishers = Publishers({"portal": ("*",)}, {"portal": GROUPS})
    programme = ProgramSettings(Policy(retry_attempts_max=2), quick_vault(), ("a@example.org",), publishers=publishers)
    async with AsyncExitStack() as stack:

        async def make(query=""):
            store, clock = await open_postgres(f"{fresh_postgres_url}?{query}"), Clock(BEGIN)
            stack.push_async_callback(store.close)
            processor = Processor(store, programme, clock, stack.enter_context(ThreadPoolExecutor(1)), Limits())
            return ProcessorBench(store, processor, Quarantine(processor), clock, Counted(fresh_postgres_url))

        yield make


async def slow_down(other, table, when="true"):
    """Raise the error of the server's time limit without waiting for it."""
    await other.execute(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE query_canceled; END $$;"
        f"CREATE TRIGGER slow BEFORE INSERT ON {table} FOR EACH ROW WHEN ({when}) EXECUTE FUNCTION slow()"
    )


@pytest.mark.parametrize("redelivered", [False, True])
async def test_a_slow_message_blocks_no_other_and_its_sender_learns_why(bench_with, other, redelivered):
    bench = await bench_with()
    await slow_down(other, "tickets", "new.ticket_id = 'slow'")
    await bench.process(ticket("a"), ticket("slow"), ticket("b"), redelivered=redelivered)
    assert (bench.counted.tickets(), bench.counted.states()) == (["a", "b"], {"done": 2, "waiting": 1})
    while await bench.run_deferred(hours=1):
        pass
    assert bench.counted.states() == {"done": 2, "dead": 1}
    assert "StatementTimeout" in await other.fetchval("SELECT facts FROM outbox WHERE facts LIKE '%\"failed\"%'")


async def test_a_server_that_is_slow_for_all_blames_no_message(bench_with, other):
    bench = await bench_with()
    await slow_down(other, "inbox")
    with pytest.raises(StoreAway):
        await bench.process(ticket("a"), ticket("b"))
    assert bench.counted.states() == {}


@pytest.mark.parametrize("query", ["statement_timeout=20s", "statement_timeout=20s&lock_timeout=0"])
async def test_the_wait_for_a_lock_ends_before_the_time_of_its_statement(bench_with, query):
    limits = "SELECT current_setting('lock_timeout'), current_setting('statement_timeout')"
    assert await rows((await bench_with(query)).store, limits) == [("10s", "20s")]


async def test_the_lock_of_another_session_blames_no_message(bench_with, other):
    bench = await bench_with("lock_timeout=300")
    await other.execute("BEGIN; LOCK TABLE tickets IN EXCLUSIVE MODE")
    with pytest.raises(StoreAway, match="another session has locked"):
        await bench.process(ticket("a"))
    assert bench.counted.states() == {}


async def test_the_servers_time_limit_means_too_slow(bench_with):
    async def sleep(tx):
        await tx._connection.execute("SET LOCAL statement_timeout = 50")
        await tx._connection.execute("SELECT pg_sleep(30)")

    bench = await bench_with()
    with pytest.raises(StoreTooSlow, match="QueryCanceledError"):
        await bench.store.write(sleep)


async def test_the_drivers_time_limit_means_too_slow(bench_with):
    bench = await bench_with("statement_timeout=0")
    writing = asyncio.create_task(bench.store.write(lambda tx: tx._connection.execute("SELECT pg_sleep(60)")))
    sleeping = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"
    await until(lambda: bench.counted.number(sleeping), "the statement runs")
    time_passes(_COMMAND_SECONDS)
    with pytest.raises(StoreTooSlow, match="TimeoutError"):
        await writing


@pytest.mark.parametrize("error", [FileNotFoundError, TimeoutError, ConnectionResetError])
async def test_a_system_error_of_a_handler_is_no_outage(bench_with, error):
    async def handler(tx):
        await tx.row("count.deferred")
        raise error

    store = (await bench_with()).store
    for run in (store.read, store.write):
        with pytest.raises(error):
            await run(handler)


async def wait_in_line(tx, name, due_at, waits_for=None):
    (seq,) = (await inbox.claim_all(tx, [ticket(name)], BEGIN)).values()
    await deferred.put(
        tx, seq=seq, envelope=ticket(name), code="in_line", text="", attempts=0, now=BEGIN, due_at=due_at,
        gives_up_at=LATER, waits_for=waits_for, is_ordered=waits_for is not None,
    )  # fmt: skip


def lease(tx):
    return deferred.lease(tx, now=BEGIN, leased_until=LATER, limit=1)


async def test_a_lease_takes_its_limit_although_the_statistics_are_old(bench_with, other):
    store = (await bench_with()).store
    await store.write(lambda tx: wait_in_line(tx, "later", LATER))
    await other.execute("VACUUM ANALYZE deferred")
    for name in "abcdef":
        await store.write(lambda tx, name=name: wait_in_line(tx, name, BEGIN))
    assert [one.envelope.message_id for one in await store.write(lease)] == ["m-a"]


async def test_a_message_that_gets_in_line_as_the_one_before_it_ends_is_due(bench_with, other):
    store = (await bench_with()).store
    await store.write(lambda tx: wait_in_line(tx, "a", BEGIN, "ticket 1"))
    (first,) = await store.write(lease)

    async def get_in_line(tx):
        assert await deferred.first_waiting(tx, ["ticket 1"], lock=True) == {"ticket 1": first.seq}
        ending = asyncio.create_task(store.write(lambda tx: deferred.remove(tx, first)))
        waits = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
        while not ending.done() and not await other.fetchval(waits):
            await asyncio.sleep(0.01)
        await wait_in_line(tx, "b", BEGIN + deferred.CHECK_AGAIN, "ticket 1")
        return ending

    assert await (await store.write(get_in_line))
    assert [one.envelope.message_id for one in await store.write(lease)] == ["m-b"]
