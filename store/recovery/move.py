"""Move a stopped site from its SQLite file to an unused PostgreSQL database, or undo that.

Both databases have the same ID, so nothing else would keep a process from continuing the wrong one. One of them is
therefore always retired (``age.RETIRED``), which every release refuses. A move has three commits:

1. SQLite: the file is retired, and gets a receipt that identifies the copy. The copy is complete, but not committed.
2. PostgreSQL: the copy.
3. SQLite: the receipt says that the move is finished.

After an interruption, the receipt and the target show whether the second commit took place. The file keeps its name, so
no process can create an empty database in its place.
"""
# ruff: noqa: S608 - all names come from our own tables

import sqlite3
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import asyncpg

from messages.errors import Invalid
from store.contract import Transaction
from store.engines import age
from store.engines.postgres import PostgresStore, PostgresTransaction
from store.engines.sqlite import SqliteTransaction, connect_alone
from store.recovery import changes, identity, journal
from store.recovery.changes import Table
from store.recovery.table_copy import copy_table, list_unstorable_values
from store.statements import migrations, split_script

_NOT_COPIED = frozenset({"journal_changes"})
"""Its lines are in SQLite's format, and repeat rows that the other tables have."""
_RECEIPT_TABLE = "move_receipt"
"""Only a retired file has this table, so no migration makes it."""
_ACTIVITY = """
    SELECT concat_ws(' ', (SELECT max(no) FROM audit), (SELECT max(seq) FROM inbox), (SELECT max(no) FROM backlog),
        (SELECT max(started_at) FROM processes), (SELECT note_no FROM journal_head))
"""
"""A text that changes when a process starts, a message arrives, or an operator acts."""
_USE_BACKUP = "If that database is lost, restore a backup instead."


class Progress(Protocol):
    """Shows how far the move is."""

    def begin(self, rows_by_table: Mapping[str, int], other_tables: Collection[str]) -> None:
        """Receive the tables that will be copied, and those that stay behind because no migration made them."""

    def advance(self, rows: int) -> None:
        """Count rows that were copied or compared."""

    def finish_table(self, name: str, rows: int) -> None:
        """Receive a table that was copied and compared."""


class _Receipt(NamedTuple):
    address: str
    """The server and name of the PostgreSQL database."""
    audit_no: int
    audit_hash: str
    """The audit entry of the move. Only the committed copy has it."""
    activity: str
    oldest_release: str
    """The value that ``age.RETIRED`` has replaced."""
    is_finished: bool


