"""Measure each page of the console, and `pmp status`, on a store with 10 million messages. Statements fill it, not workers."""

from __future__ import annotations

import asyncio
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from bench.figures import Row, Size
from bench.stage import Stage
from store.contract import Store, as_text, is_postgres
from tests.helpers.console import site_of
from tests.helpers.databases import change, rows
from tests.helpers.postgres import own_database, postgres_server
from tests.helpers.site_at_night import at_night
from tests.helpers.web import Browser
from workers.factory import open_store
from workers.settings import load_settings
from workers.web.console.app import ROUTES, console_app
from workers.web.console.visit import Site
from workers.web.role import new_link

_STEP = 500_000
_ASKED = 20
_WATCHING = 10
_TARGET = "target 100"
_SERIES = "WITH RECURSIVE series (i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM series WHERE i < {last}) "
_TABLES = {
    "inbox": (1.0, "INSERT INTO inbox (sender, message_id, kind, digest, body_bytes, state, traceparent, received_at, "
    "settled_at) {series} SELECT CASE WHEN i < 9 THEN 'rare' WHEN i % 3 = 0 THEN 'pharmacy-' || (i % 997) ELSE 'portal' END, "
    "'m' || (1000000000 + i), CASE WHEN i < 5 THEN 'review.recorded' WHEN i % 2 = 0 THEN 'dispensation.file_submitted' "
    "ELSE 'ticket.opened' END, '0123456789abcdef0123456789abcdef', 900, CASE WHEN i % 200 = 0 THEN 'refused' ELSE 'done' END, "
    "'', substr('{at}', 1, 20) || substr(CAST(1000000 + i % 500000 AS TEXT), 2) || 'Z', '{at}' FROM series"),
    "outbox": (0.3, "INSERT INTO outbox (channel, name, destination, key, facts, seq, state, attempts, created_at, due_at, "
    "settled_at) {series} SELECT 'mail', 'ticket.opened', 'person' || (i % 50000) || '@example.org', "
    "'k' || (1000000000 + i), '{{}}', i, 'sent', 1, '{at}', '{at}', '{at}' FROM series"),
    "audit": (0.5, "INSERT INTO audit (chain, place, acted_at, actor, on_behalf, act, outcome, message_id, record, changes, "
    "hash) {series} SELECT 99, i, '{at}', 'portal', '', 'ticket.opened', 'done', 'm' || (1000000000 + i), 'T' || i, '', '' "
    "FROM series"),
}  # fmt: skip
"""For each large table its share of the rows, and the statement that fills it."""
_SEARCHES = (
    "state=done",
    "state=discarded",
    "kind=review.recorded&state=done",
    "sender=rare",
    "sender=portal&before=1000",
    "kind=ticket.opened&sender=portal&state=refused",
    "since={month_ago}",
    "until={month_ago}",
)
"""Filters that match nearly all, nothing, or only the oldest messages, among 1,000 senders."""


async def console(stage: Stage, size: Size) -> list[Row]:
    """Return the times on SQLite and PostgreSQL."""
    found = await _measured(str(await stage.fresh_store()), size)
    with postgres_server(print) as server:
        async with own_database(server.url, f"bench_console_{os.getpid()}") as url:
            return found + await _measured(url, size)


async def _measured(where: str, size: Size) -> list[Row]:
    await filled(where, size.console_rows)
    return await measured(where)


async def filled(where: str, most: int) -> None:
    """Fill a store with messages of the last 100 days, and then with the failures of a bad night."""
    begun = time.perf_counter()
    async with open_store(load_settings(store=where)) as store:
        await store.migrate()
        for share, statement in _TABLES.values():
            last = int(most * share)
            for first in range(1, last, _STEP):
                at = as_text(datetime.now(UTC) - timedelta(days=100 * (1 - first / last), hours=1))
                series = _SERIES.format(first=first, last=min(first + _STEP - 1, last))
                await change(store, statement.format(series=series, at=at))
        await store.write(lambda tx: at_night(tx, datetime.now(UTC)))
        if is_postgres(where):
            await change(store, "ANALYZE")
    print(f"{where.partition(':')[0]}: {most:,} rows in {time.perf_counter() - begun:,.0f} s", flush=True)


async def measured(where: str) -> list[Row]:
    """Open each page many times, and Now also as ten people at once. No snapshot is used twice."""
    engine, settings = "PostgreSQL" if is_postgres(where) else "SQLite", load_settings(store=where, operator="ana")
    async with open_store(settings) as store:
        site = site_of(store, settings)
        people = [await _signed_in(Browser(console_app(site)), store) for _ in range(_WATCHING)]
        ((cause, seq),) = await rows(store, "SELECT cause, seq FROM dead_letters WHERE no = 7")
        known = {"{name}": "failures", "{cause}": str(cause), "{seq:int}": str(seq)}
        found = []
        known["{month_ago}"] = f"{datetime.now(UTC) - timedelta(days=30):%Y-%m-%d}"
        pages = [path for method, path, _, _ in ROUTES if method == "GET"]
        for path in [*pages, *(f"/messages?{filters}" for filters in _SEARCHES)]:
            address = path
            for name, value in known.items():
                address = address.replace(name, value)
            times = await timed(partial(_open, site, people[:1], address))
            found.append((f"{engine}: {path}, median / longest ms", _shown(times), _TARGET))
        times = await timed(partial(_open, site, people, "/"))
        found.append((f"{engine}: / for ten people at once, median / longest ms", _shown(times), _TARGET))

        async def read_status() -> None:
            site.snapshots.forget()
            await site.snapshots.latest()

        found.append(
            (
                f"{engine}: the queries of pmp status, median / longest ms",
                _shown(await timed(read_status)),
                "target 200",
            )
        )

    return [
        *found,
        (f"{engine}: pmp status with the start of Python, median / longest ms", _shown(await status_times(where)), ""),
    ]


async def now_page_times(where: str) -> list[float]:
    """Return the milliseconds of the page Now, each time with a new snapshot."""
    settings = load_settings(store=where)
    async with open_store(settings) as store:
        site = site_of(store, settings)
        return await timed(partial(_open, site, [await _signed_in(Browser(console_app(site)), store)], "/"))


async def status_times(where: str) -> list[float]:
    """Return the milliseconds of `pmp status` as a process, without a broker."""
    command = [Path(sys.executable).with_name("pmp"), "status"]
    run = partial(subprocess.run, command, env=os.environ | {"PMP_STORE": where}, check=True, capture_output=True)
    return await timed(partial(asyncio.to_thread, run), 5)


async def _open(site: Site, people: Sequence[Browser], address: str) -> None:
    site.snapshots.forget()
    for answer in await asyncio.gather(*(one.get(address) for one in people)):
        assert answer.status == 200, address


async def _signed_in(one: Browser, store: Store) -> Browser:
    link = await new_link(store, load_settings(operator="ana"))
    await one.get(link.removeprefix("http://127.0.0.1:8484"))
    return one


async def timed(act: Callable[[], Awaitable[object]], number: int = _ASKED) -> list[float]:
    """Do something several times, and return the milliseconds of each time."""
    times = []
    for _ in range(number):
        begun = time.perf_counter()
        await act()
        times.append((time.perf_counter() - begun) * 1000)
    return times


def _shown(times: Sequence[float]) -> str:
    return f"{statistics.median(times):,.0f} / {max(times):,.0f}"
