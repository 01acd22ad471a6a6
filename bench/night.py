"""Measure what a backup's open snapshot does to PostgreSQL with a journal.

While ``pg_dump`` or ``pmp prove`` runs, a vacuum can remove no deleted row, but it still records that a queue is empty.
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, nullcontext
from dataclasses import replace
from functools import partial

import asyncpg

from bench.comparison import Reading, compare_on_each_store, in_turn
from bench.figures import Row, Size
from bench.installation import Installation, Template
from bench.load import FILE_KIND, file_bodies, fill
from bench.stage import Stage
from bench.waiting import PEOPLE, REPORT_P95, Backlog, measure_backlog
from tests.helpers.databases import change

_VACUUM = "VACUUM (ANALYZE, TRUNCATE off) journal_changes"
"""This leaves the statistics that autovacuum leaves during a snapshot: some pages, and no rows."""


async def night(stage: Stage, size: Size) -> list[Row]:
    """Return the waits behind large files with a journal and a snapshot, compared with neither."""
    backlog = Backlog.of(size)
    measure = partial(_compare_night, backlog, size)
    on_postgres = replace(size, engines=("postgres",))
    return await compare_on_each_store(stage.as_installed(), on_postgres, str(backlog), measure, PEOPLE)


async def _compare_night(backlog: Backlog, size: Size, template: Template, round_no: int) -> list[Reading]:
    readings = {}
    for is_night in in_turn((True, False), round_no):
        chosen = template if is_night else template.without_journal()
        async with chosen.running() as site, _open_snapshot(site) if is_night else nullcontext():
            readings[is_night] = await measure_backlog(site, backlog, size, partial(change, site.store, _VACUUM))
    night_p95, plain_p95 = (dict(one[:2] for one in readings[is_night])[REPORT_P95] for is_night in (True, False))
    return [
        *(reading._replace(name=f"night: {reading.name}") for reading in readings[True]),
        *(reading._replace(name=f"plain: {reading.name}") for reading in readings[False]),
        Reading("p95 of a patient report, night ÷ plain", night_p95 / plain_p95),
    ]


@asynccontextmanager
async def _open_snapshot(site: Installation) -> AsyncIterator[None]:
    """Hold a snapshot and a lock as ``pg_dump`` does, but without its CPU and disk load."""
    connection = await asyncpg.connect(site.where)
    try:
        await connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT FROM journal_changes")
        yield
    finally:
        await connection.close()


async def vacuum(stage: Stage, size: Size) -> list[Row]:
    """Return PostgreSQL's CPU time for a file before and after a vacuum of the captured changes."""
    measure = partial(_compare_vacuum, file_bodies(3, size.records))
    on_postgres = replace(size, engines=("postgres",))
    return await compare_on_each_store(stage.as_installed(), on_postgres, f"files of {size.records:,}", measure)


async def _compare_vacuum(bodies: Sequence[bytes], template: Template, _round: int) -> list[Reading]:
    warm_up, first, second = bodies
    async with template.running("worker") as site:
        await change(site.store, "ALTER TABLE journal_changes SET (autovacuum_enabled = off)")
        await _count_server_seconds(site, warm_up)
        before = await _count_server_seconds(site, first)
        await change(site.store, _VACUUM)
        after = await _count_server_seconds(site, second)
    return [
        Reading("PostgreSQL's CPU seconds before the vacuum", before),
        Reading("PostgreSQL's CPU seconds after the vacuum", after),
        Reading("after ÷ before", after / before),
    ]


async def _count_server_seconds(site: Installation, body: bytes) -> float:
    """Return the CPU time of the sessions in PostgreSQL until a file is stored and its changes are taken."""
    seconds_before = await site.session_cpu_seconds()
    async with site.processing(1, poll_seconds=0.2):
        await fill(site.stage.amqp_url, FILE_KIND, [body])
    await site.until("SELECT NOT EXISTS (SELECT 1 FROM journal_changes)", poll_seconds=0.2)
    return await site.session_cpu_seconds() - seconds_before
