"""No write succeeds after the SQLite file was deleted or replaced."""

import shutil
import sqlite3
import subprocess
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest

from messages.errors import StoreUnusable
from store.engines.sqlite import open_sqlite
from tests.helpers.databases import create_tables, rows


def insert(tx):
    return tx.execute("INSERT INTO migrations (name) VALUES (hex(randomblob(8)))")


@asynccontextmanager
async def opened(path):
    store = await open_sqlite(path)
    try:
        yield store
    finally:
        await store.close()


def relink(link, target):
    link.unlink()
    link.symlink_to(target)


LOSSES = {
    "deleted": lambda file, backup: file.unlink(),
    "log deleted": lambda file, backup: Path(f"{file}-wal").unlink(),
    "folder deleted": lambda file, backup: shutil.rmtree(file.parent),
    "moved away": lambda file, backup: file.rename(backup),
    "replaced": lambda file, backup: backup.rename(file),
    "replaced by a link": relink,
    "overwritten": lambda file, backup: subprocess.run(["cp", backup, file], check=True),
}


@pytest.mark.long
@pytest.mark.parametrize("is_during_transaction", [False, True])
@pytest.mark.parametrize("loss", LOSSES)
async def test_a_write_into_a_lost_file_fails(tmp_path, loss, is_during_transaction):
    file, backup = tmp_path / "data" / "pmp.db", tmp_path / "backup.db"
    file.parent.mkdir()
    async with opened(create_tables(file)) as store:
        await store.write(insert)
        await store.backup(backup)

        async def insert_and_lose(tx):
            await insert(tx)
            LOSSES[loss](file, backup)

        if not is_during_transaction:
            LOSSES[loss](file, backup)
        with pytest.raises(StoreUnusable, match="deleted or replaced"):
            await store.write(insert_and_lose if is_during_transaction else insert)


@pytest.mark.long
@pytest.mark.parametrize("path", ["data/pmp.db", "linked-folder/pmp.db", "linked.db"])
async def test_links_backups_and_maintenance_are_no_loss(tmp_path, monkeypatch, path):
    monkeypatch.chdir(tmp_path)
    Path("data").mkdir()
    file = create_tables(tmp_path / "data" / "pmp.db")
    Path("linked-folder").symlink_to("data")
    Path("linked.db").symlink_to(file)
    async with opened(Path(path)) as store:
        [(before,)] = await rows(store, "SELECT count(*) FROM migrations")
        await store.write(insert)
        await store.backup(tmp_path / "backup.db")
        (tmp_path / "hard-link.db").hardlink_to(file)
        monkeypatch.chdir("data")
        with closing(sqlite3.connect(file)) as other:
            other.executescript("VACUUM; PRAGMA wal_checkpoint(TRUNCATE)")
        await store.write(insert)
        assert await rows(store, "SELECT count(*) FROM migrations") == [(before + 2,)]


async def test_a_database_that_is_created_through_a_link_is_private(tmp_path):
    (tmp_path / "disk").mkdir()
    (tmp_path / "pmp.db").symlink_to("disk/site.db")
    async with opened(tmp_path / "pmp.db") as store:
        await store.write(lambda tx: tx.execute("CREATE TABLE patients (name TEXT)"))
        assert [file.stat().st_mode & 0o777 for file in (tmp_path / "disk").iterdir()] == [0o600] * 3


async def test_a_backup_that_is_restored_while_the_site_is_stopped_takes_writes(tmp_path):
    file, backup = create_tables(tmp_path / "pmp.db"), tmp_path / "backup.db"
    async with opened(file) as store:
        await store.backup(backup)
    backup.rename(file)
    async with opened(file) as store:
        before = await rows(store, "SELECT name FROM migrations")
        await store.write(insert)
        assert len(await rows(store, "SELECT name FROM migrations")) == len(before) + 1
