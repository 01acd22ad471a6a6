"""Recognize a SQLite file that `pmp move` has retired, without an event loop and without changing the file."""

import sqlite3
from contextlib import closing
from pathlib import Path

from store.engines.age import RETIRED
from store.statements import statements


def is_retired_file(path: Path) -> bool:
    """Return whether the site has moved from this file to another database. A file that cannot be read is not retired."""
    query = statements("sqlite")["age.oldest_release"].sql
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as connection:
            return (RETIRED,) in connection.execute(query).fetchall()
    except sqlite3.Error:
        return False
