"""A managed upgrade publishes all tables, and PostgreSQL then rejects the updates of a table without a replica identity."""

import asyncpg
import pytest

from messages.errors import StoreAway
from store.engines.postgres import open_postgres
from store.messaging import outbox
from tests.helpers.postgres import list_tables_without_replica_identity


async def test_every_table_has_a_replica_identity(fresh_postgres_url):
    """Give a new table a primary key."""
    assert await list_tables_without_replica_identity(fresh_postgres_url) == []


async def test_a_rejected_change_is_named_by_its_sqlstate_and_statement(fresh_postgres_url):
    administrator = await asyncpg.connect(fresh_postgres_url)
    store = await open_postgres(fresh_postgres_url)
    try:
        await administrator.execute("CREATE PUBLICATION p FOR ALL TABLES; ALTER TABLE outbox REPLICA IDENTITY NOTHING")
        await administrator.execute("UPDATE dispensations SET state = 'voided'")
        assert await list_tables_without_replica_identity(fresh_postgres_url) == ["outbox"]
        with pytest.raises(StoreAway, match=r"SQLSTATE 55000, statement outbox\.hold_mails\)"):
            await store.write(outbox.hold_mails)
    finally:
        await store.close()
        await administrator.close()
