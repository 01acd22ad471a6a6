"""A client that stops in the middle of a statement loses its locks, and no other session is ended."""

import asyncio
import uuid
from contextlib import AsyncExitStack
from dataclasses import dataclass
from urllib.parse import urlsplit

import asyncpg
import pytest

from frontends.cli.installers.doctor import examine_views
from messages.errors import StoreAway
from store.engines import frozen_sessions
from store.engines.postgres import open_postgres
from store.messaging import decisions
from store.statements import statements
from workers.settings import load_settings

DECIDE = statements("postgres")["decisions.lock"].sql
WRITE = "INSERT INTO migrations (name) VALUES (gen_random_uuid())"
OURS = "pmp on app2"


@dataclass
class Site:
    """A database whose user is no superuser."""

    url: str
    administrator_url: str
    administrator: asyncpg.Connection
    stack: AsyncExitStack

    async def open(self, query=""):
        store = await open_postgres(f"{self.url}?{query}")
        self.stack.push_async_callback(store.close)
        return store

    async def begin(self, sql, *, name=OURS, url=None):
        connection = await asyncpg.connect(url or self.url, server_settings={"application_name": name})
        self.stack.callback(connection.terminate)
        await connection.execute(f"BEGIN; {sql}")
        return connection

    async def until_waiting(self, connection, event):
        query = "SELECT state = 'active' AND wait_event = $2 FROM pg_stat_activity WHERE pid = $1"
        async with asyncio.timeout(30):
            while not await self.administrator.fetchval(query, connection.get_server_pid(), event):
                await asyncio.sleep(0.02)

    def run(self, work):
        task = asyncio.ensure_future(work)
        self.stack.push_async_callback(asyncio.gather, task, return_exceptions=True)
        self.stack.callback(task.cancel)
        return task


@pytest.fixture
async def site(fresh_postgres_url, monkeypatch):
    monkeypatch.setattr(frozen_sessions, "_DECISION_SECONDS", 0.0)
    monkeypatch.setattr(frozen_sessions, "_CONFIRM_SECONDS", 0.05)
    user, parts = f"pmp_{uuid.uuid4().hex[:12]}", urlsplit(fresh_postgres_url)
    url = parts._replace(netloc=f"{user}:made-up@{parts.netloc.rpartition('@')[2]}").geturl()
    async with AsyncExitStack() as stack:
        administrator = await asyncpg.connect(fresh_postgres_url)
        stack.push_async_callback(administrator.close)
        await administrator.execute(
            f"CREATE USER {user} PASSWORD 'made-up'; GRANT ALL ON migrations TO {user}; "
            f"CREATE SCHEMA other AUTHORIZATION {user} CREATE TABLE migrations (name text)"
        )
        stack.push_async_callback(administrator.execute, f"DROP OWNED BY {user}; DROP USER {user}")
        yield Site(url, fresh_postgres_url, administrator, stack)


async def after_preparing(site, connection):
    await connection.prepare("SELECT 1")
    await site.until_waiting(connection, "ClientRead")


async def while_copying(site, connection):
    is_copying = asyncio.Event()

    async def rows():
        is_copying.set()
        yield b"a row\n"
        await asyncio.Event().wait()

    site.run(connection.copy_to_table("migrations", source=rows()))
    await is_copying.wait()
    await site.until_waiting(connection, "ClientRead")


async def while_reading(site, connection):
    connection._transport.pause_reading()
    site.run(connection.execute("SELECT repeat('x', 100000) FROM generate_series(1, 1000)"))
    site.stack.callback(connection.terminate)
    await site.until_waiting(connection, "ClientWrite")


@pytest.mark.parametrize("freeze", [after_preparing, while_copying, while_reading])
async def test_the_decision_lock_of_a_frozen_session_is_freed(site, freeze):
    await freeze(site, await site.begin(DECIDE))
    store = await site.open()
    assert await store.end_frozen_sessions() == 1
    await asyncio.wait_for(store.write(decisions.lock), 20)


async def test_a_lock_timeout_frees_the_lock_too(site):
    await after_preparing(site, await site.begin(DECIDE))
    store = await site.open("lock_timeout=100")
    with pytest.raises(StoreAway, match=r"SQLSTATE 55P03, statement decisions\.lock"):
        await store.write(decisions.lock)
    await (await site.open()).write(decisions.lock)