@dataclass(frozen=True, slots=True)
class Move:
    """The move of one file to one database. Both methods can be repeated after any interruption.

    They raise ``Invalid`` if a process has the file open, or if the move would lose or overwrite data.
    """

    path: Path
    target: PostgresStore
    address: str
    """The server and name of the target, without a password."""

    async def run(self, record: Callable[[Transaction], Awaitable[None]], progress: Progress) -> bool:
        """Copy the site. Return False if an earlier run has done so.

        ``record`` is the last step of the target's transaction, and must write an audit entry.
        """
        with connect_alone(self.path) as source:
            is_copied = await self.target.write_alone(lambda target: self._resume(source, target))
            if not is_copied:
                tables = await _inspect_source(source, progress)
                await self.target.migrate()
                await self.target.write_alone(lambda target: self._copy(source, target, tables, record, progress))
            source.execute(f"UPDATE {_RECEIPT_TABLE} SET is_finished = 1")
        return not is_copied

    async def undo(self, record: Callable[[Transaction], Awaitable[None]]) -> bool:
        """Retire the unused copy, and put the file back into service. Return False if the file is not retired.

        ``record`` runs in the file's transaction.
        """
        with connect_alone(self.path) as source:
            receipt = self._read_receipt(source)
            if receipt is None:
                return False
            await self.target.write_alone(lambda target: self._retire_copy(target, receipt))
            with _transaction(source):
                await _reinstate(source, receipt)
                await record(SqliteTransaction(source))
        return True

    async def _resume(self, source: sqlite3.Connection, target: asyncpg.Connection[Any]) -> bool:
        """Return whether the target has the copy. If not, make sure that a new one can begin."""
        if receipt := self._read_receipt(source):
            if await self._has_copy(target, receipt):
                if await age.is_retired(PostgresTransaction(target)):
                    raise Invalid("An attempt to undo this move was interrupted. Run the command with --undo again.")
                return True
            with _transaction(source):
                await _reinstate(source, receipt)
        await _refuse_used_target(target)
        return False

    async def _copy(
        self,
        source: sqlite3.Connection,
        target: asyncpg.Connection[Any],
        rows_by_table: Mapping[str, int],
        record: Callable[[Transaction], Awaitable[None]],
        progress: Progress,
    ) -> None:
        tx = PostgresTransaction(target)
        source_tables = await changes.tables(SqliteTransaction(source), left_out=_NOT_COPIED)
        target_tables = await changes.tables(tx, left_out=_NOT_COPIED)
        await target.execute(f"LOCK TABLE {', '.join(target_tables)}")
        await _refuse_used_target(target)  # A process may have started since the first check.
        _refuse_different_columns(source_tables, target_tables)
        for name, table in source_tables.items():
            await copy_table(source, target, table, progress.advance)
            progress.finish_table(name, rows_by_table[name])
        await changes.advance_sequences(tx, target_tables)
        # The target has no triggers yet, and its change records will not fit any backup of the file.
        await journal.move_head(tx, replace(await journal.head(tx), note_id="", format=0))
        await tx.run("coverage.forget_backup")
        await record(tx)

        (entry,) = await target.fetch("SELECT no, hash FROM audit ORDER BY no DESC LIMIT 1")
        receipt = _Receipt(
            address=self.address,
            audit_no=entry["no"],
            audit_hash=entry["hash"],
            activity=await target.fetchval(_ACTIVITY),
            oldest_release=await target.fetchval("SELECT version FROM oldest_release"),
            is_finished=False,
        )
        await _retire(source, receipt)

    async def _retire_copy(self, target: asyncpg.Connection[Any], receipt: _Receipt) -> None:
        if not await self._has_copy(target, receipt):
            return
        await target.execute("LOCK TABLE audit, inbox, backlog, processes, journal_head")
        if await target.fetchval(_ACTIVITY) != receipt.activity:
            raise Invalid("The PostgreSQL database has been used since the move. Going back would lose that work.")
        await age.set_oldest_release(PostgresTransaction(target), age.RETIRED)

    def _read_receipt(self, source: sqlite3.Connection) -> _Receipt | None:
        if source.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (_RECEIPT_TABLE,)).fetchone() is None:
            return None
        receipt = _Receipt(*source.execute(f"SELECT * FROM {_RECEIPT_TABLE}").fetchone())
        if receipt.address != self.address:
            raise Invalid(f"This file was moved to {receipt.address}, so use that address. {_USE_BACKUP}")
        return receipt

    async def _has_copy(self, target: asyncpg.Connection[Any], receipt: _Receipt) -> bool:
        """Return whether the copy was committed."""
        has_tables = bool(await age.applied_migrations(PostgresTransaction(target)))
        query = "SELECT hash FROM audit WHERE no = $1"
        has_copy = has_tables and await target.fetchval(query, receipt.audit_no) == receipt.audit_hash
        if receipt.is_finished and not has_copy:  # The file may lack months of work.
            raise Invalid(f"This file was moved to {receipt.address}, which no longer has the site. {_USE_BACKUP}")
        return has_copy


