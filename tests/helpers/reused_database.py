"""Lend one PostgreSQL database to test after test. To empty it costs less than half as much as a new one."""

import asyncio
from contextlib import ExitStack, contextmanager

import asyncpg

from tests.helpers.servers import fresh_database

_OURS = "relnamespace = 'public'::regnamespace"
_CATALOGS = [
    f"pg_{name}" for name in "namespace class attribute constraint trigger proc statistic db_role_setting".split()
]
"""Any change of a definition or of the planner's statistics writes or deletes a row of these catalogs."""
_FILLED = f"SELECT relname FROM pg_class WHERE {_OURS} AND relkind = 'r' AND pg_relation_size(oid) > 0"
_DRAWN = f"""
    SELECT oid, pg_sequence_last_value(oid) FROM pg_class
    WHERE {_OURS} AND CASE relkind WHEN 'S' THEN pg_sequence_last_value(oid) IS NOT NULL END
"""
_OTHERS = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"


class ReusedDatabase:
    """A database is replaced if a test failed to close a session or changed more than rows."""

    def __init__(self, server):
        self._server, self._stack, self._url = server, ExitStack(), None

    @contextmanager
    def lent(self):
        """Provide the address of a database that equals the template."""
        if self._url is None:
            self._create()
        is_as_new = False
        try:
            yield self._url
            is_as_new = self._runner.run(self._empty())
        finally:
            if not is_as_new:
                self.close()

    def close(self):
        self._url = None
        self._stack.close()

    def _create(self):
        url = self._stack.enter_context(fresh_database(self._server))
        self._runner = self._stack.enter_context(asyncio.Runner(loop_factory=asyncio.new_event_loop))
        self._runner.run(self._remember(url))
        self._stack.callback(lambda: self._runner.run(self._connection.close()))
        self._url = url

    async def _remember(self, url):
        self._connection = connection = await asyncpg.connect(url)
        self._first_rows = {
            table: await connection.fetchval(f"SELECT json_agg(one) FROM {table} AS one")
            for (table,) in await connection.fetch(_FILLED)
        }
        self._first_numbers = dict(await connection.fetch(_DRAWN))
        self._versions = await self._read_versions([*_CATALOGS, *self._first_rows])

    async def _read_versions(self, tables):
        """Return a number for each table that changes with any of its rows. Transaction 1 wrote PostgreSQL's built-in ones."""
        sums = ", ".join(f"(SELECT sum(xmin::text::bigint) FROM {name} WHERE xmin <> 1) AS {name}" for name in tables)
        return dict(await self._connection.fetchrow(f"SELECT {sums}"))

    async def _list_changed(self, tables):
        versions = await self._read_versions(tables)
        return [table for table in tables if versions[table] != self._versions[table]]

    async def _empty(self):
        """Put back the first rows and numbers. Return False if that would not be enough."""
        connection = self._connection
        if not await self._is_alone() or await self._list_changed(_CATALOGS):
            return False
        changed = await self._list_changed(self._first_rows)
        filled = {table for (table,) in await connection.fetch(_FILLED)} - self._first_rows.keys()
        if filled or changed:
            await connection.execute(f"TRUNCATE {', '.join([*filled, *changed])}")
        for table in changed:
            await connection.execute(
                f"INSERT INTO {table} SELECT * FROM json_populate_recordset(NULL::{table}, $1)", self._first_rows[table]
            )
        for sequence in dict(await connection.fetch(_DRAWN)) | self._first_numbers:
            last = self._first_numbers.get(sequence)
            await connection.execute("SELECT setval($1::oid, $2, $3)", sequence, last or 1, last is not None)
        self._versions |= await self._read_versions(["pg_class", *changed])  # TRUNCATE changes no other catalog.
        return True

    async def _is_alone(self):
        """A closed session needs a moment to end."""
        for _ in range(20):
            if not await self._connection.fetchval(_OTHERS):
                return True
            await asyncio.sleep(0.005)
        return False