@pytest.mark.parametrize(
    ("privilege", "severities"),
    [
        ("SELECT ON pg_stat_replication", {"pg_stat_replication": "warning"}),
        ("SELECT ON pg_stat_activity", {"pg_stat_activity": "warning"}),
        ("SELECT ON pg_locks", {"pg_locks": "fault"}),
        ("EXECUTE ON FUNCTION pg_stat_get_wal_senders", {"pg_stat_replication": "warning"}),
        ("EXECUTE ON FUNCTION pg_stat_get_activity", {"pg_stat_activity": "warning", "pg_stat_replication": "warning"}),
        ("EXECUTE ON FUNCTION pg_lock_status", {"pg_locks": "fault"}),
    ],
)
async def test_a_hidden_view_stops_no_write_and_the_doctor_names_it(site, privilege, severities):
    settings = load_settings(store=site.url)
    await site.administrator.execute(f"REVOKE {privilege} FROM PUBLIC")
    try:
        assert {found.subject: found.severity for found in await examine_views(settings)} == severities
        store = await site.open("lock_timeout=100")
        await store.write(decisions.lock)
        holder = await site.begin(DECIDE)
        with pytest.raises(StoreAway, match="SQLSTATE 55P03"):
            await store.write(decisions.lock)
        await after_preparing(site, holder)
        assert await store.end_frozen_sessions() == (severities.keys() == {"pg_stat_replication"})
    finally:
        await site.administrator.execute(f"GRANT {privilege} TO PUBLIC")
    assert await examine_views(settings) == []


async def test_each_limit_must_have_passed(site, monkeypatch):
    query = frozen_sessions._WAITING_SESSIONS

    def set_clock(minutes_ahead):
        later = f"(clock_timestamp() + interval '{minutes_ahead} minutes')"
        monkeypatch.setattr(frozen_sessions, "_WAITING_SESSIONS", query.replace("clock_timestamp()", later))

    monkeypatch.setattr(frozen_sessions, "_WRITER_SECONDS", 600.0)
    await after_preparing(site, await site.begin(WRITE))
    store, hasty_store = await site.open("statement_timeout=1h"), await site.open("statement_timeout=1min")
    set_clock(minutes_ahead=5)
    assert await hasty_store.end_frozen_sessions() == 0
    set_clock(minutes_ahead=15)
    assert await store.end_frozen_sessions() == 0
    assert await hasty_store.end_frozen_sessions() == 1
    set_clock(minutes_ahead=0)
    monkeypatch.setattr(frozen_sessions, "_DECISION_SECONDS", 60.0)
    await after_preparing(site, await site.begin(DECIDE))
    assert await store.end_frozen_sessions() == 0


@pytest.mark.parametrize(
    ("sql", "name", "is_our_user"),
    [
        pytest.param(DECIDE, "psql", True, id="another program"),
        pytest.param(DECIDE, OURS, False, id="another user"),
        pytest.param(f"SET search_path = other; {DECIDE}; {WRITE}", OURS, True, id="another site"),
        pytest.param("SELECT * FROM migrations", OURS, True, id="a long export"),
        pytest.param(
            f"SELECT pg_advisory_xact_lock({frozen_sessions.MIGRATION_LOCK}); {WRITE}", OURS, True, id="a move"
        ),
    ],
)
async def test_other_waiting_sessions_are_left_alone(site, monkeypatch, sql, name, is_our_user):
    monkeypatch.setattr(frozen_sessions, "_WRITER_SECONDS", 0.0)
    connection = await site.begin(sql, name=name, url=None if is_our_user else site.administrator_url)
    await after_preparing(site, connection)
    assert await (await site.open("statement_timeout=0")).end_frozen_sessions() == 0
    assert await connection.fetchval("SELECT 1") == 1


async def test_a_slow_statement_and_a_client_that_continues_are_left_alone(site, monkeypatch):
    store, connection = await site.open(), await site.begin(DECIDE)
    await after_preparing(site, connection)
    sleep = asyncio.sleep

    async def continue_meanwhile(_):
        monkeypatch.setattr(asyncio, "sleep", sleep)
        await connection.execute("SELECT 1")

    monkeypatch.setattr(asyncio, "sleep", continue_meanwhile)
    assert await store.end_frozen_sessions() == 0
    site.run(connection.execute("SELECT pg_sleep(2)"))
    await site.until_waiting(connection, "PgSleep")
    assert await store.end_frozen_sessions() == 0
