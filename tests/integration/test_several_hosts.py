"""An address may lead to several machines. One that does not work must not hide the others."""

import asyncio
import random
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlsplit

import asyncpg
import pytest
from yarl import URL

from frontends.local.private import Say, run_private_server
from frontends.local.rabbitmq import Broker
from messages.envelope import JSON, Envelope
from messages.errors import StoreAway
from store.engines import postgres
from store.messaging import inbox
from workers.broker import management, silent_nodes
from workers.broker.connection import open_connection

SILENT_ADDRESS = "127.0.0.2"


async def test_the_next_node_of_a_rabbitmq_cluster_is_asked(amqp_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The host name has two addresses. The first node ends each connection, as it does while it starts."""
    url = urlsplit(amqp_url)
    asked = []

    async def two_addresses(host: str, port: int, **_: object) -> list[tuple[Any, ...]]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (one, port)) for one in ("127.0.0.2", url.hostname)]

    def end(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked.append(writer)
        writer.close()

    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", two_addresses)
    monkeypatch.setattr(random, "shuffle", lambda _: None)
    async with await asyncio.start_server(end, "127.0.0.2", url.port):
        connection = await open_connection(amqp_url, name="test")
        await connection.close()
    assert len(asked) == 1


@pytest.fixture
def silent_first_node(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Give the host name ``mq`` a silent address before the broker's. Return the addresses to which clients connect."""
    resolve, connect, tried = socket.getaddrinfo, socket.socket.connect, []

    def two_addresses(host: str, *arguments: Any, **options: Any) -> list[Any]:
        addresses = (SILENT_ADDRESS, "127.0.0.1") if host in ("mq", b"mq") else (host,)
        return [info for address in addresses for info in resolve(address, *arguments, **options)]

    def note_and_connect(line: socket.socket, address: tuple[str, int]) -> None:
        tried.append(address[0])
        connect(line, address)

    monkeypatch.setattr(socket, "getaddrinfo", two_addresses)
    monkeypatch.setattr(socket.socket, "connect", note_and_connect)
    monkeypatch.setattr(random, "shuffle", lambda _: None)
    monkeypatch.setattr(silent_nodes, "_silent_at", {})
    return tried


@contextmanager
def dropping_packets(port: int | None) -> Iterator[None]:
    """Answer nothing at this port of the silent address. Linux drops the packets for a listener whose backlog is full."""
    with socket.create_server((SILENT_ADDRESS, port), backlog=0), socket.create_connection((SILENT_ADDRESS, port)):
        yield


async def test_a_silent_node_does_not_hide_the_management_api(rabbitmq: Broker, silent_first_node: list[str]) -> None:
    url = URL(rabbitmq.management_url).with_host("mq")
    with dropping_packets(url.port):
        silent_first_node.clear()
        await management.Management(str(url), "/").version()
    assert silent_first_node == [SILENT_ADDRESS, "127.0.0.1"]


async def test_a_silent_node_delays_one_connection_and_gets_another_chance_later(
    rabbitmq: Broker, silent_first_node: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    url = URL(rabbitmq.amqp_url).with_host("mq")

    async def count_waits() -> int:
        silent_first_node.clear()
        await (await open_connection(str(url), name="test", timeout_seconds=5)).close()
        return silent_first_node.count(SILENT_ADDRESS)

    with dropping_packets(url.port):
        assert [await count_waits() for _ in range(3)] == [1, 0, 0]
        monkeypatch.setattr(silent_nodes, "_AVOID_SECONDS", 0)
        assert await count_waits() == 1


async def test_a_node_that_was_silent_is_used_when_no_other_answers(
    amqp_url: str, silent_first_node: list[str]
) -> None:
    with suppress(TimeoutError), silent_nodes.watching("127.0.0.1"):
        raise TimeoutError
    await (await open_connection(str(URL(amqp_url).with_host("mq")), name="test")).close()
    assert silent_first_node == [SILENT_ADDRESS, "127.0.0.1"]


async def test_the_next_postgresql_is_asked(fresh_postgres_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first host accepts connections and says nothing, as a frozen machine does."""
    monkeypatch.setattr(postgres, "_HOST_SECONDS", 3)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = fresh_postgres_url.replace("@", f"@127.0.0.1:{silent.getsockname()[1]},")
        store = await postgres.open_postgres(url, connections=1)
        assert await store.migrate() == []
        await store.close()


async def test_the_system_ends_connections_to_a_silent_postgresql(fresh_postgres_url: str) -> None:
    """`make cluster` shows the effect. It needs a machine that loses its power."""
    connection = await postgres._connect(fresh_postgres_url)
    line = connection._transport.get_extra_info("socket")
    assert line.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 20_000
    assert line.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    await connection.close()


async def test_a_commit_that_waits_for_a_standby_is_never_cancelled(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    """The primary would show the message. A second delivery would be acknowledged, and a failover would lose it."""
    monkeypatch.setattr(postgres, "_COMMIT_SECONDS", 3)
    monkeypatch.setattr(postgres, "_COMMAND_SECONDS", 5)
    message = Envelope("m1", "ticket.opened", "portal", b"{}", JSON)
    with run_private_server("private-postgres", say) as server:  # the setting is valid for the whole server
        store = await postgres.open_postgres(server.facts["url"])
        await store.migrate()
        observer = await asyncpg.connect(server.facts["url"])
        await observer.execute("ALTER SYSTEM SET synchronous_standby_names = 'away'")
        await observer.execute("SELECT pg_reload_conf()")
        while await observer.fetchval("SHOW synchronous_standby_names") != "away":
            await asyncio.sleep(0.05)
        await observer.execute("CHECKPOINT")  # Commits wait only after the checkpointer has read the setting.
        with pytest.raises(StoreAway):
            await store.write(lambda tx: inbox.claim_all(tx, [message], datetime.now(UTC)))
        assert await observer.fetchval("SELECT count(*) FROM inbox") == 0
        assert await observer.fetchval("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == 1
        await observer.close()
        await store.close()
