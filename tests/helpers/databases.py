"""Stores for tests: opened, made to fail, read and changed."""

import sqlite3
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from store.contract import Store, Transaction
from store.engines.postgres import PostgresStore
from store.engines.sqlite import SqliteStore, _migrate, open_sqlite
from store.statements import migrations, split_script


class ProcessEnded(BaseException):
    """Act like SIGKILL: no code of ours catches it."""


@dataclass(slots=True)
class Fault:
    """Describe the error of one write. ``committed`` says whether the transaction was stored anyway."""

    error: BaseException
    committed: bool = False


@dataclass(slots=True)
class FaultyStore:
    """Fail each write with the next of ``faults``. None, or an empty list, means success."""

    store: Store
    faults: list[Fault | None] = field(default_factory=list)

    async def write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        fault = self.faults.pop(0) if self.faults else None
        if fault is None:
            return await self.store.write(unit)
        if fault.committed:
            await self.store.write(unit)
        raise fault.error

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        return await self.store.read(unit)

    async def migrate(self) -> Sequence[str]:
        return await self.store.migrate()

    async def close(self) -> None:
        await self.store.close()


@cache
def _file_with_tables() -> bytes:
    """Return the content of an empty SQLite store. Applying the migrations takes longer than most tests."""
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
        connection.row_factory = sqlite3.Row
        _migrate(connection)
        connection.execute("INSERT INTO patient_secret VALUES (1, '')")  # the ids of patients are the same in each test
        return connection.serialize()


def create_tables(path: Path) -> Path:
    """Write an empty SQLite store that has all tables, and return its path."""
    path.write_bytes(_file_with_tables())
    path.chmod(0o600)
    return path


async def sqlite_with_tables(path: Path) -> SqliteStore:
    """Open an SQLite store. A new file gets all tables. The caller closes it, because its threads keep pytest from ending."""
    if not path.exists():
        create_tables(path)
    return await open_sqlite(path)


@asynccontextmanager
async def sqlite_store(path: Path) -> AsyncIterator[SqliteStore]:
    """Provide an SQLite store while the block runs. A new file gets all tables."""
    store = await sqlite_with_tables(path)
    try:
        yield store
    finally:
        await store.close()


# Read and change tables directly, without the statements of the product.


async def rows(store: Store, query: str, *values: object) -> list[tuple[Any, ...]]:
    """Return all rows of a query."""
    if isinstance(store, PostgresStore):
        return [tuple(row) for row in await store._pool.fetch(query, *values)]
    assert isinstance(store, SqliteStore)
    return [tuple(row) for row in await store._writer.execute_fetchall(query, values)]


async def change(store: Store, statement: str) -> None:
    """Change tables directly, for cases that no message can cause."""
    if isinstance(store, PostgresStore):
        await store._pool.execute(statement, timeout=3600)  # benchmarks write millions of rows
    else:
        assert isinstance(store, SqliteStore)
        await store._writer.execute_fetchall(statement)


async def count_inbox(tx):
    """Return the number of messages in each state."""
    return {row["state"]: row["number"] for row in await tx.rows("overview.inbox_counts", after=0, limit=10**9)}


async def repeat_data_migration(store: Store, name: str) -> None:
    """Run a migration's statements again, except those that change the schema."""
    script = dict(migrations("postgres" if isinstance(store, PostgresStore) else "sqlite"))[name]
    for statement in split_script(script):
        if statement.startswith(("INSERT", "UPDATE")):
            await change(store, statement)
