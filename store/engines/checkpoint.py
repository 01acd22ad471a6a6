"""Copy SQLite's write-ahead log into the database file, in place of its automatic checkpoints.

Before SQLite 3.51.3, a checkpoint can lose commits if another connection resets the log while it begins (the WAL-reset bug). An
open read transaction rules that out: either it uses the log, which then cannot be reset, or it uses the database file alone,
which then cannot be written. Other writers do not wait for it.
"""

import sqlite3
from contextlib import closing, suppress
from pathlib import Path

_LOG_BYTES = 16 * 1024 * 1024  # More makes the file large, less slows down the writer.


def take_over_checkpoints(writer: sqlite3.Connection) -> None:
    """Turn off the automatic checkpoints. Each reset shortens the log, so that its size tells when it is full."""
    writer.execute("PRAGMA wal_autocheckpoint=0")
    writer.execute(f"PRAGMA journal_size_limit={_LOG_BYTES}")


def checkpoint_if_due(writer: sqlite3.Connection) -> None:
    """Copy the log if it is full. An error does not undo the last commit, and the next one tries again."""
    with suppress(OSError, sqlite3.Error):
        _, _, file = writer.execute("PRAGMA database_list").fetchone()
        if Path(f"{file}-wal").stat().st_size > _LOG_BYTES:
            with closing(sqlite3.connect(f"{Path(file).as_uri()}?mode=ro", uri=True)) as reader:
                reader.execute("BEGIN")
                reader.execute("PRAGMA user_version").fetchone()
                writer.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
