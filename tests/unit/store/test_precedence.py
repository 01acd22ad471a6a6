"""People get SQLite's writer and reader before bulk work does, and bulk work still ends."""

import asyncio
import sqlite3
import threading
from contextlib import closing

import pytest

from store.background import foreground, is_busy
from store.precedence import Precedence, bulk_work
from store.sqlite import open_sqlite
from workers.bootstrap import consumers_of, processor_of
from workers.consuming.quarantine import Quarantine
from workers.runtime.process import Watchdog
from workers.settings import load_settings


@pytest.fixture
async def sqlite(tmp_path):
    store = await open_sqlite(tmp_path / "pmp.db")
    yield store
    await store.close()


def held():
    """Return a unit that keeps its thread, the event that it has begun, and the event that ends it."""
    begun, ends = threading.Event(), threading.Event()

    async def unit(tx):
        begun.set()
        assert ends.wait(20)

    return unit, begun, ends


async def test_a_person_waits_for_one_bulk_write_however_many_came_before(sqlite):
    order = []

    def write(name):
        async def unit(tx):
            order.append(name)

        return asyncio.create_task(sqlite.write(unit))

    unit, begun, ends = held()
    with bulk_work():
        tasks = [asyncio.create_task(sqlite.write(unit)), write("import"), write("projection")]
    await asyncio.to_thread(begun.wait, 20)
    tasks += [write("login"), write("history")]
    await asyncio.sleep(0)
    ends.set()
    await asyncio.gather(*tasks)
    assert order == ["login", "history", "import", "projection"]


async def test_the_long_read_of_a_job_delays_neither_people_nor_files(sqlite):
    unit, begun, ends = held()
    with bulk_work(reads_long=True):
        job = asyncio.create_task(sqlite.read(unit))
    await asyncio.to_thread(begun.wait, 20)

    async def is_job_running(tx):
        return not job.done()

    assert await sqlite.read(is_job_running)
    with bulk_work():
        assert await sqlite.read(is_job_running)
    ends.set()
    await job


@pytest.mark.parametrize("number", [0, 64, 200])
async def test_a_long_read_gives_way_between_its_rows(sqlite, monkeypatch, number):
    pauses = []
    await sqlite.migrate()
    marks = [(str(one),) for one in range(number)]
    await sqlite.write(lambda tx: tx.execute("INSERT INTO queue_marks (queue, read_to) VALUES (?, '')", marks))
    monkeypatch.setattr("store.sqlite.give_way", lambda: pauses.append(None))
    found = await sqlite.read(lambda tx: tx.rows("backlog.marks"))
    assert sorted((row["queue"],) for row in found) == sorted(marks)
    assert len(pauses) > number // 100


async def test_a_job_does_not_read_during_a_bulk_write(sqlite):
    await sqlite.migrate()
    unit, begun, ends = held()
    with bulk_work(reads_long=True):
        file = asyncio.create_task(sqlite.write(unit))
        await asyncio.to_thread(begun.wait, 20)
        job = asyncio.create_task(sqlite.read(lambda tx: tx.rows("backlog.marks")))
    done, _ = await asyncio.wait([job], timeout=0.05)
    ends.set()
    await asyncio.gather(file, job)
    assert not done


async def test_a_bulk_write_waits_for_a_request_that_has_not_reached_the_store(sqlite):
    order = []

    async def write(name):
        async def unit(tx):
            order.append(name)

        await sqlite.write(unit)

    sqlite._precedence._credit_seconds = 20
    with foreground():
        with bulk_work():
            file = asyncio.create_task(write("file"))
        await asyncio.wait([file], timeout=0.05)
        await write("login")
    await file
    assert order == ["login", "file"]


async def test_bulk_work_goes_on_although_people_never_pause():
    precedence, turns = Precedence(), 0
    with precedence.urgent():
        async with asyncio.timeout(20):
            for _ in range(3):
                async with precedence.bulk_turn():
                    await asyncio.sleep(0.005)
                    turns += 1
    assert turns == 3


async def test_a_person_passes_a_bulk_write_that_waits_for_another_process(sqlite):
    order = []

    async def write(name):
        async def unit(tx):
            order.append(name)

        await sqlite.write(unit)

    with closing(sqlite3.connect(sqlite.path, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        with bulk_work():
            file = asyncio.create_task(write("file"))
        await asyncio.wait([file], timeout=0.05)
        login = asyncio.create_task(write("login"))
        await asyncio.wait([login], timeout=0.3)
    await asyncio.gather(file, login)
    assert order == ["login", "file"]


async def test_a_request_is_in_the_foreground_from_its_delivery_on(sqlite, monkeypatch):
    seen, settings = [], load_settings()

    async def process(self, deliveries):
        seen.append(is_busy())

    monkeypatch.setattr("store.background._foreground.quiet_at", 0.0)
    monkeypatch.setattr(Quarantine, "process", process)
    consumers = consumers_of(settings, processor_of(settings, sqlite, None), Watchdog(20))
    await next(one for one in consumers if one.queue == "pmp.logins")._handle([])
    assert seen == [True]
