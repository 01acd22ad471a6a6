"""The manual says how long each table is kept, and the statements agree."""

import re
import sqlite3
from contextlib import closing

import pytest

from store.statements import migrations, statements
from tests.helpers.repository import ROOT

LIMITED, INDEFINITE = (ROOT / "docs/operations/data.md").read_text().split("### Kept ")[1:]


def named(section):
    cells = [line.split("|")[2] for line in section.splitlines() if line.startswith("|")]
    return re.findall(r"`(\w+)`", " ".join(cells))


@pytest.mark.long
def test_every_table_has_one_period():
    with closing(sqlite3.connect(":memory:")) as connection:
        for _, script in migrations("sqlite"):
            connection.executescript(script)
        tables = [name for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
    listed = sorted(named(LIMITED) + named(INDEFINITE))
    assert listed == sorted(set(tables) - {"sqlite_sequence"}), "docs/operations/data.md must list each table once."


def test_statements_delete_from_the_tables_with_a_limited_time_and_no_others():
    deleted = {table for one in statements("sqlite").values() for table in re.findall(r"DELETE FROM (\w+)", one.sql)}
    assert set(named(LIMITED)) == deleted | {"history_copies"}  # its content is erased, and its rows stay
