"""`pmp move` takes the SQLite database of every release to PostgreSQL, or refuses and leaves both as they were."""

import asyncio
import json
import os
import signal
import sqlite3
import sys
from collections import Counter
from contextlib import closing
from unittest.mock import patch

import asyncpg
import pytest

from frontends import cli
from messages.errors import Misconfigured
from store.recovery import move, table_copy
from tests.helpers.forked import Forked, run_pmp
from tests.helpers.postgres import list_tables_without_replica_identity
from tests.helpers.servers import fresh_database
from tests.releases.stores.copies import HERE, STORES, restore, settings_of
from workers import factory

CHANGED_BY_THE_MOVE = {"journal_changes", "journal_coverage", "journal_head", "audit_heads"}
EXTENDED_BY_THE_MOVE = {"audit", "operator_acts", "journal_notes", "journal_record_ids"}


class MovingSite:
    def __init__(self, folder, url):
        self.folder = folder
        self.file = folder / "pmp.db"
        self.url = url

    async def fill(self, release=STORES[-1]):
        await restore(release, str(self.file))
        assert (await self.pmp("migrate"))[0] == 0

    def variables(self, store=None):
        given = json.loads((HERE / "settings.json").read_text())
        texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in given.items()}
        return os.environ | {f"PMP_{name.upper()}": text for name, text in texts.items()} | {
            "PMP_STORE": str(store or self.file)
        }  # fmt: skip

    async def pmp(self, *words, store=None):
        code, out, errors = await run_pmp(words, self.variables(store), cwd=self.folder)
        return code, " ".join((out + errors).split())

    async def interrupted(self, point, *options):
        log = self.folder / "log"
        words = [point, "move", self.url, *options]
        process = Forked(f"{__name__}:kill_at", words, self.variables(), stdout=log, stderr=log, cwd=self.folder)
        assert await asyncio.wait_for(process.wait(), 120) == -signal.SIGKILL, log.read_text()

    async def can_start_on(self, store):
        async with factory.open_store(settings_of(str(store), self.folder)) as opened:
            try:
                await opened.migrate()
            except Misconfigured as error:
                return "retired by `pmp move`" not in str(error)
        return True

    def change_file(self, script):
        with closing(sqlite3.connect(self.file)) as connection:
            connection.executescript(script)

    async def query(self, sql):
        connection = await asyncpg.connect(self.url)
        try:
            return [tuple(row) for row in await connection.fetch(sql)]
        finally:
            await connection.close()

    def read_file(self):
        """Return the columns and rows of every table."""
        with closing(sqlite3.connect(self.file)) as connection:
            tables = {}
            for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
                cursor = connection.execute(f"SELECT * FROM {name}")
                tables[name] = ", ".join(f'"{column[0]}"' for column in cursor.description), Counter(cursor)
            return tables

    async def assert_copy_of(self, tables):
        connection = await asyncpg.connect(self.url)
        try:
            for name in tables.keys() - CHANGED_BY_THE_MOVE:
                columns, rows = tables[name]
                copy = Counter(map(tuple, await connection.fetch(f"SELECT {columns} FROM {name}")))
                assert copy >= rows if name in EXTENDED_BY_THE_MOVE else copy == rows, name
        finally:
            await connection.close()
        assert await self.query("SELECT count(*) FROM operator_acts WHERE act = 'database moved'") == [(1,)]


def kill_at(words):
    """Run a command that is killed at a point of the move."""
    point, *command = words
    owner, name, call_number = {
        "during the copy": (move, "copy_table", 20),
        "before the commit": (move, "_retire", 1),
        "after the commit": (move.PostgresStore, "write_alone", 2),
        "between the commits of --undo": (move.PostgresStore, "write_alone", 1),
    }[point]
    original, calls = getattr(owner, name), []

    async def call_and_count(*arguments):
        result = await original(*arguments)
        calls.append(name)
        if len(calls) == call_number:
            os.kill(os.getpid(), signal.SIGKILL)
        return result

    with patch.object(owner, name, call_and_count):
        return cli.main(command)


def move_with_damage(words):
    """Run a move in which one character changes on its way to PostgreSQL."""
    read_source = table_copy._read_source

    def damaged(source, table, *arguments):
        for row in read_source(source, table, *arguments):
            yield (row[0], f"{row[1]}x", *row[2:]) if table.name == "operator_acts" else row

    with patch.object(table_copy, "_read_source", damaged):
        sys.exit(cli.main(words))


