"""If a machine fails during a transaction, the others must not wait for hours."""

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from urllib.parse import urlsplit

import asyncpg
import pytest

from messages.envelope import JSON, Envelope
from messages.errors import StoreAway
from store.contract import Transaction
from store.engines.postgres import PostgresStore, open_postgres
from store.messaging import inbox
from tests.helpers.site import until
from tests.helpers.tcp_proxy import TcpProxy

NOW = datetime(2026, 12, 17, 12, 0, tzinfo=UTC)
MESSAGE = Envelope("m1", "ticket.opened", "portal", b"{}", JSON)


async def claim(tx: Transaction) -> int:
    """Claim the message. Return the number of new rows."""
    return len(await inbox.claim_all(tx, [MESSAGE], NOW))


async def limit_idle_time(tx: Transaction, limit: str) -> None:
    """Set the limit only now, so that it cannot end the transaction earlier on a busy machine."""
    await tx._connection.execute(f"SET LOCAL idle_in_transaction_session_timeout = '{limit}'")


@asynccontextmanager
async def opened(url: str, **limits: str) -> AsyncIterator[PostgresStore]:
    """Open a store with other time limits."""
    store = await open_postgres(f"{url}?{'&'.join(f'{name}={value}' for name, value in limits.items())}")
    try:
        yield store
    finally:
        await store.close()


@asynccontextmanager
async def lost_machine(url: str, idle_limit: str = "60s") -> AsyncIterator[asyncio.Task[int]]:
    """Claim the message from another machine, and cut its connection without a word to the server."""
    server = urlsplit(url)
    async with TcpProxy(server.hostname or "", server.port or 5432) as proxy:
        there = url.replace(f":{server.port}/", f":{proxy.port}/")
        async with opened(there) as store:
            held = asyncio.Event()

            async def hold(tx: Transaction) -> int:
                await claim(tx)
                await limit_idle_time(tx, idle_limit)
                proxy.deaden_all()
                held.set()
                return await claim(tx)  # The server never answers this.

            working = asyncio.create_task(store.write(hold))
            await asyncio.wait_for(held.wait(), 20)
            try:
                yield working
            finally:
                proxy.cut_all()
                await asyncio.wait([working])
                assert isinstance(working.exception(), StoreAway)


async def test_the_locks_of_a_lost_machine_end(fresh_postgres_url: str) -> None:
    """The server ends a session that does nothing during a transaction."""
    async with (
        opened(fresh_postgres_url) as store,
        lost_machine(fresh_postgres_url, idle_limit="500ms"),
    ):
        assert await asyncio.wait_for(store.write(claim), 20) == 1


async def test_the_error_names_the_session_with_the_lock(fresh_postgres_url: str) -> None:
    """Otherwise an operator would look for a network fault."""
    async with opened(fresh_postgres_url, lock_timeout="200") as store, lost_machine(fresh_postgres_url):
        with pytest.raises(StoreAway) as caught:
            await store.write(claim)
    assert "is unreachable" not in str(caught.value)
    assert "another session has locked" in str(caught.value)
    assert re.search(r"from [\d.]+, pmp on ", str(caught.value))  # A container sees the address of its gateway.
    assert "idle in transaction" in str(caught.value)


async def test_every_session_has_time_limits(fresh_postgres_url: str) -> None:
    """Without them, the locks of a lost machine last for two hours."""
    async with opened(fresh_postgres_url) as store, store._pool.acquire() as connection:
        for name in (
            "idle_in_transaction_session_timeout", "lock_timeout", "statement_timeout",
            "tcp_keepalives_idle", "tcp_user_timeout",
        ):  # fmt: skip
            assert await connection.fetchval("SELECT current_setting($1)", name) not in {"0", "7200"}


async def test_a_system_without_the_tcp_options_of_linux_connects(fresh_postgres_url, monkeypatch):
    """macOS lacks these two."""
    monkeypatch.delattr("socket.TCP_KEEPIDLE")
    monkeypatch.delattr("socket.TCP_USER_TIMEOUT")
    async with opened(fresh_postgres_url) as store:
        assert await store.write(claim) == 1


async def test_a_session_ended_by_the_server_causes_store_away(fresh_postgres_url: str) -> None:
    """Our transaction paused for too long. It runs again, and the message is not blamed."""
    async with opened(fresh_postgres_url) as store:
        watching = await asyncpg.connect(fresh_postgres_url)

        async def stand_still(tx: Transaction) -> int:
            await claim(tx)
            pid = tx._connection.get_server_pid()
            await limit_idle_time(tx, "200ms")
            while await watching.fetchval("SELECT count(*) FROM pg_stat_activity WHERE pid = $1", pid):
                await asyncio.sleep(0.05)
            return await claim(tx)

        try:
            with pytest.raises(StoreAway):
                await asyncio.wait_for(store.write(stand_still), 20)
            assert await store.write(claim) == 1
        finally:
            await watching.close()


async def test_an_idle_session_ended_by_the_server_causes_store_away(fresh_postgres_url: str) -> None:
    """The driver knows the server's last message, but not that the connection has ended."""
    server = urlsplit(fresh_postgres_url)
    async with TcpProxy(server.hostname or "", server.port or 5432) as proxy:
        there = fresh_postgres_url.replace(f":{server.port}/", f":{proxy.port}/")

        def deaden_next() -> None:  # The message that was seen still arrives.
            asyncio.get_running_loop().call_soon(proxy.deaden_all)

        async with opened(there) as store:
            proxy.when("server", b"57P01", deaden_next)
            await _end_other_sessions(fresh_postgres_url)
            await until(lambda: proxy.happened == 1, "the server has ended the session")
            with pytest.raises(StoreAway):
                await asyncio.wait_for(store.write(claim), 20)
            assert await asyncio.wait_for(store.write(claim), 20) == 1


async def test_a_database_that_is_closed_for_maintenance_is_away_until_it_opens(postgres, fresh_postgres_url):
    allow = f'ALTER DATABASE "{urlsplit(fresh_postgres_url).path[1:]}" ALLOW_CONNECTIONS '
    server = await asyncpg.connect(postgres.url)
    async with opened(fresh_postgres_url) as store:
        await store.migrate()
        try:
            await server.execute(allow + "false")
            await store._pool.expire_connections()
            with pytest.raises(StoreAway, match="not accepting connections"):
                await store.write(claim)
        finally:
            await server.execute(allow + "true")
            await server.close()
        assert await store.write(claim) == 1


async def _end_other_sessions(url: str) -> None:
    connection = await asyncpg.connect(url)
    try:
        await connection.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
            "WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )
    finally:
        await connection.close()
