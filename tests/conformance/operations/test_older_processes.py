"""A starting service does not migrate the database while an older release is running."""

import asyncio
from datetime import timedelta

import pytest
from structlog.testing import capture_logs

from store.engines import age
from store.operations import flow
from tests.helpers.databases import change
from tests.helpers.site import until
from workers.factory import now
from workers.settings import load_settings
from workers.startup.process import open_process

pytestmark = pytest.mark.concurrent
REPEATABLE = "0740_backups_watched"


async def write_heartbeat(store, *, minutes_ago=0, is_stopped=False):
    seen_at = now() - timedelta(minutes=minutes_ago)
    process = flow.Process("app2:7", ("web",), "0.11.0", seen_at, seen_at, {}, is_stopped)
    await store.write(lambda tx: flow.write_heartbeat(tx, process, {}))


async def test_a_service_waits_says_why_and_migrates_after_the_stop(store, store_url, monkeypatch):
    async def start():
        async with open_process(load_settings(store=store_url, store_patience_seconds=0)):
            pass

    monkeypatch.setattr("workers.startup._older_processes._POLL_SECONDS", 0.01)
    await change(store, f"DELETE FROM migrations WHERE name = '{REPEATABLE}'")
    await write_heartbeat(store)
    with capture_logs() as logs:
        starting = asyncio.create_task(start())
        await until(lambda: len(logs) > 1 or starting.done(), "the service waits")
    assert "app2:7 (0.11.0)" in logs[-1]["reason"]
    assert REPEATABLE not in await store.read(age.applied_migrations)
    await write_heartbeat(store, is_stopped=True)
    await starting
    assert REPEATABLE in await store.read(age.applied_migrations)


async def test_only_a_pending_migration_waits_and_only_for_a_recent_heartbeat(store):
    async def is_blocked(minutes_ago):
        await write_heartbeat(store, minutes_ago=minutes_ago)
        return bool(await store.read(lambda tx: age.list_migration_blockers(tx, now(), timedelta(minutes=2))))

    assert not await is_blocked(0)
    await change(store, f"DELETE FROM migrations WHERE name = '{REPEATABLE}'")
    assert [await is_blocked(minutes) for minutes in (3, 1, -1, -1000)] == [False, True, True, False]
