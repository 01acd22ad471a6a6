"""Monitoring systems learn whether the process lives, whether it works, and what needs a person."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from frontends.server_common.serve import open_listener, serve
from handlers.operations.alert_help import HELP
from handlers.program.policy import Policy
from messages.errors import BrokerAway, StoreAway
from store.contract import Store, Transaction
from store.engines.postgres import open_postgres
from tests.helpers.databases import Fault, FaultyStore, sqlite_store
from tests.helpers.running import runs_well
from tests.helpers.tcp_proxy import TcpProxy
from tests.helpers.web import Browser
from workers.broker.queue_depths import Depth
from workers.monitoring.health import health_app
from workers.monitoring.snapshot import SnapshotCache

NOW = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[Store]:
    async with sqlite_store(tmp_path / "pmp.db") as store:
        yield store


async def test_a_stopped_broker_makes_a_worker_alive_but_not_ready(store: Store) -> None:
    """The reason names the queues."""
    queues = {"pmp.ticket": True, "pmp.mail": True}
    monitor = Browser(health_app(store, lambda: queues, None))
    assert ((await monitor.get("/live")).status, (await monitor.get("/ready")).status) == (200, 200)
    queues["pmp.mail"] = False
    ready = await monitor.get("/ready")
    assert ((await monitor.get("/live")).status, ready.status) == (200, 503)
    assert ready.text == "RabbitMQ is not delivering messages from: pmp.mail.\n"


async def test_a_database_that_is_away_makes_a_process_not_ready(store: Store) -> None:
    """It is still alive."""

    class Away(FaultyStore):
        async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
            raise StoreAway("The disk is gone.")

    monitor = Browser(health_app(Away(store, list[Fault | None]()), dict, None))
    ready = await monitor.get("/ready")
    assert ((await monitor.get("/live")).status, ready.status, ready.text) == (200, 503, "The disk is gone.\n")


async def test_a_frozen_postgres_delays_no_answer(fresh_postgres_url, monkeypatch):
    """The metrics then have no needs, and none of their old values."""
    server = urlsplit(fresh_postgres_url)
    async with TcpProxy(server.hostname, server.port) as line:
        store = await open_postgres(fresh_postgres_url.replace(f":{server.port}/", f":{line.port}/"))
        snapshots = SnapshotCache(store, Policy(), lambda: NOW)
        monitor = Browser(health_app(store, dict, snapshots))
        await snapshots.latest()
        assert "pmp_open{" in (await monitor.get("/metrics")).text
        snapshots.forget()
        monkeypatch.setattr("workers.monitoring.health._PATIENCE_SECONDS", 0.1)
        line.is_silent = True
        line.deaden_all()
        asked = [asyncio.create_task(monitor.get(path)) for path in ("/ready", "/metrics")]
        _, late = await asyncio.wait(asked, timeout=10)
        line.is_silent = False
        line.cut_all()
        ready, metrics = await asyncio.gather(*asked)
        assert not late
        assert (ready.status, ready.text) == (503, "The database did not respond in time.\n")
        assert "pmp_need{" not in metrics.text
        assert "pmp_database_down 1.0" in metrics.text
        assert "pmp_open{" not in metrics.text
        monkeypatch.setattr("workers.monitoring.health._PATIENCE_SECONDS", 10)
        await monitor.get("/ready")  # it may meet a connection that was cut
        assert (await monitor.get("/ready")).status == 200
        await store.close()


async def test_the_web_role_reports_every_need(store: Store) -> None:
    """0 for what is well, and 1 for what needs a person."""
    monitor = Browser(health_app(store, dict, SnapshotCache(store, Policy(), lambda: NOW)))
    found = (await monitor.get("/metrics")).text
    assert 'pmp_need{need="nobody_consumes",urgency="now"} 1.0' in found
    assert f'pmp_need_info{{need="nobody_consumes",title="{HELP["nobody_consumes"].title}"}} 1.0' in found
    assert "pmp_database_down 0.0" in found
    assert found.count("pmp_need{") == len(HELP)
    await store.write(lambda tx: runs_well(tx, NOW))
    monitor = Browser(health_app(store, dict, SnapshotCache(store, Policy(), lambda: NOW)))
    found = (await monitor.get("/metrics")).text
    assert 'pmp_need{need="nobody_consumes",urgency="now"} 0.0' in found
    assert 'pmp_sweep_last_success_timestamp_seconds{sweep="retention"}' in found


async def test_clients_cannot_use_up_the_file_descriptors(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """One connection too many is closed at once. The others still get answers."""
    monkeypatch.setattr("frontends.server_common.serve._CONNECTIONS_MAX", 1)
    listening, stopping = open_listener("127.0.0.1:0", "test"), asyncio.Event()
    assert listening is not None
    host, port = listening.getsockname()
    serving = asyncio.create_task(serve(health_app(store, dict, None), listening, stopping))
    reader, writer = await asyncio.open_connection(host, port)
    writer.write(b"GET /live HTTP/1.1\r\nHost: a\r\n\r\n")
    assert b" 200 " in await reader.readline()
    other, second = await asyncio.open_connection(host, port)
    with suppress(ConnectionResetError):
        assert await asyncio.wait_for(other.read(), 5) == b""
    writer.write(b"GET /live HTTP/1.1\r\nHost: a\r\n\r\n")
    assert b" 200 " in (await reader.readuntil(b" 200 "))
    for one in (writer, second):
        one.close()
    stopping.set()
    await serving


async def test_a_queues_length_is_reported_only_while_it_is_known(store, monkeypatch):
    answer = None
    requests = 0

    async def count_queues():
        nonlocal requests
        requests += 1
        return await answer

    async def scrape(*, queues=None, error=None):
        nonlocal answer
        answer = asyncio.get_running_loop().create_future()
        if queues:
            answer.set_result(queues)
        if error:
            answer.set_exception(error)
        return await read_lengths()

    async def read_lengths():
        text = (await monitor.get("/metrics")).text
        return [line for line in text.splitlines() if line.startswith("pmp_queue_messages")]

    monitor = Browser(health_app(store, dict, None, count_queues))
    queues = [Depth("pmp.ticket", 7, 1), Depth("pmp.review", 0, 1), Depth("pmp.files", None, None)]
    known = ['pmp_queue_messages{queue="pmp.ticket"} 7.0', 'pmp_queue_messages{queue="pmp.review"} 0.0']
    assert await scrape(queues=queues) == known
    assert await scrape(error=BrokerAway("The connection was lost.")) == []
    assert await scrape(queues=queues) == known

    monkeypatch.setattr("workers.monitoring.health._PATIENCE_SECONDS", 0.01)
    assert (await scrape(), await read_lengths(), requests) == ([], [], 4)  # RabbitMQ is silent, and is asked once.
    answer.set_result(queues)
    monkeypatch.undo()
    assert await read_lengths() == known
