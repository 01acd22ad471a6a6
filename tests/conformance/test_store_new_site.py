"""On PostgreSQL, a new site's tiny tables make no file slow, and a deadlock is not called an outage."""

import asyncpg
import pytest

from messages.errors import StoreAway
from store.accounts import prescriber_numbers
from store.dispensing import dispensations
from store.engines._postgres_errors import translate_errors
from store.engines.postgres import open_postgres
from tests.helpers.databases import change
from tests.helpers.people import open_account
from tests.helpers.plans import insert_records


@pytest.fixture
async def one_session(fresh_postgres_url):
    store = await open_postgres(fresh_postgres_url, connections=1)
    yield store
    await store.close()


async def count_rows_read(store, table, read):
    """Return how many rows of a table a read has fetched, with or without an index."""
    query = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = $1"

    async def count(tx):
        before = await tx._connection.fetchval(query, table)
        await read(tx)
        return await tx._connection.fetchval(query, table) - before

    return await store.read(count)


@pytest.mark.parametrize("fill_count", [1, 22, 60])
async def test_a_plan_for_a_tiny_table_does_not_scan_it_for_each_record_of_the_first_file(one_session, fill_count):
    await change(one_session, f"{insert_records(1, fill_count, seq='number')}; ANALYZE dispensations")
    for seq in range(10):  # The server keeps a plan after its fifth use.
        await one_session.read(lambda tx, seq=seq: dispensations.find_possible_repeats(tx, [seq]))
    await change(one_session, insert_records(1_001, 2_000, seq="100"))
    assert (
        await count_rows_read(one_session, "dispensations", lambda tx: dispensations.find_possible_repeats(tx, [100]))
        < 5_000
    )


async def test_a_few_registrations_are_not_read_for_each_prescriber_of_a_file(one_session):
    for number in range(40):
        await open_account(one_session, f"D{number}", dea=f"AB{number:07}")
    await change(one_session, "ANALYZE")
    numbers = [f"AB{number:07}" for number in range(400)]
    rows_read = await count_rows_read(
        one_session, "registrations", lambda tx: prescriber_numbers.load_holder_roles(tx, numbers)
    )
    assert 40 <= rows_read < 400


async def test_a_deadlock_is_repeated_like_an_outage_but_is_not_called_one():
    async def lose():
        raise asyncpg.DeadlockDetectedError

    with pytest.raises(StoreAway, match="PostgreSQL is running, but two transactions conflicted"):
        await translate_errors(lose(), "PostgreSQL")
