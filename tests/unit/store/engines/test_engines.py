"""Errors of both database engines. They contain no values and no passwords."""

import asyncio
import os
import sqlite3
import stat
from contextlib import closing, nullcontext
from pathlib import Path

import asyncpg
import pytest

from messages.errors import Misconfigured, StoreAway, StoreFull, StoreUnusable
from store.contract import Transaction, is_postgres
from store.engines.postgres import open_postgres
from store.engines.sqlite import SqliteTransaction, open_sqlite
from tests.helpers.databases import count_inbox, sqlite_store
from tests.helpers.postgres import Database
from tests.helpers.site import locked


async def _count(tx: Transaction) -> int:
    return sum((await count_inbox(tx)).values())


@pytest.mark.long
async def test_a_transaction_may_await_only_the_store(tmp_path: Path) -> None:
    """SQLite runs a transaction without a pause. Any other await is a bug, and nothing is written."""
    store = await open_sqlite(tmp_path / "pmp.db")
    try:
        await store.migrate()

        async def unit(tx: Transaction) -> None:
            await tx.run("inbox.set_attempts", sender="portal", message_id="m1", count=1)
            await asyncio.sleep(0)

        with pytest.raises(RuntimeError, match="awaited something other"):
            await store.write(unit)
        assert await store.write(lambda tx: tx.row("inbox.attempts", sender="portal", message_id="m1")) is None
    finally:
        await store.close()


async def test_a_commit_is_on_the_disk(tmp_path: Path) -> None:
    """The writer uses WAL and FULL. A missing folder is created."""
    store = await open_sqlite(tmp_path / "new" / "folder" / "pmp.db")
    try:
        for pragma, expected in (("journal_mode", "wal"), ("synchronous", 2), ("foreign_keys", 1)):
            rows = await store._writer.execute_fetchall(f"PRAGMA {pragma}")
            assert [row[0] for row in rows] == [expected]
    finally:
        await store.close()


@pytest.mark.parametrize("script", ["", "NOT SQL;"], ids=["succeeds", "fails"])
async def test_only_a_migration_keeps_temporary_data_in_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str
) -> None:
    """A whole table may not fit into memory, but a batch of messages does."""
    in_files, in_memory = 1, 2
    during = []

    async def read_setting(tx: SqliteTransaction) -> int:
        return tx._connection.execute("PRAGMA temp_store").fetchone()[0]

    async def note_setting(tx: SqliteTransaction) -> None:
        during.append(await read_setting(tx))

    monkeypatch.setattr("store.engines.sqlite.refuse_newer_store", note_setting)
    monkeypatch.setattr("store.engines.sqlite.migrations", lambda _: [("0001", script)])
    store = await open_sqlite(tmp_path / "pmp.db")
    try:
        before = await store.write(read_setting)
        with pytest.raises(sqlite3.OperationalError) if script else nullcontext():
            await store.migrate()
        assert (before, *during, await store.write(read_setting)) == (in_memory, in_files, in_memory)
    finally:
        await store.close()


@pytest.mark.long
async def test_only_the_owner_can_read_new_files(tmp_path: Path) -> None:
    """The files contain patient data. An existing file keeps its permissions."""
    former = os.umask(0)
    try:
        store = await open_sqlite(tmp_path / "folder" / "pmp.db")
        await store.migrate()
        made = {file.name: stat.S_IMODE(file.stat().st_mode) for file in (tmp_path / "folder").iterdir()}
        await store.close()
    finally:
        os.umask(former)
    assert made == {"pmp.db": 0o600, "pmp.db-wal": 0o600, "pmp.db-shm": 0o600}
    assert stat.S_IMODE((tmp_path / "folder").stat().st_mode) == 0o700
    (tmp_path / "folder" / "pmp.db").chmod(0o640)
    await (await open_sqlite(tmp_path / "folder" / "pmp.db")).close()
    assert stat.S_IMODE((tmp_path / "folder" / "pmp.db").stat().st_mode) == 0o640


