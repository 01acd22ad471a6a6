"""SQLite's log stays small, and is never reset under a checkpoint."""

import sqlite3
from contextlib import closing

import pytest

from store.engines.checkpoint import checkpoint_if_due, take_over_checkpoints
from store.engines.sqlite import open_sqlite

MIB = 1024 * 1024


@pytest.mark.long
async def test_the_log_stays_small_while_two_processes_write(tmp_path):
    file, sizes = tmp_path / "a site's #1?.db", []
    stores = [await open_sqlite(file) for _ in range(2)]
    await stores[0].write(lambda tx: tx.execute("CREATE TABLE bodies (body BLOB)"))
    for store in stores * 10:
        await store.write(lambda tx: tx.execute(f"INSERT INTO bodies VALUES (zeroblob({3 * MIB}))"))
        sizes.append((tmp_path / f"{file.name}-wal").stat().st_size)
    for store in stores:
        await store.close()
    assert 16 * MIB < max(sizes) < 20 * MIB


def test_another_process_commits_when_a_checkpoint_begins_but_cannot_reset_the_log(tmp_path):
    file, headers = tmp_path / "pmp.db", []

    def note_header():
        with (tmp_path / "pmp.db-wal").open("rb") as log:
            headers.append(log.read(32))  # a reset changes its salts

    def meddle(statement):
        if "wal_checkpoint" in statement:
            other.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
            other.execute("INSERT INTO bodies VALUES ('')")
            note_header()

    with (
        closing(sqlite3.connect(file, isolation_level=None)) as writer,
        closing(sqlite3.connect(file, isolation_level=None)) as other,
    ):
        writer.execute("PRAGMA journal_mode=WAL")
        take_over_checkpoints(writer)
        writer.execute(f"CREATE TABLE bodies AS SELECT zeroblob({17 * MIB}) AS body")
        note_header()
        writer.set_trace_callback(meddle)
        checkpoint_if_due(writer)
    assert len(headers) == 2
    assert headers[0] == headers[1]
