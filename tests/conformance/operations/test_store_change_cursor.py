"""Every captured change is taken once and in order, and the changes that are taken already are not read again."""

import json
from dataclasses import replace
from datetime import UTC, datetime

import asyncpg
import pytest

from store.engines.postgres import open_postgres
from store.recovery import changes
from store.recovery.change_cursor import ChangeCursor, advance
from store.statements import statements
from tests.helpers.databases import change, rows
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.record_format import ChangeRecord, LineReader

KEYS = {"k1": bytes(32)}
PAGE = 3


def capture(*texts):
    return "INSERT INTO journal_changes (change) VALUES " + ", ".join(f"('{text}')" for text in texts)


def without_numbers(lines):
    return [line.split(" ", 1)[1] for line in lines]


async def take_all(tx):
    return [without_numbers(page) async for page in changes.take_all(tx)]


class PublishingStore:
    """A store, and a process that publishes its changes."""

    def __init__(self, store):
        self.store, self.published = store, []
        self.writer = ChangeRecordWriter(store, KEYS, lambda: datetime(2026, 3, 2, tzinfo=UTC), self._send)

    async def _send(self, box):
        if box:
            self.published += without_numbers(LineReader().read(ChangeRecord.opened(box, KEYS)))
        return True

    async def poll(self):
        """Look at the database often enough for the cursor to pass all that it may."""
        for _ in range(4):
            await self.writer.run_once()


@pytest.fixture
async def site(fresh_postgres_url):
    store = await open_postgres(fresh_postgres_url, connections=2)
    try:
        yield PublishingStore(store)
    finally:
        await store.close()


@pytest.fixture
async def other(fresh_postgres_url):
    """Provide the connection of another process."""
    connection = await asyncpg.connect(fresh_postgres_url)
    yield connection
    await connection.close()


@pytest.fixture
def small_pages(monkeypatch):
    monkeypatch.setattr(changes, "PAGE", PAGE)


@pytest.mark.parametrize("count", [1, PAGE, PAGE + 1, 2 * PAGE, 3 * PAGE + 1])
async def test_all_changes_are_taken_in_order_and_in_pages(store, small_pages, count):
    texts = [f"change {number}" for number in range(count)]
    await change(store, capture(*texts))

    assert await store.write(take_all) == [texts[start : start + PAGE] for start in range(0, count, PAGE)]
    assert await store.write(take_all) == []


async def test_a_transaction_that_commits_between_two_pages_is_left_whole(site, other, small_pages):
    await other.execute(f"BEGIN; {capture('late 1')}")
    await change(site.store, capture(*"abcdefg"))
    await other.execute(capture("late 2"))
    await change(site.store, capture("h"))

    async def take_around_the_commit(tx):
        taken = []
        async for page in changes.take_all(tx):
            taken += without_numbers(page)
            if "d" in without_numbers(page):
                await other.execute("COMMIT")
        return taken

    assert await site.store.write(take_around_the_commit) == [*"abcdefgh"]
    assert await site.store.write(take_all) == [["late 1", "late 2"]]


async def test_a_change_that_commits_after_higher_numbers_is_published(site, other):
    await site.poll()
    await other.execute(f"BEGIN; {capture('slow')}")
    await change(site.store, capture("quick"))
    await site.poll()
    await other.execute("COMMIT")
    await site.poll()

    assert site.published == ["quick", "slow"]


async def test_the_cursor_stops_before_a_waiting_change_and_passes_one_that_was_rolled_back(site, other):
    await other.execute(f"BEGIN; {capture('rolled back')}; ROLLBACK")
    await change(site.store, capture("waiting"))
    [(waiting_no,)] = await rows(site.store, "SELECT no FROM journal_changes")
    cursor = ChangeCursor()
    for _ in range(3):
        cursor = await advance(site.store, cursor)
    assert cursor.taken_to == waiting_no - 1

    await site.store.write(take_all)
    assert (await advance(site.store, cursor)).taken_to == waiting_no


async def test_the_cursor_stays_at_0_on_sqlite_only(store, store_url):
    await change(store, capture("taken"))
    await store.write(take_all)
    cursor = await advance(store, await advance(store, ChangeCursor()))

    assert cursor.taken_to == (1 if store_url.startswith("postgres") else 0)


@pytest.mark.parametrize("earlier", [{"server": "the old primary"}, {"note_no": 9}, {"issued_to": 9}])
async def test_the_cursor_begins_again_when_the_database_has_gone_back(site, earlier):
    await change(site.store, capture("taken"))
    await site.store.write(take_all)
    cursor = await advance(site.store, await advance(site.store, ChangeCursor()))

    assert (await advance(site.store, cursor)).taken_to == 1
    assert (await advance(site.store, replace(cursor, **earlier))).taken_to == 0


@pytest.mark.parametrize(("server", "note_no", "position"), [("a", 5, 70), ("a", 6, 70), ("a", 4, 0), ("b", 5, 0)])
def test_a_commit_ignores_the_cursor_when_the_database_has_gone_back(server, note_no, position):
    assert ChangeCursor("a", note_no=5, taken_to=70).position_on(server, note_no) == position


@pytest.mark.long
async def test_a_process_with_a_low_priority_publishes_only_what_no_other_process_takes(store):
    worker, scheduler = PublishingStore(store), PublishingStore(store)
    await worker.writer.flush()
    await scheduler.writer.flush()
    for text in "abc":
        await change(store, capture(text))
        await scheduler.writer.run_once_as_fallback()
        await worker.writer.run_once()
    assert (worker.published, scheduler.published) == ([*"abc"], [])

    await change(store, capture("left behind"))
    await scheduler.writer.run_once_as_fallback()
    await scheduler.writer.run_once_as_fallback()
    assert scheduler.published[-1] == "left behind"


async def count_pages_read(connection, after):
    sql = statements("postgres")["journal.take_changes"].sql
    explained = await connection.fetchval(f"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) {sql}", after, changes.PAGE)
    plan = json.loads(explained)[0]["Plan"]
    return plan["Shared Hit Blocks"] + plan["Shared Read Blocks"]


async def test_a_commit_does_not_read_the_changes_that_an_open_snapshot_keeps(site, other, monkeypatch):
    await site.poll()
    await other.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM journal_changes")
    await change(
        site.store, "INSERT INTO journal_changes (change) SELECT repeat('x', 900) FROM generate_series(1, 5000)"
    )
    await site.poll()
    await change(site.store, "VACUUM ANALYZE journal_changes")
    pages_read = []

    async def count_instead(tx, *, after):
        pages_read.extend([await count_pages_read(tx._connection, position) for position in (0, after)])
        return []

    monkeypatch.setattr(changes, "take", count_instead)
    await site.store.write(site.writer.seal_within)

    without_cursor, with_cursor = pages_read
    assert len(site.published) == 5000
    assert with_cursor < 20 < 500 < without_cursor
