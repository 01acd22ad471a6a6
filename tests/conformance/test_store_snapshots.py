"""A long read holds little memory, and keeps its transaction alive."""

import tracemalloc

import pytest

from store.contract import Store
from store.operations import cross_check
from store.paging import iter_table
from store.registration import document_files
from tests.helpers.databases import rows

pytestmark = pytest.mark.concurrent


async def measure_kept_bytes(store, read):
    """Return the memory that a snapshot holds after it has been read."""

    async def read_twice(tx):
        await read(tx, 1)  # This prepares the statements.
        tracemalloc.start()
        try:
            await read(tx, 20)
            return tracemalloc.get_traced_memory()[0]
        finally:
            tracemalloc.stop()

    return await store.read(read_twice)


async def test_a_snapshot_does_not_keep_the_files_that_it_has_read(store: Store) -> None:
    for number in range(20):
        part = document_files.StoredPart("a", number, is_last=False, key_id="k", content=bytes(100_000))
        await store.write(lambda tx, part=part: document_files.put_part(tx, part))

    async def read(tx, count):
        for number in range(count):
            assert await document_files.get_part(tx, "a", number)

    assert await measure_kept_bytes(store, read) < 500_000


async def test_a_snapshot_does_not_keep_the_pages_that_it_has_read(store: Store) -> None:
    marks = [(f"K{number:03}", 0, "x" * 50_000) for number in range(40)]
    await store.write(lambda tx: tx.insert_all("treatments.mark", marks))

    async def read(tx, count):
        pages = iter_table(tx, "stale_patients", page=2)
        for _ in range(count):
            assert await anext(pages)

    assert await measure_kept_bytes(store, read) < 500_000


@pytest.mark.parametrize("store_url", ["postgres"], indirect=True)
async def test_a_long_comparison_does_not_leave_its_snapshot_idle(store: Store, monkeypatch) -> None:
    monkeypatch.setattr(cross_check, "_BATCH_ROWS", 20)
    idle_since = (
        "SELECT state_change FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in %'"
    )

    async def compare(tx):
        with cross_check.open_cross_check(tx) as check:
            for number in range(80):
                check.expect((number,), label=0, number=number)
            return {moment async for _ in check.iter_unconfirmed() for moment in await rows(store, idle_since)}

    assert len(await store.read(compare)) > 1
