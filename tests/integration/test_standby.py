"""PostgreSQL loses its synchronous standby, or a process reaches a standby instead of the primary."""

import asyncio
import signal
from contextlib import AsyncExitStack
from datetime import timedelta
from functools import partial
from pathlib import Path
from unittest.mock import AsyncMock

import asyncpg
import pytest
from structlog.testing import capture_logs

from frontends.local.private import run_private_server
from handlers.program.policy import Policy
from messages.errors import Misconfigured, StoreAway
from store.engines import postgres, standby
from store.operations import failures
from tests.helpers.servers import time_passes, variables_of
from tests.helpers.site import Counted, until
from tests.helpers.web import Browser
from workers.factory import now, open_store
from workers.infrastructure.process import open_migrated_store
from workers.monitoring.health import health_app
from workers.monitoring.snapshot import SnapshotCache
from workers.operator_tools.write_probe import WriteProbe
from workers.settings import load_settings

pytestmark = pytest.mark.server


@pytest.fixture(scope="module")
def server(say):
    with run_private_server("private-postgres", say) as node:
        yield node


@pytest.fixture
def connect(server):
    return partial(open_store, load_settings(store=server.facts["url"]))


@pytest.fixture
async def store(connect, monkeypatch):
    monkeypatch.setattr(standby, "_CHECK_SECONDS", 0)
    for name in ("snapshot.PROBE_SECONDS", "health.PROBE_SECONDS", "health._PATIENCE_SECONDS"):
        monkeypatch.setattr(f"workers.monitoring.{name}", 60)
    async with open_migrated_store(connect, 0) as opened:
        yield opened


async def execute(server, *statements):
    connection = await asyncpg.connect(server.facts["url"])
    for statement in statements:
        await connection.execute(statement)
    await connection.close()


async def require_standby(server, name):
    # The checkpointer applies this setting, and has done so when it finishes a checkpoint.
    await execute(server, f"ALTER SYSTEM SET synchronous_standby_names = '{name}'", "SELECT pg_reload_conf()")
    await execute(server, "CHECKPOINT")


def count_waiting(server):
    return Counted(server.facts["url"]).number("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")


def write(store, name):
    return store.write(lambda tx: failures.record(tx, name, "", now()))


async def list_alerts(store, clock=now):
    return [alert.name for alert in (await SnapshotCache(store, Policy(), clock).latest()).alerts]


async def test_a_lost_standby_is_named_until_it_returns_and_no_commits_pile_up(server, store, monkeypatch):
    monitor = Browser(health_app(store, dict, None))
    monkeypatch.setattr(standby, "_ABSENT_SECONDS", 0)
    await require_standby(server, "away")
    abandoned = asyncio.create_task(write(store, "abandoned"))
    await until(lambda: count_waiting(server) == 1, "the commit waits")
    time_passes(postgres._COMMIT_SECONDS)
    with pytest.raises(StoreAway):
        await abandoned
    with pytest.raises(StoreAway, match="synchronous standby"):
        await write(store, "refused")
    ready, alerts = await monitor.get("/ready"), await list_alerts(store)
    assert (ready.status, "synchronous standby" in ready.text) == (503, True)
    assert (alerts[0], "nobody_consumes" in alerts, count_waiting(server)) == ("standby_lost", False, 1)

    await require_standby(server, "")
    await until(lambda: not count_waiting(server), "the commit ends")
    assert await list_alerts(store) == ["drugs_missing"], "No process has had the time to write yet."
    await write(store, "afterward")
    assert (await monitor.get("/ready")).status == 200
    later = await list_alerts(store, lambda: now() + timedelta(minutes=2))
    assert later == ["nobody_consumes", "sweep_missed", "drugs_missing"]


async def test_a_restarting_standby_stops_no_work(server, store):
    await require_standby(server, "restarting")
    writes = []
    for name in ("first", "second"):
        writes.append(asyncio.create_task(write(store, name)))
        await until(lambda: count_waiting(server) == len(writes), "the commit waits")
    assert (await Browser(health_app(store, dict, None)).get("/ready")).status == 200
    await require_standby(server, "")
    await asyncio.gather(*writes)


