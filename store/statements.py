"""Load the SQL statements in ``store/sql/*.sql`` and the migrations, and translate them for each database engine.

The line ``-- name: claim`` begins a statement, and the comment below it says what the statement does. If the engines need
different SQL, the engine's name follows: ``-- name: claim sqlite``. Parameters are written ``:name``. The engines receive
them as numbers, in the order of their first use.

A fill is one dispensation of a prescription. Statements do not repeat its columns, but use these placeholders, in which
``d``, ``r`` and ``k`` can be any table alias. A list of columns can have an alias too, as in ``{d.fill}``.

* ``{fill}``, ``{fill_key}``, ``{fill_patient}``: all of the fill's leading columns, those of its key, or those of its patient.
* ``{fill_key = parameters}``: each column of the key equals the parameter of the same name.
* ``{d.fill_key = r.fill_key}``: two rows have the same key.
* ``{d.fill_key = k.value}``: a row has the key that the JSON array ``k.value`` holds.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from importlib import resources
from types import MappingProxyType
from typing import Literal, get_type_hints

from store.contract import Value
from store.fill_rows import FILL_COLUMN_NAMES, PATIENT_COLUMN_NAMES, FillKey

Engine = Literal["sqlite", "postgres"]

_HEAD = re.compile(r"^-- name: (\w+)(?: (sqlite|postgres))?$", re.MULTILINE)
_PARAMETER = re.compile(r"(?<![:\w]):([a-z_]\w*)")
INSERT = re.compile(r"INSERT INTO (\w+)\s*\(([^)]*)\)\s*VALUES\s*\(([^)]*)\)", re.IGNORECASE)
_TABLE = re.compile(r"CREATE TABLE (\w+) \((.*)", re.DOTALL)
_PARENTHESES = re.compile(r"\([^()]*\)|--.*")  # and comments: a comma in them begins no column
_COLUMN = re.compile(r"(?:^|,)\s*([a-z_]\w*) ")
_ALTERED = re.compile(r"ALTER TABLE (\w+)")
_DROPPED = re.compile(r"^DROP TABLE (\w+)", re.MULTILINE)

_COLUMN_LIST_PLACEHOLDER = re.compile(r"\{(?P<prefix>\w+\.|)(?P<group>fill|fill_key|fill_patient)\}")
_KEY_CONDITION_PLACEHOLDER = re.compile(
    r"\{(?P<prefix>\w+\.|)fill_key = (?:parameters|(?P<other_table>\w+)\.fill_key|(?P<json_array>\w+\.value))\}"
)
_COLUMN_GROUPS = {"fill": FILL_COLUMN_NAMES, "fill_key": FillKey._fields, "fill_patient": PATIENT_COLUMN_NAMES}
_INTEGER_KEY_COLUMNS = frozenset(name for name, field_type in get_type_hints(FillKey).items() if field_type is int)


@dataclass(frozen=True, slots=True)
class Statement:
    """One SQL statement, written for one engine."""

    name: str
    sql: str
    parameters: tuple[str, ...]
    table: str | None
    """The table, if the statement is a plain INSERT of its parameters. PostgreSQL can then insert many rows at once."""
    columns: tuple[str, ...]
    is_query: bool
    """Whether the statement changes nothing."""

    def ordered(self, values: Mapping[str, Value]) -> tuple[Value, ...]:
        """Return the values in the order of the parameters."""
        return tuple(values[name] for name in self.parameters)

    def from_staging(self, staging: str) -> str:
        """Return the INSERT so that it reads its rows from a staging table with the same columns."""
        columns = ", ".join(self.columns)
        return INSERT.sub(
            lambda m: f"INSERT INTO {m[1]} ({columns}) SELECT {columns} FROM {staging} WHERE true",  # noqa: S608 - names of our own SQL files
            self.sql,
            count=1,
        )


def _statement(name: str, text: str, engine: Engine) -> Statement:
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("--")]
    parameters: list[str] = []

    def numbered(match: re.Match[str]) -> str:
        if match[1] not in parameters:
            parameters.append(match[1])
        return f"{'?' if engine == 'sqlite' else '$'}{parameters.index(match[1]) + 1}"

    sql = _PARAMETER.sub(numbered, "\n".join(lines)).strip().rstrip(";")
    insert = INSERT.search(sql)
    if insert and [value.strip()[1:] for value in insert[3].split(",")] != [str(n + 1) for n in range(len(parameters))]:
        insert = None  # the statement has other values than its parameters, so a staging table cannot replace them
    return Statement(
        name=name,
        sql=sql,
        parameters=tuple(parameters),
        table=insert[1] if insert else None,
        columns=tuple(column.strip() for column in insert[2].split(",")) if insert else (),
        is_query=sql.upper().startswith(("SELECT", "WITH")),
    )


def _expand_placeholders(sql: str, engine: Engine) -> str:
    """Replace the placeholders for a fill's columns and key, which the module's docstring lists."""
    sql = _COLUMN_LIST_PLACEHOLDER.sub(_format_column_list, sql)
    return _KEY_CONDITION_PLACEHOLDER.sub(lambda placeholder: _format_key_condition(placeholder, engine), sql)


def _format_column_list(placeholder: re.Match[str]) -> str:
    columns = _COLUMN_GROUPS[placeholder["group"]]
    return ", ".join(placeholder["prefix"] + column for column in columns)


def _format_key_condition(placeholder: re.Match[str], engine: Engine) -> str:
    comparisons = []
    for index, column in enumerate(FillKey._fields):
        if placeholder["other_table"]:
            value = f"{placeholder['other_table']}.{column}"
        elif placeholder["json_array"]:
            value = f"{placeholder['json_array']} ->> {index}"
            if engine == "postgres" and column in _INTEGER_KEY_COLUMNS:  # PostgreSQL's ->> always returns text.
                value = f"CAST({value} AS bigint)"
        else:
            value = f":{column}"
        comparisons.append(f"{placeholder['prefix']}{column} = {value}")
    return " AND ".join(comparisons)


@cache
def statements(engine: Engine) -> Mapping[str, Statement]:
    """Return all statements for an engine, by ``<file>.<name>``."""
    found: dict[str, Statement] = {}
    for file in sorted(resources.files("store").joinpath("sql").iterdir(), key=lambda file: file.name):
        if not file.name.endswith(".sql"):
            continue
        parts = _HEAD.split(_expand_placeholders(file.read_text(), engine))
        for name, only, text in zip(parts[1::3], parts[2::3], parts[3::3], strict=True):
            if only in (None, engine):
                full = f"{file.name.removesuffix('.sql')}.{name}"
                if full in found:
                    raise ValueError(f"The statement {full} exists twice.")
                found[full] = _statement(full, text, engine)
    return MappingProxyType(found | _whole_tables(engine))


def _whole_tables(engine: Engine) -> dict[str, Statement]:
    """Return two statements for each table: ``every.<table>`` reads all rows, ``count.<table>`` counts them.

    If the table has a number as its key, ``every.<table>`` reads page by page.
    """
    found: dict[str, Statement] = {}
    for table, columns in _columns_of_tables(engine).items():
        pages = " WHERE no > :after ORDER BY no LIMIT :most" if columns[0] == "no" else ""
        for verb, selected, end in (("count", "count(*) AS number", ""), ("every", ", ".join(columns), pages)):
            found[f"{verb}.{table}"] = _statement(f"{verb}.{table}", f"SELECT {selected} FROM {table}{end}", engine)  # noqa: S608 - names of our own SQL files
    return found


def _columns_of_tables(engine: Engine) -> dict[str, list[str]]:
    """Return the columns that this release knows. ``SELECT *`` would fail in a running process when a newer one adds a column."""
    tables: dict[str, list[str]] = {}
    for part in (part for _, script in migrations(engine) for part in script_parts(script)):
        if created := _TABLE.match(part):
            tables[created[1]] = _COLUMN.findall(_PARENTHESES.sub("", created[2]))
        elif dropped := _DROPPED.match(part):
            tables.pop(dropped[1], None)
        elif (altered := _ALTERED.match(part)) and altered[1] in tables:
            columns = tables[altered[1]] + re.findall(r"ADD COLUMN (\w+)", part)
            tables[altered[1]] = [one for one in columns if one not in re.findall(r"DROP COLUMN (\w+)", part)]
    return tables


def migrations(engine: Engine) -> tuple[tuple[str, str], ...]:
    """Return the name and script of each migration in order, written for an engine."""
    words = {
        "sqlite": {
            "{identity}": "INTEGER PRIMARY KEY",
            "{blob}": "BLOB",
            "{clustered}": "WITHOUT ROWID",
            "{json}": "TEXT",
            "{texts_in}": "json_each",
            "{sqlite_only}": "",
            "{postgres_only}": "--",
        },
        "postgres": {
            "{identity}": "BIGINT GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY",
            "{blob}": "BYTEA",
            "{clustered}": "",
            "{json}": "JSONB",
            "{texts_in}": "jsonb_array_elements_text",
            "{sqlite_only}": "--",
            "{postgres_only}": "",
        },
    }[engine]
    found = []
    for file in sorted(resources.files("store").joinpath("migrations").iterdir(), key=lambda file: file.name):
        if file.name.endswith(".sql"):
            script = file.read_text()
            for word, meaning in words.items():
                script = script.replace(word, meaning)
            found.append((file.name.removesuffix(".sql"), script))
    return tuple(found)


def script_parts(script: str) -> tuple[str, ...]:
    """Return the statements of a migration. None of them has a semicolon inside."""
    lines = [line for line in script.splitlines() if not line.lstrip().startswith("--")]
    return tuple(part.strip() for part in "\n".join(lines).split(";") if part.strip())
