"""Measure what a day's fills and requests cost as the store fills, and how fast patient reports are in a full one."""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import date, timedelta
from functools import partial
from itertools import batched
from pathlib import Path

from bench import state
from bench.configuration import AUDIT_KEYS, read_programme
from bench.extracts import OldSystem, Visit
from bench.figures import Row, Size
from bench.histories import DOCTORS, Load, SearchedSite, new_site
from bench.installation import require_journal_used
from bench.load import FILE_KIND
from bench.stage import Stage
from handlers.program.policy import Policy
from messages.envelope import ASAP, Envelope
from messages.history import Criteria
from store.contract import is_postgres
from tests.helpers.databases import change, rows
from tests.helpers.postgres import own_database, postgres_server
from workers.client import Publisher
from workers.consumer.attempt import Attempt
from workers.factory import now, open_store, use_patient_secret
from workers.history_client import HistoryClient
from workers.infrastructure.process import tune_interpreter
from workers.settings import load_settings
from workers.startup.process import build_processor

_FILE_RECORDS, _FILES = 5_000, 2
_DAY_FILE_RECORDS, _REQUESTS_AT_ONCE = 500, 8
_FILLS_TO_DRAW_FROM = 100
"""For each fill of the day. With fewer, the long treatments would run out."""
_JOURNAL_SECONDS = 300
_LOADS = (Load(5, 5), Load(10, 10), Load(20, 20), Load(5, 500))
"""A state has about one record for each report. The last load is a backlog of files."""
_POSTGRES = (
    "shared_buffers = '4GB'",
    "max_wal_size = '8GB'",
    "checkpoint_timeout = '30min'",
    "work_mem = '64MB'",
    "fsync = on",
)
"""The settings of a real server. The private one is made for tests."""


async def growth(stage: Stage, size: Size) -> list[Row]:
    """Return the costs of a day on both stores, at a tenth of the fills and at all of them."""
    tune_interpreter()  # as each process of the product does
    return await on_each_engine(_compare_sizes, stage, size, _POSTGRES)


async def reports_under_load(stage: Stage, size: Size) -> list[Row]:
    """Return how long patient reports take on both stores while files arrive."""
    tune_interpreter()
    return await on_each_engine(_measure_loads, stage, size, _POSTGRES)


async def on_each_engine(
    measure: Callable[[Stage, str | None, Size], Awaitable[list[Row]]],
    stage: Stage,
    size: Size,
    postgres_settings: Sequence[str] = (),
) -> list[Row]:
    """Measure on SQLite, and then on a PostgreSQL server, whose URL is the second argument of ``measure``."""
    found = await measure(stage, None, size) if "sqlite" in size.engines else []
    if "postgres" in size.engines:
        with postgres_server(print) as server:
            if postgres_settings and server.node is not None:
                async with open_store(load_settings(store=server.url)) as store:
                    for setting in postgres_settings:
                        await change(store, f"ALTER SYSTEM SET {setting}")
                server.node.stop()
                server.node.start()
            found += await measure(stage, server.url, size)
    return found


@asynccontextmanager
async def temporary_site(
    stage: Stage, server: str | None, name: str, policy: Policy | None = None
) -> AsyncIterator[SearchedSite]:
    """Provide a new store on this PostgreSQL server, or else on SQLite. Delete it at the end."""
    async with AsyncExitStack() as stack:
        if server:
            url = await stack.enter_async_context(own_database(server, f"bench_{name}_{os.getpid()}"))
            where = f"{url}?statement_timeout=0"
        else:
            where = str(await stage.fresh_store())
            stack.callback(os.unlink, where)
        yield await stack.enter_async_context(new_site(stage, where, policy))


