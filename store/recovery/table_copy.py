"""Copy one table from SQLite to PostgreSQL, and compare the copy with its source. Only a few rows are in memory at a time.

No error contains a stored value, so the drivers' own texts are never passed on.
"""
# ruff: noqa: S608 - all names come from our own tables

import hashlib
import marshal
import sqlite3
from collections.abc import Callable, Generator
from dataclasses import dataclass
from typing import Any

import asyncpg

from messages.errors import Invalid
from store.contract import Value
from store.recovery.changes import Table

_STATEMENT_SECONDS = 7 * 24 * 3600
"""In effect no limit. One statement copies or indexes a whole table, and the driver would give up after 70 seconds."""
_FETCH_BYTES = 2 * 1024 * 1024  # Larger pages are not faster.
_PROGRESS_ROWS = 5000  # About ten reports a second.
_REJECTED_VALUE = (
    asyncpg.DataError,
    asyncpg.IntegrityConstraintViolationError,
    asyncpg.ProgramLimitExceededError,  # The value is too long for an index.
    OverflowError,
)
_INDEXES = """
    SELECT CAST(CAST(indexrelid AS regclass) AS text) AS name, pg_get_indexdef(indexrelid) AS definition FROM pg_index
    WHERE indrelid = to_regclass($1) AND NOT EXISTS (SELECT 1 FROM pg_constraint WHERE conindid = indexrelid)
        AND NOT indisreplident  -- A new index would not be the table's replica identity.
"""


@dataclass(slots=True)
class _Checksum:
    """The number of rows and the sum of their hashes, which do not depend on the order of the rows."""

    rows: int = 0
    total: int = 0
    largest_row_bytes: int = 1

    def add(self, row: tuple[Value, ...]) -> None:
        # Unlike later versions of the format, version 2 gives equal values the same bytes. It is faster than ``repr``.
        encoded = marshal.dumps(row, 2)
        self.rows += 1
        self.total += int.from_bytes(hashlib.blake2b(encoded, digest_size=16).digest())
        self.largest_row_bytes = max(self.largest_row_bytes, len(encoded))


def list_unstorable_values(source: sqlite3.Connection, table: Table) -> list[str]:
    """Describe each column that has values which PostgreSQL cannot store, with a query that finds them."""
    conditions = {column: _build_unstorable_condition(column, type_) for column, type_ in table.types.items()}
    counters = ", ".join(f"count(*) FILTER (WHERE {condition})" for condition in conditions.values())
    counts = source.execute(f"SELECT {counters} FROM {table.name}").fetchone()
    descriptions = []
    for (column, condition), count in zip(conditions.items(), counts, strict=True):
        if count:
            cause = "a NUL character" if table.types[column] == "TEXT" else "the wrong type"
            query = f"SELECT * FROM {table.name} WHERE {condition}"
            descriptions.append(f"Values with {cause} in {table.name}.{column}: {count:,} (`{query}`).")
    return descriptions


def _build_unstorable_condition(column: str, type_: str) -> str:
    if type_ == "TEXT":  # SQLite converts a number into text when it stores it.
        return f"instr(CAST(\"{column}\" AS BLOB), x'00')"
    allowed_types = "'blob', 'text'" if type_ == "BLOB" else "'integer'"
    return f"typeof(\"{column}\") NOT IN ('null', {allowed_types})"


async def copy_table(
    source: sqlite3.Connection, target: asyncpg.Connection[Any], table: Table, on_rows: Callable[[int], None]
) -> None:
    """Replace the rows that the migrations have put into the target's table, and read the copy back.

    ``on_rows`` is called with a number of rows that were copied or compared, so each row is reported twice.

    Raises:
        Invalid: PostgreSQL rejects a value, or the copy differs.
    """
    written = _Checksum()
    # Building an index at the end is much faster than updating it for every row.
    indexes = await target.fetch(_INDEXES, table.name)
    for index in indexes:
        await target.execute(f"DROP INDEX {index['name']}")
    await target.execute(f"DELETE FROM {table.name}")
    rows = _read_source(source, table, written, on_rows)
    try:
        await target.copy_records_to_table(
            table.name, records=rows, columns=list(table.types), timeout=_STATEMENT_SECONDS
        )
        for index in indexes:
            await target.execute(index["definition"], timeout=_STATEMENT_SECONDS)
    except _REJECTED_VALUE as error:
        place = getattr(error, "column_name", None) or getattr(error, "constraint_name", None)
        detail = f"{type(error).__name__} for {place}" if place else type(error).__name__
        raise Invalid(
            f"PostgreSQL rejects a value in the table {table.name} ({detail}). Its log has the details."
        ) from None
    finally:
        rows.close()
    if await _read_copy(target, table, max(_FETCH_BYTES // written.largest_row_bytes, 1), on_rows) != written:
        raise Invalid(f"The copy of the table {table.name} differs from its source.")
    await target.execute(f"ANALYZE {table.name}", timeout=_STATEMENT_SECONDS)


def _read_source(
    source: sqlite3.Connection, table: Table, checksum: _Checksum, on_rows: Callable[[int], None]
) -> Generator[tuple[Value, ...]]:
    # A column of SQLite can hold values of any type. Text and bytes convert into each other without loss.
    columns = ", ".join(f'CAST("{column}" AS {type_})' for column, type_ in table.types.items())
    cursor = source.cursor()
    cursor.row_factory = None
    try:
        for row in cursor.execute(f"SELECT {columns} FROM {table.name} NOT INDEXED"):
            checksum.add(row)
            if checksum.rows % _PROGRESS_ROWS == 0:
                on_rows(_PROGRESS_ROWS)
            yield row
    except sqlite3.OperationalError as error:
        if not str(error).startswith("Could not decode"):  # Python has no error code for it.
            raise
        query = f"SELECT * FROM {table.name} NOT INDEXED LIMIT 1 OFFSET {checksum.rows}"
        raise Invalid(f"A row of the table {table.name} has text that is not valid UTF-8 (`{query}`).") from None
    finally:
        cursor.close()
    on_rows(checksum.rows % _PROGRESS_ROWS)


async def _read_copy(
    target: asyncpg.Connection[Any], table: Table, page_rows: int, on_rows: Callable[[int], None]
) -> _Checksum:
    checksum = _Checksum()
    columns = ", ".join(f'"{column}"' for column in table.types)
    cursor = await target.cursor(f"SELECT {columns} FROM {table.name}")
    while page := await cursor.fetch(min(page_rows, _PROGRESS_ROWS)):
        for row in page:
            checksum.add(tuple(row))
        on_rows(len(page))
    await target.execute("CLOSE ALL")  # An open cursor would keep the journal's triggers from being created.
    return checksum
