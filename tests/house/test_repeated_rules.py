"""A run that repeats only some rule tests on PostgreSQL still executes all of their statements there, or it fails."""

import os
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

pytestmark = [pytest.mark.long, pytest.mark.release]

ROOT = Path(__file__).parents[2]
RULES = "conformance/rules/test_rules"
# The transactions are the real ones. Their connection finds as many rows as the test asks for.
FIXTURES = """
import asyncio, pytest
from unittest.mock import AsyncMock, Mock
from store.engines.postgres import PostgresTransaction
from store.engines.sqlite import SqliteTransaction

@pytest.fixture(params=["sqlite", "postgres"])
def engine(request):
    return request.param

@pytest.fixture
def tx(engine):
    if engine == "sqlite":
        return SqliteTransaction(Mock(**{"executemany.return_value.rowcount": 1}))
    return PostgresTransaction(AsyncMock(**{"execute.return_value": "INSERT 0 1"}))

@pytest.fixture
def count(tx):
    def run(table, rows=1):
        fetch = tx._connection.execute().fetchall if tx.engine == "sqlite" else tx._connection.fetch
        fetch.return_value = [()] * rows
        asyncio.run(tx.rows(f"count.{table}"))
    return run
"""
COMMON = """
@pytest.mark.parametrize("case", range(24))
def test_common(count, case):
    count("accounts")
"""
SPECIAL = """
def test_covers_two(count):
    count("accounts"), count("tickets")

def test_covers_two_slowly(count):
    for _ in range(1000): count("accounts"), count("tickets")

def test_finds_one_row(count):
    count("inbox")

def test_finds_no_row(count):
    count("inbox", rows=0)

def test_builds_sql(tx, count):
    count("accounts"), asyncio.run(tx.execute("SELECT 1"))

@pytest.mark.parametrize("rows", [1, 2, 49, 50])
def test_inserts(tx, rows):
    asyncio.run(tx.insert_all("outbox.stage", [()] * rows))

def test_works_in_another_process(engine): ...

def test_an_upgrade(count):
    count("accounts")

@pytest.mark.concurrent
def test_race(count):
    count("accounts")

@pytest.mark.parametrize("engine", ["postgres"], indirect=True)
def test_one_engine(count):
    count("accounts")
"""
SHARED_FIXTURE = """
from unittest.mock import AsyncMock
from store.engines.postgres import PostgresTransaction

@pytest.fixture(scope="{scope}")
def template():
    asyncio.run(PostgresTransaction(AsyncMock()).rows("count.inbox"))

def test_first(template, count):
    for _ in range(50): count("accounts")
"""
ONE_ENGINE = """
def test_uneven(count, engine):
    for _ in range(50): count("accounts")
    if engine == "{engine}": count("tickets")
"""


class Suite:
    def __init__(self, folder):
        self._folder = folder
        (folder / "conftest.py").write_text(FIXTURES)

    def write(self, name, source):
        file = self._folder / "tests" / f"{name}.py"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"import asyncio, pytest\n{source}")

    def record(self, *options):
        assert self._run("-m", "core or not postgres_only", *options) == 0, self.output

    def repeat(self, which, *options, exit_code=0):
        """Return the names of the tests that ran on PostgreSQL."""
        assert self._run("-m", "postgres_only and not core", f"--repeat={which}", *options) == exit_code, self.output
        return {case.get("name") for case in ElementTree.parse(self._folder / "results.xml").iter("testcase")}

    def _run(self, *options):
        plugins = "-p tests.helpers.serverless -p tests.helpers.repeated_rules -p xdist --disable-plugin-autoload"
        command = [
            sys.executable,
            "-m",
            "pytest",
            *plugins.split(),
            "--statements=record.json",
            "--junit-xml=results.xml",
        ]
        variables = os.environ | {"PYTHONPATH": str(ROOT)}
        result = subprocess.run(
            [*command, *options], cwd=self._folder, env=variables, text=True, capture_output=True, check=False
        )
        self.output = result.stdout + result.stderr
        return result.returncode


@pytest.fixture
def suite(tmp_path):
    return Suite(tmp_path)


def name_cases(*names):
    return {f"test_{name}[postgres]" for name in names}


def test_the_cover_leaves_out_only_the_rules_that_add_no_statement(suite):
    suite.write(RULES, COMMON + SPECIAL)
    elsewhere = {
        "plan": "conformance/test_plans",
        "row": "conformance/rules/test_store_rows",
        "old": "releases/test_old",
    }
    for name, file in elsewhere.items():
        suite.write(file, f"def test_{name}(count): count('accounts')")
    suite.record()

    always = name_cases("covers_two", "finds_one_row", "builds_sql", "works_in_another_process")
    always |= name_cases("an_upgrade", "race", "one_engine", *elsewhere)
    always |= {"test_inserts[postgres-2]", "test_inserts[postgres-50]"}
    assert suite.repeat("cover") == always
    repetitions = name_cases("covers_two_slowly", "finds_no_row")
    repetitions |= {"test_inserts[postgres-1]", "test_inserts[postgres-49]"}
    repetitions |= {f"test_common[postgres-{case}]" for case in range(24)}
    assert "4 cover the statements, 3 have no usable record, 28 are left out." in suite.output
    assert suite.repeat("all") == always | repetitions


def test_a_moved_test_runs_until_it_is_recorded_again(suite, tmp_path):
    suite.write(RULES, COMMON)
    suite.record()
    (tmp_path / "tests/conformance/rules").rename(tmp_path / "tests/conformance/moved")
    assert len(suite.repeat("cover")) == 24
    suite.record()
    assert len(suite.repeat("cover")) == 1


def test_a_later_record_adds_to_an_earlier_one(suite):
    suite.write(RULES, COMMON)
    suite.record("-k", "1")
    suite.record("-k", "not 1")
    suite.repeat("cover")
    assert "1 cover the statements, 0 have no usable record" in suite.output


@pytest.mark.parametrize(("engine", "mark"), [("sqlite", "core"), ("postgres", "long")])
def test_a_statement_of_one_engine_fails_the_run_until_a_test_of_the_store_has_it(suite, engine, mark):
    """On SQLite, it stands for a record that promises too much. On PostgreSQL, it would run only before a release."""
    processes = ("--numprocesses=2", "--dist=loadfile")
    suite.write(RULES, COMMON + ONE_ENGINE.format(engine=engine))
    suite.record(*processes)

    suite.repeat("all", *processes, exit_code=pytest.ExitCode.TESTS_FAILED)
    assert "FAILED: count.tickets must run on PostgreSQL" in suite.output
    assert f"See tests/{RULES}.py::test_uneven[postgres]" in suite.output

    suite.write("conformance/rules/test_store_tickets", f"@pytest.mark.{mark}\ndef test_it(count): count('tickets')")
    suite.record(*processes)
    suite.repeat("all", *processes)
    assert "FAILED" not in suite.output


@pytest.mark.parametrize(("scope", "exit_code"), [("session", 0), ("function", 1)])
def test_a_shared_fixture_does_not_depend_on_the_test_that_needs_it_first(suite, scope, exit_code):
    suite.write(RULES, SHARED_FIXTURE.format(scope=scope) + COMMON)
    suite.record()
    suite.repeat("all", exit_code=exit_code)
    assert ("FAILED: count.inbox" in suite.output) == bool(exit_code)
