"""Stores know their migrations by name, so a released one never changes."""

import sqlite3
from contextlib import closing

import pytest

from store.operations import effects
from store.statements import migrations, split_script
from tests.releases.frozen import lines
from tests.releases.migration_digests import ENGINES, digest_of


def released(engine):
    """Return the digest of each released migration by its name."""
    return {name: digest for of, name, digest in map(str.split, lines("migrations.txt")) if of == engine}


@pytest.mark.parametrize("engine", ENGINES)
def test_released_migrations_keep_name_and_sql_and_new_ones_sort_last(engine):
    frozen = sorted(released(engine).items())
    first = [(name, digest_of(script)) for name, script in migrations(engine)[: len(frozen)]]
    assert first == frozen, "Leave released migrations as they are. Add a file with a higher number than all others."


def list_audited_columns(monkeypatch, scripts):
    """Return the columns that the integrity check compares with the audit trail, if these are the migrations."""
    monkeypatch.setattr(effects, "migrations", lambda _: [("", script) for script in scripts])
    inserts = effects.list_permanent_inserts.__wrapped__().values()
    return {(insert.table, column) for insert in inserts for column in insert.columns}


@pytest.mark.long
@pytest.mark.parametrize(
    ("added", "expected"), [("", set()), ("UPDATE reviews SET seq = seq + 1;", {("reviews", "seq")})]
)
def test_new_migrations_take_no_column_out_of_the_integrity_check(monkeypatch, added, expected):
    """The check ignores every column that a migration updates, so nobody would notice tampering there."""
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
