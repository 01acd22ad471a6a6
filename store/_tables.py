"""Find the columns and the key of each table by reading the migrations.

Statements that read a whole table list its columns, because ``SELECT *`` would fail in a running process when a newer release
adds one. They are built before a database is open, so they cannot ask the database.

This module understands only the SQL that migrations have needed so far, with keywords in capitals and unquoted names in
lowercase. It rejects the rest, because a column that it overlooked would be missing from every copy of the table.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from store.fill_rows import FillKey

_NAME: Final = r"[a-z_][a-z0-9_]*"
_TEXT_OR_COMMENT: Final = re.compile(r"'[^']*'|--.*")

_LEAVES_TABLES_UNCHANGED: Final = re.compile(
    r"\s*(INSERT|UPDATE|DELETE|WITH|ANALYZE|CREATE INDEX|CREATE UNIQUE INDEX|DROP INDEX)\b"
)
_CREATE_TABLE: Final = re.compile(rf"CREATE TABLE (?P<table>{_NAME}) \((?P<definitions>.*)\)( WITHOUT ROWID)?")
_DROP_TABLE: Final = re.compile(rf"DROP TABLE (?P<table>{_NAME})")
_RENAME_TABLE: Final = re.compile(rf"ALTER TABLE (?P<table>{_NAME}) RENAME TO (?P<new_name>{_NAME})")
_ALTER_TABLE: Final = re.compile(rf"ALTER TABLE (?P<table>{_NAME}) (?P<actions>.*)")

# The definitions in CREATE TABLE.
_COLUMN: Final = re.compile(rf"(?P<column>{_NAME}) [A-Z].*")
_PRIMARY_KEY: Final = re.compile(rf"PRIMARY KEY \((?P<columns>{_NAME}(, {_NAME})*)\)")
_OTHER_CONSTRAINT: Final = re.compile(r"(UNIQUE|CHECK|FOREIGN KEY) \(.*")

# The actions in ALTER TABLE.
_ADD_COLUMN: Final = re.compile(rf"ADD COLUMN {_COLUMN.pattern}")
_DROP_COLUMN: Final = re.compile(rf"DROP COLUMN (?P<column>{_NAME})")
_STORAGE_OPTION: Final = re.compile(r"SET \(.*\)|REPLICA IDENTITY .*")

_UNIQUE_INDEX_KEYS: Final = {"dispensations": FillKey._fields}
"""The tables that have a unique index instead of a primary key."""


class Table(NamedTuple):
    """A table's columns, and those of them that identify a row."""

    columns: list[str]
    key: Sequence[str]


def parse_tables(migration_statements: Iterable[str]) -> dict[str, Table]:
    """Return the tables that exist after these statements, by name.

    Raises:
        ValueError: a statement is not understood, or names a table that does not exist.
    """
    tables: dict[str, Table] = {}
    for sql in migration_statements:
        if _LEAVES_TABLES_UNCHANGED.match(sql):
            continue
        try:
            _apply_statement(tables, _normalize(sql))
        except ValueError as error:
            raise ValueError(f"{__name__} cannot follow this statement of a migration. {error}\n{sql}") from None
    return tables


def _normalize(sql: str) -> str:
    """Return a statement on one line, without its comments and quoted texts, which may contain commas and parentheses."""
    return " ".join(_TEXT_OR_COMMENT.sub(" ", sql).split())


def _apply_statement(tables: dict[str, Table], sql: str) -> None:
    if match := _CREATE_TABLE.fullmatch(sql):
        tables[match["table"]] = _parse_table(match["table"], match["definitions"])
    elif match := _DROP_TABLE.fullmatch(sql):
        del tables[_require_table(tables, match["table"])]
    elif match := _RENAME_TABLE.fullmatch(sql):
        tables[match["new_name"]] = tables.pop(_require_table(tables, match["table"]))
    elif match := _ALTER_TABLE.fullmatch(sql):
        name = _require_table(tables, match["table"])
        for action in _split_list(match["actions"]):
            tables[name] = _apply_action(tables[name], action)
    else:
        raise ValueError("This form of statement is not supported.")


def _require_table(tables: dict[str, Table], name: str) -> str:
    if name not in tables:
        raise ValueError(f"The table {name} does not exist.")
    return name


def _parse_table(name: str, definitions: str) -> Table:
    """Return the table that definitions such as ``day TEXT, total INTEGER, PRIMARY KEY (day)`` describe."""
    columns: list[str] = []
    key: list[str] = []
    for definition in _split_list(definitions):
        if match := _COLUMN.fullmatch(definition):
            columns.append(match["column"])
            if "PRIMARY KEY" in definition:
                key = [match["column"]]
        elif match := _PRIMARY_KEY.fullmatch(definition):
            key = match["columns"].split(", ")
        elif not _OTHER_CONSTRAINT.fullmatch(definition):
            raise ValueError(f'The definition "{definition}" is not supported.')
    return Table(columns, _UNIQUE_INDEX_KEYS.get(name, key))


def _apply_action(table: Table, action: str) -> Table:
    """Return a table after one action of ALTER TABLE. No supported action changes the key."""
    if (match := _ADD_COLUMN.fullmatch(action)) and "PRIMARY KEY" not in action:
        return Table([*table.columns, match["column"]], table.key)
    if (match := _DROP_COLUMN.fullmatch(action)) and match["column"] not in table.key:
        return Table([column for column in table.columns if column != match["column"]], table.key)
    if _STORAGE_OPTION.fullmatch(action):
        return table
    raise ValueError(f'The action "{action}" is not supported.')


def _split_list(text: str) -> Iterator[str]:
    """Split at the commas outside of parentheses, so that ``a TEXT, PRIMARY KEY (a, b)`` has two items."""
    depth = start = 0
    for mark in re.finditer(r"[(),]", text):
        if mark[0] == "(":
            depth += 1
        elif mark[0] == ")":
            depth -= 1
        elif depth == 0:
            yield text[start : mark.start()].strip()
            start = mark.end()
    yield text[start:].strip()
