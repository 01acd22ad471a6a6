"""Slow readers and busy writers leave SQLite's file to the others."""

import asyncio
import threading
from types import SimpleNamespace

import pytest

from store.engines import sqlite
from store.engines.long_reads import long_reads
from store.engines.sqlite import open_sqlite


@pytest.fixture
async def stores(tmp_path):
    """Provide two stores on one file, as two processes have them."""
    opened = [await open_sqlite(tmp_path / "pmp.db") for _ in range(2)]
    yield opened
    for store in opened:
        await store.close()


async def test_a_long_read_delays_no_other(stores):
    begun, ends = threading.Event(), threading.Event()

    async def slow(tx):
        begun.set()
        assert ends.wait(20)

    async def is_job_running(tx):
        return not job.done()

    with long_reads():
        job = asyncio.create_task(stores[0].read(slow))
    await asyncio.to_thread(begun.wait, 20)
    assert await stores[0].read(is_job_running)
    ends.set()
    await job


async def test_another_process_gets_the_lock_between_writes_that_follow_each_other(stores, monkeypatch):
    order, begun, has_logged_in = [], threading.Event(), threading.Event()

    def sleep(seconds):
        if seconds > sqlite._RETRY_SECONDS:  # In such a pause, a process that waits for the lock tries again.
            assert has_logged_in.wait(20)

    clock = SimpleNamespace(now=100.0, monotonic=lambda: clock.now, sleep=sleep)
    monkeypatch.setattr(sqlite, "time", clock)

    async def step(tx):
        begun.set()
        clock.now += 2 * sqlite._HELD_SECONDS_MAX
        order.append("step")

    async def login(tx):
        order.append("login")
        has_logged_in.set()

    steps = asyncio.gather(*(stores[0].write(step) for _ in range(30)))
    await asyncio.to_thread(begun.wait, 20)
    await stores[1].write(login)
    await steps
    assert order == ["step", "login"] + 29 * ["step"]