@pytest.fixture
def site(tmp_path, fresh_postgres_url):
    """Provide a site whose target has tables but no rows, which saves the time of the migrations."""
    return MovingSite(tmp_path, fresh_postgres_url)


@pytest.fixture
def site_with_empty_target(tmp_path, postgres):
    with fresh_database(postgres, empty=True) as url:
        yield MovingSite(tmp_path, url)


@pytest.mark.parametrize("release", STORES)
async def test_every_row_of_a_release_arrives_and_the_numbering_continues(site, release):
    await site.fill(release)
    tables = site.read_file()
    code, said = await site.pmp("move", site.url)
    assert (code, "100%" in said) == (0, True), said
    await site.assert_copy_of(tables)
    identities = "SELECT table_name, column_name FROM information_schema.columns WHERE is_identity = 'YES'"
    lags = " UNION ALL ".join(
        f"SELECT '{table}' FROM {table} HAVING max({column}) >= nextval(pg_get_serial_sequence('{table}', '{column}'))"
        for table, column in await site.query(identities)
    )
    assert await site.query(lags) == []
    assert await list_tables_without_replica_identity(site.url) == []
    code, said = await site.pmp("prove", store=site.url)
    assert "Integrity check passed" in said, said
    assert (await site.can_start_on(site.file), await site.can_start_on(site.url)) == (False, True)


@pytest.mark.parametrize(
    ("point", "is_file_usable"), [("during the copy", True), ("before the commit", False), ("after the commit", False)]
)
async def test_a_killed_move_is_finished_by_the_same_command(site, point, is_file_usable):
    await site.fill()
    tables = site.read_file()
    await site.interrupted(point)
    assert await site.can_start_on(site.file) == is_file_usable
    code, said = await site.pmp("move", site.url)
    assert (code, "earlier run" in said) == (0, point == "after the commit"), said
    assert (await site.pmp("move", site.url))[0] == 0
    await site.assert_copy_of(tables)
    assert [file.name for file in site.folder.glob("pmp.db*")] == ["pmp.db"]


async def test_commits_that_a_crash_left_in_the_log_are_moved_to_a_database_without_tables(site_with_empty_target):
    site = site_with_empty_target
    await site.fill()
    script = "import os, sqlite3, sys; c = sqlite3.connect(sys.argv[1]); c.executescript(sys.argv[2]); os._exit(0)"
    crash = await asyncio.create_subprocess_exec(
        sys.executable, "-c", script, site.file, "INSERT INTO alarms VALUES ('in the log', '')"
    )
    await crash.wait()
    (site.folder / "copy").mkdir()
    for file in list(site.folder.glob("pmp.db*")):
        file.rename(site.folder / "copy" / file.name)
    site.file = site.folder / "copy/pmp.db"
    assert site.file.with_name("pmp.db-wal").stat().st_size
    assert (await site.pmp("move", site.url))[0] == 0
    assert ("in the log", "") in await site.query("SELECT * FROM alarms")


async def test_a_running_site_and_an_unmigrated_file_are_refused(site):
    await restore(STORES[-2], str(site.file))  # The last release may have all migrations.
    code, said = await site.pmp("move", site.url)
    assert (code, "pmp migrate" in said) == (78, True)
    async with factory.open_store(settings_of(str(site.file), site.folder)) as idle_store:
        await idle_store.migrate()
        code, said = await site.pmp("move", site.url)
    assert (code, "Stop all processes" in said) == (1, True)
    site.change_file("INSERT INTO migrations VALUES ('9999_later')")
    code, said = await site.pmp("move", site.url)
    assert (code, "later release" in said) == (1, True)
    assert await site.query("SELECT count(*) FROM inbox") == [(0,)]


async def test_a_wrong_url_or_setting_is_named(site):
    assert (await site.pmp("move", site.url))[0] == 78
    assert not site.file.exists()
    await site.fill()
    assert (await site.pmp("move", "other.db"))[0] == 2
    assert (await site.pmp("move", site.url, store=site.url))[0] == 78
    code, said = await site.pmp("move", f"{site.url}_missing")
    assert (code, "no database with the name in the URL" in said) == (78, True)


async def test_the_database_of_another_site_is_not_even_migrated(site_with_empty_target):
    site = site_with_empty_target
    await site.fill()
    await restore(STORES[-1], site.url)
    migrations = await site.query("SELECT count(*) FROM migrations")
    code, said = await site.pmp("move", site.url)
    assert (code, "is in use" in said) == (1, True), said
    assert await site.query("SELECT count(*) FROM migrations") == migrations


