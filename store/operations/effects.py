"""Compare the tables with the audit trail: every row that an audit entry added must still exist.

An entry names all SQL statements that its message or scheduled job ran, with a keyed hash of each parameter. If a
statement added a row, this module computes the same hashes from the table. Together they form the row's signature. Only
columns that no statement ever updates are compared. SQLite's own parser finds these columns, so new tables need no code
here.

Every table has the generated statements ``count.TABLE`` and ``every.TABLE``.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

import re
import sqlite3
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import cache
from types import MappingProxyType
from typing import NamedTuple

from pydantic_core import from_json

from store.contract import Row, Transaction
from store.operations.audit import ADDED, AuditKeys, KeyStart, key_starts, keyed_hash
from store.paging import SortColumn, paged
from store.statements import INSERT, Statement, migrations, split_script, statements

_PAGE = 2000
_UPSERT = re.compile(r"ON CONFLICT \(([^)]*)\).* DO UPDATE", re.IGNORECASE | re.DOTALL)
_OUTBOX_TABLE = "outbox"
"""The only table with deletions that is checked. Rows with a key are never deleted (rule 62), and only their keys are noted."""


class Insert(NamedTuple):
    """A statement that adds rows: its table, and the columns that never change, with their parameters.

    If the statement can also change an existing row (``is_upsert``), these columns are the key.
    """

    table: str
    columns: Mapping[str, str]
    is_upsert: bool


class Missing(NamedTuple):
    """Rows that the audit trail names, but that are missing or changed."""

    table: str
    number: int
    """How many rows are missing."""
    entry: Row | None
    """The entry that names the row. None if only the number of rows is known."""

    def __str__(self) -> str:
        """Return the table and the message or act that added the row."""
        if self.entry is None:
            return f"{self.table} ({self.number} in total)"
        return f"{self.table} ({self.entry['message_id'] or self.entry['act']})"


class UnknownWrite(NamedTuple):
    """A statement that the audit trail names, but that this release does not have. Its rows cannot be checked."""

    name: str
    number: int
    """How often the audit trail names it."""


@dataclass(slots=True)
class _ExpectedRows:
    """The rows that were added, as the audit trail says."""

    rows: dict[tuple[str, tuple[str, ...]], dict[int, int]] = field(default_factory=lambda: defaultdict(dict))
    """For each table and its columns: the signature of each row, with the number of its entry."""
    numbers: Counter[str] = field(default_factory=Counter)
    """For each table: the number of rows that were added in bulk."""
    unknown: Counter[str] = field(default_factory=Counter)
    """The statements that this release does not have."""


async def find_missing_rows(tx: Transaction, keys: AuditKeys) -> AsyncIterator[Missing | UnknownWrite]:
    """Yield the statements whose rows cannot be checked, and the missing rows of each table."""
    # ``keys.lost`` has the IDs of the audit keys that the site no longer has, and ``keys.by_id`` has all other keys.
    expected = await _read_expected_rows(tx, keys.lost)
    for name, count in expected.unknown.items():
        yield UnknownWrite(name, count)
    for table, count in expected.numbers.items():
        (actual,) = await tx.rows(f"count.{table}")
        if actual["number"] < count:
            yield Missing(table, number=count - actual["number"], entry=None)
    for (table, columns), signatures in expected.rows.items():
        # Cross off each row that exists. It may have been hashed with any of the audit keys.
        for key in keys.by_id.values():
            if not signatures:
                break
            async for page in _read_table(tx, table):
                for row in page:
                    signature = _signature(keyed_hash(row[column], key) for column in columns)
                    signatures.pop(signature, None)
        for entry_number in signatures.values():
            yield Missing(table, number=1, entry=await tx.row("audit.entry", no=entry_number))


async def _read_expected_rows(tx: Transaction, lost_keys: Collection[str]) -> _ExpectedRows:
    expected = _ExpectedRows()
    own_statements = statements("sqlite")
    # These are the entries at which each audit key came into use, oldest first.
    starts = await key_starts(tx) if lost_keys else []
    async for page in paged(tx, "audit.changes", page=_PAGE, after={"after": SortColumn("no", starts_after=0)}):
        for entry in page:
            is_key_lost = bool(lost_keys) and _find_key_id(starts, entry["no"]) in lost_keys
            for statement, hashes in from_json(entry["changes"]):
                if statement not in own_statements:
                    expected.unknown[statement] += 1
                insert = list_permanent_inserts().get(statement)
                if insert is None:
                    continue
                if ADDED in hashes and not insert.is_upsert:  # A bulk insert records only its number of rows.
                    expected.numbers[insert.table] += int(hashes[ADDED])
                if not is_key_lost:
                    _expect_row(expected, insert, hashes, entry["no"])
    return expected


def _find_key_id(starts: Sequence[KeyStart], entry_number: int) -> str:
    """Return the ID of the audit key that was in use for an entry. The original key has the empty ID."""
    for start in reversed(starts):
        if start.no <= entry_number:
            return start.key_id
    return ""


def _expect_row(expected: _ExpectedRows, insert: Insert, hashes: Mapping[str, str | None], entry_number: int) -> None:
    """Add the signature of the row that a statement inserted. ``hashes`` has the hash of each of its parameters."""
    hashes_by_column = {
        column: hashes[parameter] for column, parameter in insert.columns.items() if parameter in hashes
    }
    if hashes_by_column:
        signature = _signature(hashes_by_column.values())
        expected.rows[insert.table, tuple(hashes_by_column)][signature] = entry_number


def _signature(hashes: Iterable[str | None]) -> int:
    return hash(tuple(hashes))


async def _read_table(tx: Transaction, table: str) -> AsyncIterator[Sequence[Row]]:
    name = f"every.{table}"
    if statements("sqlite")[name].parameters:
        async for page in paged(tx, name, page=_PAGE, after={"after": SortColumn("no", starts_after=0)}):
            yield page
    else:
        yield await tx.rows(name)


@cache
def list_permanent_inserts() -> Mapping[str, Insert]:
    """Return all statements that add rows which are never deleted, with the columns that never change."""
    writing = {name: statement for name, statement in statements("sqlite").items() if not statement.is_query}
    updated_columns, tables_with_deletes = _find_updates_and_deletes(writing.values())
    inserts = {}
    for name, statement in writing.items():
        # The pattern matches ``INSERT INTO table (columns) VALUES (values)``.
        match = INSERT.search(statement.sql)
        if match is None:
            continue
        table, column_list, value_list = match.groups()
        if table in tables_with_deletes and table != _OUTBOX_TABLE:
            continue
        parameters = _map_columns_to_parameters(statement, column_list, value_list)
        stable_columns = parameters.keys() - updated_columns[table]
        upsert = _UPSERT.search(statement.sql)
        if upsert:
            stable_columns &= {column.strip() for column in upsert[1].split(",")}
        columns = {column: parameter for column, parameter in parameters.items() if column in stable_columns}
        inserts[name] = Insert(table, columns, is_upsert=upsert is not None)
    return MappingProxyType(inserts)


def _find_updates_and_deletes(writing: Iterable[Statement]) -> tuple[defaultdict[str, set[str]], set[str]]:
    """Return the columns of each table that a migration or statement updates, and the tables from which one deletes.

    SQLite reports each such access to the authorizer while it compiles a statement.
    """
    updated_columns: defaultdict[str, set[str]] = defaultdict(set)
    tables_with_deletes: set[str] = set()

    def record_access(action: int, table: str | None, column: str | None, *_: str | None) -> int:
        if action == sqlite3.SQLITE_UPDATE:
            updated_columns[table or ""].add(column or "")
        if action == sqlite3.SQLITE_DELETE:
            tables_with_deletes.add(table or "")
        return sqlite3.SQLITE_OK

    with closing(sqlite3.connect(":memory:")) as connection:
        connection.set_authorizer(record_access)
        for _, script in migrations("sqlite"):
            for sql in split_script(script):
                connection.execute(sql)
        for statement in writing:
            connection.execute(f"EXPLAIN {statement.sql}", [None] * len(statement.parameters))
    return updated_columns, tables_with_deletes


def _map_columns_to_parameters(statement: Statement, column_list: str, value_list: str) -> dict[str, str]:
    """Return the parameter's name for each column of an INSERT whose value is a bare placeholder, such as ``?3``."""
    parameters = {}
    for column, value in zip(column_list.split(","), value_list.split(","), strict=False):
        if placeholder := re.fullmatch(r"\?(\d+)", value.strip()):
            parameters[column.strip()] = statement.parameters[int(placeholder[1]) - 1]
    return parameters
