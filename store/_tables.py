"""Find the columns and the key of each table by reading the migrations.

Statements that read a whole table list its columns, because ``SELECT *`` would fail in a running process when a newer release
adds one.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from store.fill_rows import FillKey

_CREATE_TABLE = re.compile(r"CREATE TABLE (\w+) \((.*)", re.DOTALL)
_PARENTHESES_AND_COMMENTS = re.compile(r"\([^()]*\)|--.*")  # A comma inside these does not begin a column.
_COLUMN = re.compile(r"(?:^|,)\s*([a-z_]\w*) ")
_PRIMARY_KEY = re.compile(r"PRIMARY KEY \((?P<columns>[^)]*)\)|\b(?P<column>[a-z_]\w*) [A-Z ]+ PRIMARY KEY(?! \()")
_ALTER_TABLE = re.compile(r"ALTER TABLE (\w+)")
_DROP_TABLE = re.compile(r"^DROP TABLE (\w+)", re.MULTILINE)

_UNIQUE_INDEX_KEYS = {"dispensations": FillKey._fields}
"""The tables that have a unique index instead of a primary key."""


class Table(NamedTuple):
    """A table's columns, and those of them that identify a row."""

    columns: list[str]
    key: Sequence[str]


def parse_tables(migration_statements: Iterable[str]) -> dict[str, Table]:
    """Return the tables that exist after these statements, by name."""
    tables: dict[str, Table] = {}
    for sql in migration_statements:
        if created := _CREATE_TABLE.match(sql):
            name, definition = created.groups()
            columns = _COLUMN.findall(_PARENTHESES_AND_COMMENTS.sub("", definition))
            tables[name] = Table(columns, _UNIQUE_INDEX_KEYS.get(name) or _parse_primary_key(definition))
        elif dropped := _DROP_TABLE.match(sql):
            tables.pop(dropped[1], None)
        elif (altered := _ALTER_TABLE.match(sql)) and altered[1] in tables:
            tables[altered[1]] = _alter(tables[altered[1]], sql)
    return tables


def _parse_primary_key(definition: str) -> Sequence[str]:
    primary_key = _PRIMARY_KEY.search(definition)
    return re.findall(r"\w+", primary_key["columns"] or primary_key["column"]) if primary_key else ()


def _alter(table: Table, sql: str) -> Table:
    columns = table.columns + re.findall(r"ADD COLUMN (\w+)", sql)
    dropped_columns = re.findall(r"DROP COLUMN (\w+)", sql)
    return table._replace(columns=[column for column in columns if column not in dropped_columns])