@pytest.mark.parametrize(
    "use",
    ["CREATE TABLE payroll (name text)", "INSERT INTO store_identity (place, store_id) VALUES (1, '0123456789abcdef')"],
)
async def test_a_database_that_has_another_owner_is_refused(site, use):
    await site.fill()
    await site.query(use)
    assert (await site.pmp("move", site.url))[0] == 1
    assert await site.can_start_on(site.file)


@pytest.mark.parametrize(
    ("damage", "place"),
    [
        ("UPDATE tickets SET subject = 'Private' || char(0)", "NUL character in tickets.subject"),
        ("UPDATE tickets SET subject = CAST(x'50726976617465ff' AS TEXT)", "table tickets has text that is not valid"),
        ("UPDATE projections SET passed_seq = 'Private'", "wrong type in projections.passed_seq"),
        ("UPDATE projections SET passed_seq = 1.5", "wrong type in projections.passed_seq"),
        ("INSERT INTO alarms VALUES (NULL, 'Private')", "table alarms (NotNullViolationError"),
        ("INSERT INTO alarms VALUES ('Private' || hex(randomblob(9000)), '')", "table alarms (ProgramLimitExceeded"),
        ("""UPDATE registrations SET applicant = '{"npi": "Private\\u0000"}'""", "table registrations"),
        ("ALTER TABLE tickets ADD COLUMN remark TEXT", "column tickets.remark"),
    ],
)
async def test_what_postgresql_cannot_store_is_located_but_not_printed(site, damage, place):
    await site.fill()
    site.change_file(damage)
    code, said = await site.pmp("move", site.url)
    assert (code, place in said, "Private" in said) == (1, True, False), said
    assert await site.query("SELECT count(*) FROM inbox") == [(0,)]
    assert await site.can_start_on(site.file)


async def test_text_and_bytes_take_their_column_s_type_and_other_tables_are_named(site):
    await site.fill()
    site.change_file("UPDATE tickets SET subject = x'C3A9'; UPDATE dead_letters SET body = 'é'; CREATE TABLE mine (a)")
    code, said = await site.pmp("move", site.url)
    assert (code, "not copied: mine." in said) == (0, True), said
    assert await site.query("SELECT DISTINCT subject, body FROM tickets, dead_letters") == [("é", "é".encode())]


async def test_a_copy_that_differs_is_not_committed(site):
    await site.fill()
    site.change_file("INSERT INTO operator_acts (act, object, operator, why, acted_at) VALUES ('a', '', '', '', '')")
    log = site.folder / "log"
    process = Forked(f"{__name__}:move_with_damage", ["move", site.url], site.variables(), stdout=log, stderr=log)
    assert await asyncio.wait_for(process.wait(), 120) == 1
    assert "differs from its source" in " ".join(log.read_text().split())
    assert await site.query("SELECT count(*) FROM inbox") == [(0,)]


async def test_going_back_retires_the_copy_even_if_it_is_interrupted(site):
    await site.fill()
    assert (await site.pmp("move", site.url))[0] == 0
    await site.interrupted("between the commits of --undo", "--undo")
    assert (await site.pmp("move", site.url))[0] == 1
    for is_undone in (True, False):
        code, said = await site.pmp("move", site.url, "--undo", "--json")
        assert (code, json.loads(said)) == (0, {"undone": is_undone})
    assert (await site.can_start_on(site.file), await site.can_start_on(site.url)) == (True, False)
    assert "Integrity check passed" in (await site.pmp("prove"))[1]


async def test_a_file_that_has_fallen_behind_is_neither_moved_again_nor_reinstated(site, site_with_empty_target):
    await site.fill()
    assert (await site.pmp("move", site.url))[0] == 0
    code, said = await site.pmp("move", site_with_empty_target.url)
    assert (code, "was moved to" in said) == (1, True)
    assert (await site.pmp("pause", "mail", "--why", "Test", store=site.url))[0] == 0
    code, said = await site.pmp("move", site.url, "--undo")
    assert (code, "has been used" in said) == (1, True)
    await site.query("DROP SCHEMA public CASCADE")
    for options in ([], ["--undo"]):
        code, said = await site.pmp("move", site.url, *options)
        assert (code, "no longer has the site" in said) == (1, True)
    assert not await site.can_start_on(site.file)