async def _compare_sizes(stage: Stage, server: str | None, size: Size) -> list[Row]:
    sizes, results = (size.growth_rows // 10, size.growth_rows), []
    policy = Policy.model_validate(read_programme(stage.checkout))
    for fills in sizes:
        async with temporary_site(stage.as_installed(), server, "growth", policy) as site:
            results.append(await _measure_day(site, fills, min(size.day_fills, fills // state.FILLS_PER_PERSON)))
    small, large = results
    return [
        (f"{'PostgreSQL' if server else 'SQLite'}, {sizes[0]:,} / {sizes[1]:,} fills", "", ""),
        *(
            (f"  {name}", f"{small[name]:,.0f} / {large[name]:,.0f}", f"{large[name] / small[name]:.2f}x")
            for name in small
        ),
    ]


async def _measure_day(site: SearchedSite, stored_fills: int, day_fills: int) -> dict[str, float]:
    """Store a year, and then play a day on which a prescriber requests a patient report for each fill.

    That day's patients have up to five years of history, and some have a second spelling or a relative.
    """
    empty_bytes = await _settle_and_count_bytes(site)
    await site.grow(stored_fills // state.FILLS_PER_PERSON, is_reviewed=True)
    record_bytes = await _settle_and_count_bytes(site) - empty_bytes
    async with site.loading() as store:
        await state.add_requests(store, range(site.people), now().date())
    visits = await _store_histories(site, day_fills)

    async with site.running("worker") as portal:
        bytes_before = await _settle_and_count_bytes(site)
        await _request_reports(portal, visits)
        await _wait_for_journal(site)
        request_bytes = await _settle_and_count_bytes(site) - bytes_before
        storing_seconds = await _time_cpu(site, _store_files(site, _write_files(site, visits)))
        projection_seconds = await _time_cpu(site, _project(site, finds_duplicates=True))
        await require_journal_used(site.store)
    return {
        "records stored per CPU second": day_fills / storing_seconds,
        "projection, records per CPU second": day_fills / projection_seconds,
        "bytes for each record": record_bytes / stored_fills,
        "bytes for each request": request_bytes / day_fills,
    }


async def _store_histories(site: SearchedSite, day_fills: int) -> list[Visit]:
    """Store and project the earlier fills and reviews of a day's patients. Return that day's fills."""
    old_system = OldSystem(
        fills=day_fills * _FILLS_TO_DRAW_FROM,
        ndcs=state.NDCS,
        last_on=now().date() - timedelta(days=1),
        prescribers=DOCTORS,
    )
    earlier, visits = old_system.sample_day(day_fills)
    await site.store.write(partial(state.add_past_reviews, visits=earlier, now=now()))
    await _store_files(site, _write_files(site, earlier))
    await _settle_and_count_bytes(site)
    await _project(site, finds_duplicates=True)
    return visits


async def _request_reports(portal: Publisher, visits: Sequence[Visit]) -> None:
    """Let the prescriber of each fill search for its patient."""
    waiting = iter(visits)

    async def ask_on() -> None:
        for visit in waiting:
            who = visit.patient
            born_on = date.fromisoformat(who.born_on)
            criteria = Criteria(last_name=who.last_name, first_name=who.first_name, date_of_birth=born_on)
            answer = await HistoryClient(portal, f"D{visit.prescriber}").request(criteria)
            assert answer.outcome in ("complete", "choose", "no-data"), answer.outcome

    await asyncio.gather(*(ask_on() for _ in range(_REQUESTS_AT_ONCE)))


def _write_files(site: SearchedSite, visits: Sequence[Visit]) -> dict[int, bytes]:
    files = {next(site.files): batch for batch in batched(visits, _DAY_FILE_RECORDS, strict=False)}
    return {file: state.write_visits(file, batch, now()) for file, batch in files.items()}


async def _settle_and_count_bytes(site: SearchedSite) -> int:
    """Let the database finish its background work, and return the size of its rows and indexes."""
    if is_postgres(site.where):
        await change(site.store, "VACUUM ANALYZE")
        await change(site.store, "CHECKPOINT")
        # The journal's tables hold rows only briefly, and reuse their space.
        journal_bytes = "pg_total_relation_size('journal_changes') + pg_total_relation_size('journal_notes')"
        query = f"pg_database_size(current_database()) - ({journal_bytes})"
    else:
        await change(site.store, "PRAGMA wal_checkpoint(TRUNCATE)")
        query = (
            "(page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
        )
    return int((await rows(site.store, f"SELECT {query}"))[0][0])


async def store_and_project_files(site: SearchedSite, fills: int) -> None:
    """Send files with so many fills through the real handlers and the projection. Each patient has about three."""
    for _ in range(fills // _FILE_RECORDS):
        file = next(site.files)
        await _store_files(site, {file: state.state_file(file, _FILE_RECORDS, now(), people=fills // 3)})
    await site.project()


async def _measure_loads(stage: Stage, server: str | None, size: Size) -> list[Row]:
    found = [(f"{'PostgreSQL' if server else 'SQLite'}, {size.growth_rows:,} fills", "", "")]
    policy = Policy.model_validate(read_programme(stage.checkout))
    async with temporary_site(stage.as_installed(), server, "reports", policy) as site:
        await site.grow(size.growth_rows // state.FILLS_PER_PERSON)
        await _settle_and_count_bytes(site)
        await _store_files(site, await _store_reviews(site))  # These files warm the store up.
        await _project(site)
        # In a real state few persons are new. Here the scheduler would compare thousands of them with all others.
        await change(site.store, "UPDATE patient_identities SET last_sound = '-' WHERE last_sound = ''")
        async with site.running("scheduler", "worker") as portal:
            for load in _LOADS:
                latency = await site.measure_latency(portal, size.seconds, load)
                label = f"  {load.reports_per_second} reports and {load.records_per_second:,} records a second"
                found += [
                    (f"{label}, median ms", f"{latency.median_ms:,.1f}", ""),
                    (f"{label}, p95 ms", f"{latency.p95_ms:,.1f}", ""),
                    (f"{label}, CPU busy %", f"{latency.cpu_percent:,.1f}", ""),
                ]
            await require_journal_used(site.store)
    return found


async def _project(site: SearchedSite, *, finds_duplicates: bool = False) -> None:
    await use_patient_secret(site.store)  # Each store has its own.
    await site.project(finds_duplicates=finds_duplicates)


async def _time_cpu(site: SearchedSite, work: Awaitable[None]) -> float:
    """Return the processor time of some work in seconds, in this process, the worker that journals it, and PostgreSQL."""
    server_begun, begun = _child_seconds("postgres"), time.process_time() + _child_seconds("python")
    await work
    await _wait_for_journal(site)
    own, server = time.process_time() + _child_seconds("python") - begun, _child_seconds("postgres") - server_begun
    if is_postgres(site.where) and not server:
        print("  A rate is too high, because the processor time of this server cannot be read.")
    return own + server


async def _wait_for_journal(site: SearchedSite) -> None:
    """Wait until the worker has put all captured changes into change records."""
    async with asyncio.timeout(_JOURNAL_SECONDS):
        while await rows(site.store, "SELECT 1 FROM journal_changes LIMIT 1"):
            await asyncio.sleep(0.1)


async def _store_reviews(site: SearchedSite) -> dict[int, bytes]:
    """Store the reviews that belong to the next files. Return these files."""
    files, at, people = [next(site.files) for _ in range(_FILES)], now(), max(site.people, state.PEOPLE)
    for file in files:
        await site.store.write(partial(state.add_reviews, file=file, records=_FILE_RECORDS, now=at, people=people))
    return {file: state.state_file(file, _FILE_RECORDS, at, people) for file in files}


async def _store_files(site: SearchedSite, files: dict[int, bytes]) -> None:
    """Store the files, and check that each of their records was accepted."""
    with ThreadPoolExecutor(2) as threads:
        settings = load_settings(publishers={"bench": ("dispensation.*",)}, audit_keys=AUDIT_KEYS)
        processor = build_processor(settings, site.store, threads)
        for file, body in files.items():
            await processor.process(
                Attempt([Envelope(f"growth-{file}", FILE_KIND, "bench", body, content_type=ASAP)], now())
            )
    stored = await rows(
        site.store,
        f"SELECT count(*) FROM dispensations WHERE seq > (SELECT max(seq) - {len(files)} FROM inbox) AND seq > 0",
    )
    assert stored == [(sum(body.count(b"DSP*") for body in files.values()),)], stored


def _child_seconds(program: str) -> float:
    """Return the processor time of this process's descendants that run the program."""
    parents, ticks = {os.getpid()}, 0
    pids = sorted(int(path.name) for path in Path("/proc").glob("[0-9]*"))
    for pid in sorted(pids, key=lambda pid: pid < os.getpid()):  # Parents come first, also if the numbers began again.
        try:
            name, _, rest = Path(f"/proc/{pid}/stat").read_text().rpartition(")")
        except OSError:
            continue
        fields = rest.split()
        if int(fields[1]) in parents:
            parents.add(pid)
            ticks += sum(map(int, fields[11:15])) if f"({program}" in name else 0  # with children that have ended
    return ticks / os.sysconf("SC_CLK_TCK")
