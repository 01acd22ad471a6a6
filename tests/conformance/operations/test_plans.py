"""What operators open is fast with ten million messages: no query reads a whole large table."""

import re
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import asyncpg
import pytest

from frontends.console.app import ROUTES, console_app
from frontends.servers.web import create_sign_in_link
from store.contract import Row, Value
from store.engines.postgres import open_postgres
from store.engines.sqlite import SqliteStore, SqliteTransaction
from store.statements import statements
from tests.helpers.console import site_of
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.site_at_night import at_night
from tests.helpers.web import Browser
from workers.settings import load_settings

pytestmark = pytest.mark.long

LARGE = (
    "inbox|outbox|audit|dispensations|origins|treatments|clinical_alerts|submissions|open_errors|dispensers|accounts|"
    "registrations"
)


HUGE = "inbox|outbox|audit|dispensations|origins"


async def open_everything(store: SqliteStore) -> None:
    """Open every page of the console, and send each form without a reason."""
    settings = load_settings(operator="ana")
    browser = Browser(console_app(site_of(store, settings)))
    await browser.get((await create_sign_in_link(store, settings)).removeprefix(f"http://{settings.console_listen}"))
    ((cause, seq),) = await rows(store, "SELECT cause, seq FROM dead_letters WHERE no = 1")
    for method, path, _, _ in ROUTES:
        known = path.replace("{name}", "failures").replace("{cause}", cause).replace("{seq:int}", str(seq))
        if method == "GET":
            assert (await browser.get(known)).status == 200, path
        elif path != "/broker":  # there is none
            for reference in ("P-4711", "no such thing"):
                assert (await browser.post(known, {"upto": "9", "no": "1", "reference": reference})).status == 303, path


@pytest.fixture
async def queries(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """The names of all statements with which the console reads. `pmp status` and `pmp trace` have no others."""
    found = set[str]()
    read = SqliteTransaction.rows

    async def rows_of(tx: SqliteTransaction, statement: str, **values: Value) -> Sequence[Row]:
        found.add(statement)
        return await read(tx, statement, **values)

    async with sqlite_store(tmp_path / "pmp.db") as store:
        await store.write(lambda tx: at_night(tx, datetime.now(UTC), failures=3))
        with monkeypatch.context() as patched:
            patched.setattr(SqliteTransaction, "rows", rows_of)
            await open_everything(store)
    assert len(found) > 25
    return found


def test_sqlite_reads_no_large_table(queries: set[str], tmp_path: Path) -> None:
    """A scan of a partial index is short, because it has only what is open."""
    with closing(sqlite3.connect(tmp_path / "pmp.db")) as connection:
        for name in queries:
            one = statements("sqlite")[name]
            plan = connection.execute(f"EXPLAIN QUERY PLAN {one.sql}", [None] * len(one.parameters)).fetchall()
            scans = [row[3] for row in plan if re.match(rf"SCAN ({HUGE})\b", row[3])]
            assert [scan for scan in scans if not scan.endswith(("outbox_leased", "outbox_rechecks"))] == [], name


async def test_postgresql_reads_no_large_table(queries: set[str], fresh_postgres_url: str) -> None:
    """It must not even be the only way."""
    store = await open_postgres(fresh_postgres_url, connections=1)
    await store.migrate()
    await store.close()
    connection = await asyncpg.connect(fresh_postgres_url)
    try:
        await connection.execute("SET enable_seqscan = off")
        for name in queries:
            one = statements("postgres")[name]
            prepared = await connection.prepare(one.sql)
            values = [1 if type_.name.startswith("int") else "1" for type_ in prepared.get_parameters()]
            plan = "\n".join(row[0] for row in await connection.fetch(f"EXPLAIN {one.sql}", *values))
            assert not re.search(rf"Seq Scan on ({LARGE})\b", plan), f"{name}\n{plan}"
    finally:
        await connection.close()