async def test_a_lost_standby_is_noticed_later_if_the_server_hides_its_standbys(server, store, monkeypatch):
    monkeypatch.setattr(standby, "_ABSENT_SECONDS", 0)
    monkeypatch.setattr(standby, "find_hidden_views", AsyncMock(return_value={"pg_stat_replication"}))
    await require_standby(server, "away")
    waiting = asyncio.create_task(write(store, "first"))
    await until(lambda: count_waiting(server) == 1, "the commit waits")
    assert "standby_lost" not in await list_alerts(store)
    monkeypatch.setattr(standby, "_LOST_SECONDS", 0)
    assert "standby_lost" in await list_alerts(store)
    await require_standby(server, "")
    await waiting


@pytest.fixture
async def connected_standby(server, tmp_path):
    """Provide the process of a synchronous standby that only stores the log."""
    primary = Counted(server.facts["url"])
    [(programs,)] = primary.rows("SELECT setting FROM pg_config WHERE name = 'BINDIR'")
    command = [f"{programs}/pg_receivewal", "--synchronous", "--directory", tmp_path, "--dbname", server.facts["url"]]
    # The variables of an unpacked server say where its libraries are.
    process = await asyncio.create_subprocess_exec(*command, env=variables_of(server))
    try:
        await until(lambda: primary.number("SELECT count(flush_lsn) FROM pg_stat_replication"), "it streams")
        await require_standby(server, "pg_receivewal")
        yield process
    finally:
        process.kill()
        await process.wait()
        await require_standby(server, "")


async def test_a_connected_standby_may_be_slow_but_not_silent(server, store, connected_standby, monkeypatch):
    monkeypatch.setattr(standby, "_ABSENT_SECONDS", 0)
    connected_standby.send_signal(signal.SIGSTOP)
    writes = []
    for name in ("first", "second"):
        writes.append(asyncio.create_task(write(store, name)))
        await until(lambda: count_waiting(server) == len(writes), "the commit waits")
    assert (await Browser(health_app(store, dict, None)).get("/ready")).status == 200
    assert "standby_lost" not in await list_alerts(store)

    monkeypatch.setattr(standby, "_LOST_SECONDS", 0)
    assert "standby_lost" in await list_alerts(store)
    connected_standby.send_signal(signal.SIGCONT)
    await asyncio.gather(*writes)
    assert "standby_lost" not in await list_alerts(store)


async def test_the_result_of_a_slow_trial_write_does_not_outlast_the_outage(store, monkeypatch):
    probe = WriteProbe(store, patience_seconds=0)
    is_failing = asyncio.Event()

    async def fail(_):
        await is_failing.wait()
        raise StoreAway("The database is unavailable.")

    with monkeypatch.context() as patch:
        patch.setattr(store, "write", fail)
        await probe.require_writable(now())
        is_failing.set()
        assert isinstance(await probe._trial, StoreAway)
    probe.patience_seconds = None
    await probe.require_writable(now())


async def test_on_a_standby_a_process_waits_and_a_command_fails(server, store, connect):
    [(folder,)] = Counted(server.facts["url"]).rows("SELECT current_setting('data_directory')")
    await asyncio.to_thread(server.stop)
    signal_file = Path(folder, "standby.signal")
    signal_file.touch()
    await asyncio.to_thread(server.start)

    ready = await Browser(health_app(store, dict, None)).get("/ready")
    assert (ready.status, "not accepting writes" in ready.text) == (503, True)
    async with AsyncExitStack() as stack:
        with pytest.raises(Misconfigured, match="it is a standby"):
            await stack.enter_async_context(open_migrated_store(connect, 60, waits_for_primary=False))
        with pytest.raises(StoreAway, match="it is a standby"):  # With this error's exit code, systemd tries again.
            await stack.enter_async_context(open_migrated_store(connect, 0))
        with capture_logs() as log:
            starting = asyncio.create_task(stack.enter_async_context(open_migrated_store(connect, 60)))
            await until(lambda: "it is a standby" in str(log), "the process says why it waits")
        await execute(server, "SELECT pg_promote()")
        await write(await starting, "promoted")
