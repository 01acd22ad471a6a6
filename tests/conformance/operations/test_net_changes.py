"""A recovery writes only the result of a series of changes, and leaves the same rows."""

from random import Random

import pytest

from store.contract import is_postgres
from store.recovery import changes, net_changes
from tests.helpers.databases import rows

INBOX = "SELECT * FROM inbox ORDER BY seq"


def insert(seq, message_id):
    return f"""INSERT INTO inbox (seq, sender, message_id, kind, digest, body_bytes, state, traceparent, received_at)
        VALUES ({seq}, 'portal', '{message_id}', '', '', 0, 'done', '', '')"""


async def capture_and_lose(store, statements):
    """Return the changes that the statements make to an inbox of two messages, and its last rows. Put back the first rows."""
    backup = ["DELETE FROM inbox", insert(0, 0), insert(1, 1)]

    async def execute(statements):
        async def unit(tx):
            for sql in statements:
                await tx.execute(sql)

        await store.write(unit)

    await execute(backup)
    await store.write(changes.start_capturing)
    await execute(statements)
    lines, lost_rows = await store.write(changes.take), await rows(store, INBOX)
    await execute(backup)
    await store.write(changes.discard_captured)
    return lines, lost_rows


async def recover(store, lines):
    tables = await store.read(changes.tables)
    await store.write(lambda tx: net_changes.apply(tx, tables, lines))
    return await rows(store, INBOX)


def iter_random_changes(chance):
    """Insert, delete and renumber a few rows, and pass their unique message IDs around."""
    ids = {0: 0, 1: 1}
    for _ in range(300):
        seq, other_seq = chance.sample(range(5), 2)
        free_id = chance.choice(sorted(set(range(6)) - set(ids.values())))
        if seq not in ids:
            ids[seq] = free_id
            yield insert(seq, free_id)
        elif other_seq not in ids:
            ids[other_seq] = ids.pop(seq)
            yield f"UPDATE inbox SET seq = {other_seq} WHERE seq = {seq}"
        elif chance.random() < 0.3:
            del ids[seq]
            yield f"DELETE FROM inbox WHERE seq = {seq}"
        else:
            ids[seq] = free_id
            yield f"UPDATE inbox SET message_id = '{free_id}' WHERE seq = {seq}"


@pytest.mark.long
@pytest.mark.parametrize("batch_characters", [2_000, 10**6])
async def test_the_rows_equal_the_lost_ones_wherever_a_batch_ends(store, monkeypatch, batch_characters):
    lines, lost_rows = await capture_and_lose(store, iter_random_changes(Random(batch_characters)))
    monkeypatch.setattr(net_changes, "_BATCH_CHARACTERS", batch_characters)
    monkeypatch.setattr(changes, "PAGE", 3)
    assert await recover(store, lines) == lost_rows != []


async def test_a_row_that_changes_often_is_written_once(store):
    lines, lost_rows = await capture_and_lose(
        store, ["UPDATE inbox SET body_bytes = body_bytes + 1 WHERE seq = 1"] * 500
    )
    assert await recover(store, lines) == lost_rows
    assert [line.split()[1] for line in await store.write(changes.take)] == ["-inbox", "+inbox"]


async def test_every_key_identifies_a_row(store, store_url):
    """A row with NULL in its key could not be found again."""
    query = (
        """SELECT t.name, c.name FROM sqlite_master AS t, pragma_table_info(t.name) AS c WHERE c."notnull" OR c.pk"""
    )
    if is_postgres(store_url):
        query = "SELECT table_name, column_name FROM information_schema.columns WHERE is_nullable = 'NO'"
    tables = (await store.read(changes.tables)).values()
    assert [table.name for table in tables if not table.key] == []
    assert {(table.name, column) for table in tables for column in table.key} - set(await rows(store, query)) == set()
