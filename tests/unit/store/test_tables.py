"""The columns and keys of tables are read from the migrations, and unfamiliar SQL is rejected."""

import pytest

from store._tables import Table, parse_tables

CREATE = "CREATE TABLE t (a TEXT PRIMARY KEY, b INTEGER)"


def test_only_a_comma_between_definitions_begins_a_column():
    sql = """CREATE TABLE t (
        a TEXT DEFAULT '--, c TEXT)', -- It's one, d TEXT (
        b INTEGER CHECK (coalesce(nullif(a, ''), b + 1) > 0),
        UNIQUE (b),
        PRIMARY KEY (b, a)
    ) WITHOUT ROWID"""
    assert parse_tables([sql]) == {"t": Table(["a", "b"], key=["b", "a"])}


def test_a_table_is_followed_through_its_changes():
    changes = ["ALTER TABLE t ADD COLUMN c TEXT, DROP COLUMN b", "ALTER TABLE t RENAME TO u", CREATE, "DROP TABLE t"]
    assert parse_tables([CREATE, *changes]) == {"u": Table(["a", "c"], key=["a"])}


@pytest.mark.parametrize(
    "sql",
    [
        "ALTER TABLE t RENAME COLUMN b TO c",
        "ALTER TABLE t ADD COLUMN IF NOT EXISTS c TEXT",
        "ALTER TABLE t ADD c TEXT",
        "ALTER TABLE t DROP COLUMN a",
        "ALTER TABLE missing ADD COLUMN c TEXT",
        "CREATE TABLE IF NOT EXISTS u (a TEXT)",
        "CREATE TABLE u AS SELECT a FROM t",
        'CREATE TABLE u ("a" TEXT)',
        "CREATE TABLE u (a TEXT, primary key (a))",
        "DROP TABLE IF EXISTS t",
    ],
)
def test_unfamiliar_sql_is_rejected_and_quoted(sql):
    with pytest.raises(ValueError, match="cannot follow") as raised:
        parse_tables([CREATE, sql])
    assert sql in str(raised.value)
