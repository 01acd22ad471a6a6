"""A command's reads have no time limit, and end when it is interrupted. Everything else keeps its limits."""

import asyncio
import threading

import pytest

from frontends.cli.app import open_existing_store
from messages.errors import StoreTooSlow
from store.contract import is_postgres
from store.statements import _statement
from tests.helpers.databases import rows
from workers.factory import open_store
from workers.settings import load_settings

pytestmark = pytest.mark.concurrent

ENDLESS = "WITH RECURSIVE endless(n) AS (SELECT 1 UNION ALL SELECT n FROM endless) SELECT count(*) FROM endless"


async def query(tx, sql="SELECT pg_sleep(5)"):
    tx._statements = {"slow": _statement("slow", sql, tx.engine)}
    return await tx.rows("slow")


async def test_only_a_commands_read_outlasts_both_time_limits(fresh_postgres_url, monkeypatch):
    monkeypatch.setattr("store.engines.postgres._COMMAND_SECONDS", 3.5)
    settings = load_settings(store=f"{fresh_postgres_url}?statement_timeout=3000")
    async with open_existing_store(settings) as store:
        assert len(await store.read(query)) == 1
        with pytest.raises(StoreTooSlow):
            await store.write(query)
    async with open_store(settings) as store:
        with pytest.raises(StoreTooSlow):
            await store.read(query)


async def test_an_interrupted_command_ends_its_statement(store, store_url):
    has_begun = threading.Event()
    running = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"

    async def read_forever(tx):
        has_begun.set()
        await query(tx, "SELECT pg_sleep(600)" if is_postgres(store_url) else ENDLESS)

    async def run_command():
        async with open_existing_store(load_settings(store=store_url)) as own_store:
            await own_store.read(read_forever)

    command = asyncio.create_task(run_command())
    async with asyncio.timeout(30):
        assert await asyncio.to_thread(has_begun.wait, 20)
        while is_postgres(store_url) and not await rows(store, running):
            pass
        command.cancel()
        await asyncio.wait([command])
    assert command.cancelled()
    if is_postgres(store_url):
        assert await rows(store, running) == []