async def test_nobody_can_put_a_file_of_theirs_in_the_place_of_a_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Somebody makes the file again right after its removal. Then they could read the backup."""
    (tmp_path / "copy.db.part").touch(0o666)
    async with sqlite_store(tmp_path / "pmp.db") as store:
        monkeypatch.setattr(Path, "unlink", lambda *_, **__: None)
        with pytest.raises(Misconfigured):
            await store.backup(tmp_path / "copy.db")
    assert not (tmp_path / "copy.db").exists()


@pytest.mark.long
async def test_a_locked_file_causes_store_away(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The store works again after the lock has ended."""
    path = tmp_path / "pmp.db"
    store = await open_sqlite(path)
    try:
        await store.migrate()
        monkeypatch.setattr("store.engines.sqlite._BUSY_SECONDS", 0.02)
        with locked(path), pytest.raises(StoreAway, match="SQLITE_BUSY"):
            await store.write(_count)
        assert await store.write(_count) == 0
    finally:
        await store.close()


async def test_a_file_of_another_type_is_refused(tmp_path: Path) -> None:
    """The file does not change."""
    path = tmp_path / "pmp.db"
    path.write_bytes(b"This is a letter, and long enough to be taken for a page of a database. " * 20)
    before = path.read_bytes()
    with pytest.raises(Misconfigured):
        await open_sqlite(path)
    assert path.read_bytes() == before


async def test_a_damaged_file_causes_store_unusable(tmp_path: Path) -> None:
    """Waiting does not help, so the process ends."""
    path = tmp_path / "pmp.db"
    async with sqlite_store(path):
        pass
    content = path.read_bytes()
    path.write_bytes(content[:4096] + b"\xff" * (len(content) - 4096))
    with pytest.raises(StoreUnusable, match="SQLITE_CORRUPT"):
        async with sqlite_store(path) as store:
            await store.read(_count)


@pytest.mark.long
async def test_a_bug_does_not_cause_store_away(empty_store_url: str) -> None:
    """Examples are a missing table and a number that is too large. Waiting does not help."""
    url = empty_store_url
    store = await (open_postgres(url) if is_postgres(url) else open_sqlite(Path(url)))
    try:
        with pytest.raises((sqlite3.OperationalError, asyncpg.UndefinedTableError)):
            await store.write(_count)
        await store.migrate()
        with pytest.raises((OverflowError, asyncpg.DataError)):
            await store.write(lambda tx: tx.run("inbox.set_attempts", sender="portal", message_id="m1", count=1 << 70))
        assert await store.write(_count) == 0
    finally:
        await store.close()


async def test_a_closed_store_causes_store_away(store_url: str) -> None:
    store = await (open_postgres(store_url) if is_postgres(store_url) else open_sqlite(Path(store_url)))
    await store.close()
    with pytest.raises(StoreAway):
        await store.write(_count)


async def test_a_folder_cannot_be_opened_as_a_database(tmp_path: Path) -> None:
    with pytest.raises((Misconfigured, StoreAway)):
        await open_sqlite(tmp_path)


@pytest.mark.long
async def test_a_full_disk_causes_store_away(tmp_path: Path) -> None:
    """The transaction changes nothing. It works again when there is space."""
    path = tmp_path / "pmp.db"
    store = await open_sqlite(path)
    try:
        await store.migrate()
        with closing(sqlite3.connect(path)) as connection:
            pages = connection.execute("PRAGMA page_count").fetchone()[0]
        await store._writer.execute(f"PRAGMA max_page_count={pages}")

        async def unit(tx: Transaction) -> None:
            for number in range(5000):
                await tx.run("inbox.set_attempts", sender="portal", message_id=f"m{number:0200}", count=1)

        with pytest.raises(StoreFull, match="SQLITE_FULL"):
            await store.write(unit)
        await store._writer.execute("PRAGMA max_page_count=1000000")
        await store.write(unit)
    finally:
        await store.close()


@pytest.mark.parametrize(
    ("url", "error"),
    [
        ("postgresql://pmp:hunter2@127.0.0.1:1/pmp", StoreAway),
        ("postgresql://pmp:hunter2@127.0.0.1:none/pmp", Misconfigured),
    ],
)
async def test_an_unreachable_server_and_a_wrong_address_have_different_errors(
    url: str, error: type[Exception]
) -> None:
    """The server may come back, but a wrong address stays wrong. No error contains the password."""
    with pytest.raises(error) as caught:
        await open_postgres(url)
    assert "hunter2" not in str(caught.value)


async def test_a_missing_database_causes_misconfigured(postgres: Database) -> None:
    with pytest.raises(Misconfigured):
        await open_postgres(postgres.url.rpartition("/")[0] + "/no_such_database")
