"""Stores know their migrations by name, so a released one never changes. Processes of the last release outlive a new one."""

from __future__ import annotations

import re
import sqlite3
from contextlib import closing

import pytest

from store.operations import effects
from store.statements import migrations, split_script
from tests.releases.frozen import lines
from tests.releases.migration_digests import ENGINES, digest_of

_ADDS = re.compile(
    r"CREATE (UNIQUE )?INDEX |CREATE TABLE |DROP INDEX |INSERT INTO |UPDATE \w+ |ALTER TABLE \w+ ADD COLUMN "
    r"|ALTER TABLE \w+ REPLICA IDENTITY USING INDEX \w+$"
)
_ALTERS_MORE = re.compile(r"ALTER TABLE .*\b(DROP|RENAME|ALTER)\b")


def released(engine):
    """Return the digest of each released migration by its name."""
    return {name: digest for of, name, digest in map(str.split, lines("migrations.txt")) if of == engine}


def only_adds(part):
    """Return whether a program that does not know this statement can still read and write its tables."""
    sql = " ".join(part.upper().split())
    needs_value = "ADD COLUMN" in sql and "NOT NULL" in sql and "DEFAULT" not in sql
    return bool(_ADDS.match(sql)) and not _ALTERS_MORE.match(sql) and not needs_value


@pytest.mark.parametrize("engine", ENGINES)
def test_released_migrations_keep_name_and_sql_and_new_ones_sort_last(engine):
    frozen = sorted(released(engine).items())
    first = [(name, digest_of(script)) for name, script in migrations(engine)[: len(frozen)]]
    assert first == frozen, "Leave released migrations as they are. Add a file with a higher number than all others."


@pytest.mark.parametrize("engine", ENGINES)
def test_new_migrations_only_add(engine):
    new = [script for name, script in migrations(engine) if name not in released(engine)]
    assert [part for script in new for part in split_script(script) if not only_adds(part)] == []


@pytest.mark.parametrize(
    ("part", "expected"),
    [
        ("ALTER TABLE tickets ADD COLUMN stars BIGINT NOT NULL DEFAULT 0", True),
        ("ALTER TABLE tickets ADD COLUMN stars BIGINT NOT NULL", False),
        ("ALTER TABLE tickets ADD COLUMN stars BIGINT,\n drop column subject", False),
        ("ALTER TABLE tickets RENAME TO requests", False),
        ("DROP TABLE tickets", False),
        ("DELETE FROM tickets", False),
    ],
)
def test_a_statement_that_takes_away_is_noticed(part, expected):
    assert only_adds(part) is expected


def list_audited_columns(monkeypatch, scripts):
    """Return the columns that the integrity check compares with the audit trail, if these are the migrations."""
    monkeypatch.setattr(effects, "migrations", lambda _: [("", script) for script in scripts])
    inserts = effects.list_permanent_inserts.__wrapped__().values()
    return {(insert.table, column) for insert in inserts for column in insert.columns}


@pytest.mark.long
@pytest.mark.parametrize(
    ("added", "expected"), [("", set()), ("UPDATE reviews SET seq = seq + 1;", {("reviews", "seq")})]
)
def test_new_migrations_change_no_column_that_the_last_release_compares_with_its_audit_trail(
    monkeypatch, added, expected
):
    """After a rollback, its integrity check would report each such row as tampered with."""
    names = released("sqlite")
    old = [script for name, script in migrations("sqlite") if name in names]
    new = [script for name, script in migrations("sqlite") if name not in names]
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript(";".join(part for script in old for part in split_script(script)))
        old_columns = set(connection.execute("SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c"))
    without_updates = [
        part for script in new for part in split_script(script) if not part.lstrip().startswith("UPDATE")
    ]
    before = list_audited_columns(monkeypatch, [*old, *without_updates]) & old_columns
    assert before - list_audited_columns(monkeypatch, [*old, *new, added]) == expected