async def _inspect_source(source: sqlite3.Connection, progress: Progress) -> dict[str, int]:
    """Return the number of rows in each table, unless PostgreSQL cannot store them all."""
    tx = SqliteTransaction(source)
    await age.refuse_older_store(tx)
    await _refuse_unknown_migrations(tx, "SQLite")
    tables = await changes.tables(tx, left_out=_NOT_COPIED)
    rows_by_table = {name: (await tx.rows(f"count.{name}"))[0]["number"] for name in tables}
    progress.begin(rows_by_table, await _list_other_tables(tx))
    if problems := [problem for table in tables.values() for problem in list_unstorable_values(source, table)]:
        raise Invalid(f"PostgreSQL cannot store some values of this database. {' '.join(problems)}")
    return rows_by_table


async def _refuse_used_target(target: asyncpg.Connection[Any]) -> None:
    """Accept only a database without tables, or with those that `pmp migrate` or a refused process has left."""
    tx = PostgresTransaction(target)
    advice = (
        "Check the URL, or create a new, empty database. The database of a move that was undone cannot be used again."
    )
    if other_tables := await _list_other_tables(tx):
        raise Invalid(f"The PostgreSQL database has another program's table, {other_tables[0]}. {advice}")
    filled_by_setup = _list_seeded_tables() | {"store_identity", "patient_secret"}
    for name in await changes.tables(tx, left_out=filled_by_setup):
        if await target.fetchval(f"SELECT EXISTS (SELECT 1 FROM {name})"):
            raise Invalid(f"The PostgreSQL database is in use: its table {name} has rows. {advice}")
    if (await identity.get(tx)).store_id:
        raise Invalid(f"The PostgreSQL database is in use: it belongs to a site. {advice}")
    await _refuse_unknown_migrations(tx, "PostgreSQL")


async def _refuse_unknown_migrations(tx: Transaction, engine_name: str) -> None:
    if await age.applied_migrations(tx) - {name for name, _ in migrations("sqlite")}:
        raise Invalid(f"A later release has migrated the {engine_name} database. Use that release for the move.")


def _refuse_different_columns(source_tables: Mapping[str, Table], target_tables: Mapping[str, Table]) -> None:
    source_columns, target_columns = (
        {f"{table.name}.{column}" for table in tables.values() for column in table.types}
        for tables in (source_tables, target_tables)
    )
    if different := source_columns ^ target_columns:
        raise Invalid(f"Only one of the two databases has the column {min(different)}. Was it changed by hand?")


async def _list_other_tables(tx: Transaction) -> list[str]:
    names = {row["of_table"] for row in await tx.rows("journal.columns")}
    other_names = names - (await changes.tables(tx, left_out=())).keys() - {"migrations"}
    return sorted(name for name in other_names if not name.startswith("sqlite_"))


def _list_seeded_tables() -> set[str]:
    """Return the tables into which the migrations put first rows."""
    with closing(sqlite3.connect(":memory:")) as empty:
        for _name, script in migrations("sqlite"):
            for sql in split_script(script):
                empty.execute(sql)
        names = [name for (name,) in empty.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        return {name for name in names if empty.execute(f"SELECT 1 FROM {name}").fetchone()}


async def _retire(source: sqlite3.Connection, receipt: _Receipt) -> None:
    with _transaction(source):
        source.execute(f"CREATE TABLE {_RECEIPT_TABLE} ({', '.join(receipt._fields)})")
        source.execute(f"INSERT INTO {_RECEIPT_TABLE} VALUES ({', '.join('?' * len(receipt))})", receipt)
        await age.set_oldest_release(SqliteTransaction(source), age.RETIRED)


async def _reinstate(source: sqlite3.Connection, receipt: _Receipt) -> None:
    await age.set_oldest_release(SqliteTransaction(source), receipt.oldest_release)
    source.execute(f"DROP TABLE {_RECEIPT_TABLE}")


@contextmanager
def _transaction(source: sqlite3.Connection) -> Iterator[None]:
    source.execute("BEGIN")
    with source:  # It commits, or rolls back after an error.
        yield
