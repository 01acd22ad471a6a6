"""A large transaction packs its changes without the journal's lock, and the journal stays complete and in order."""

import asyncio
from datetime import UTC, datetime

import asyncpg
import pytest

from messages.errors import StoreAway
from store.engines.postgres import open_postgres
from store.recovery import changes
from tests.helpers.databases import rows
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.record_format import ChangeRecord, LineReader

pytestmark = pytest.mark.concurrent

KEYS = {"k1": bytes(32)}
OWN = [f"own {number}" for number in range(7)]


def capture(*texts):
    return "INSERT INTO journal_changes (change) VALUES " + ", ".join(f"('{text}')" for text in texts)


@pytest.fixture
async def store(fresh_postgres_url, monkeypatch):
    monkeypatch.setattr(changes, "PAGE", 3)
    store = await open_postgres(fresh_postgres_url, connections=3)
    yield store
    await store.close()


@pytest.fixture
async def other(fresh_postgres_url):
    """Provide the connection of another process."""
    connection = await asyncpg.connect(fresh_postgres_url)
    yield connection
    await connection.close()


@pytest.fixture
def journal():
    """Provide the published change records by their numbers."""
    return {}


@pytest.fixture
async def writers(store, journal):
    """Provide the writers of a bulk process and of a process that replies to users."""

    async def send(box):
        if box:
            record = ChangeRecord.opened(box, KEYS)
            journal[record.no] = record
        return True

    bulk, replying = (
        ChangeRecordWriter(store, KEYS, lambda: datetime(2026, 3, 2, tzinfo=UTC), send, packs_early=packs_early)
        for packs_early in (True, False)
    )
    await bulk.flush()
    await replying.flush()
    return bulk, replying


def while_packing(monkeypatch, act):
    """Run ``act`` after the large transaction has taken its first page of changes."""
    take_listed = changes.take_listed

    async def take_with_pause(tx, numbers):
        monkeypatch.setattr(changes, "take_listed", take_listed)
        pages = take_listed(tx, numbers)
        yield await anext(pages)
        await asyncio.wait_for(act(), 20)
        async for page in pages:
            yield page

    monkeypatch.setattr(changes, "take_listed", take_with_pause)


async def test_others_reply_meanwhile_and_their_changes_come_first(store, other, writers, journal, monkeypatch):
    bulk, replying = writers

    async def reply():
        await replying.flush()
        await other.execute(capture("unsealed"))

    async def store_file(tx):
        await tx.execute(capture(*OWN[:2]))
        await other.execute(capture("sealed"))  # Its transaction is younger than ours, and its number is among ours.
        for sql in ("SAVEPOINT part", capture(*OWN[2:]), "RELEASE part"):
            await tx.execute(sql)
        return await bulk.seal_within(tx)

    while_packing(monkeypatch, reply)
    await bulk.publish(await store.write(store_file))

    records = [journal[number] for number in sorted(journal)]
    assert [record.after for record in records[1:]] == [record.note_id for record in records[:-1]]
    lines = [line.split(" ", 1)[1] for record in records for line in LineReader().read(record)]
    assert lines == ["sealed", "unsealed", *OWN]
    assert not await rows(store, "SELECT no FROM journal_changes")


async def test_nothing_is_committed_if_the_journal_stops_meanwhile(store, other, writers, monkeypatch):
    bulk, _ = writers

    async def store_file(tx):
        await tx.execute(capture(*OWN))
        return await bulk.seal_within(tx)

    while_packing(monkeypatch, lambda: other.execute("UPDATE journal_head SET format = 0"))
    with pytest.raises(StoreAway):
        await store.write(store_file)
