"""Pause one transaction on PostgreSQL after each of its statements, and run other work meanwhile."""

import asyncio
from dataclasses import dataclass, field

from store.contract import Transaction
from tests.helpers.databases import change, rows

_COLUMNS = """
    SELECT relname, string_agg(quote_ident(attname), ', ') FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
    WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
    GROUP BY relname
"""
_WAITERS = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"


@dataclass
class PausingStore:
    """A store whose write transactions stop after so many statements in all, until ``resumed`` is set."""

    store: object
    statements_left: int
    paused: asyncio.Event = field(default_factory=asyncio.Event)
    resumed: asyncio.Event = field(default_factory=asyncio.Event)

    async def read(self, unit):
        return await self.store.read(unit)

    async def write(self, unit):
        return await self.store.write(lambda tx: unit(_PausingTransaction(tx, self)))

    async def count(self, statement):
        result = await statement
        self.statements_left -= 1
        if self.statements_left == 0:
            self.paused.set()
            await self.resumed.wait()
        return result


class _PausingTransaction(Transaction):
    def __init__(self, tx, store):
        self._tx, self._store = tx, store

    @property
    def writes(self):
        return self._tx.writes

    async def rows(self, statement, **values):
        return await self._store.count(self._tx.rows(statement, **values))

    async def run(self, statement, **values):
        return await self._store.count(self._tx.run(statement, **values))

    async def insert_all(self, statement, rows):
        return await self._store.count(self._tx.insert_all(statement, rows))


async def wait_until_done_or_blocked(store, task):
    """Return when the task has ended, or a session waits for a lock."""
    while not task.done() and not await rows(store, _WAITERS):
        await asyncio.wait([task], timeout=0.002)


async def interleave(store, first, second, *, after):
    """Run ``second`` while ``first`` is paused after a statement. Each takes a store. Return False if ``first`` is shorter."""
    pausing = PausingStore(store, after)
    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
        paused = tasks.create_task(pausing.paused.wait())
        try:
            await asyncio.wait([tasks.create_task(first(pausing)), paused], return_when=asyncio.FIRST_COMPLETED)
            if pausing.paused.is_set():
                await wait_until_done_or_blocked(store, tasks.create_task(second(store)))
        finally:
            paused.cancel()
            pausing.resumed.set()
    return pausing.paused.is_set()


async def iter_interleavings(store, first, second, restore):
    """Interleave after each statement of ``first`` in turn, and yield its number. Then ``restore`` the rows."""
    statement = 1
    while await interleave(store, first, second, after=statement):
        yield statement
        await restore()
        statement += 1
    assert statement > 3, "the work has hardly begun"
    await restore()


async def save_rows(store):
    """Return a function that puts back all rows as they are now."""
    deletions, insertions = [], []
    for table, columns in await rows(store, _COLUMNS):
        deletions.append(f"DELETE FROM {table}")
        [(saved,)] = await rows(store, f"SELECT quote_literal(json_agg(one)) FROM {table} AS one")
        if saved:
            saved_rows = f"SELECT {columns} FROM json_populate_recordset(NULL::{table}, {saved})"
            insertions.append(f"INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE {saved_rows}")
    script = "; ".join(["SET LOCAL session_replication_role = replica", *deletions, *insertions])
    return lambda: change(store, script)
