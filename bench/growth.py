"""Measure whether the system gets slower as its store fills: storing, projection, histories, `pmp status` and the console."""

from __future__ import annotations

import json
import os
import resource
import statistics
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path

from bench import state
from bench.console import now_page_times, status_times, timed
from bench.curves import Results, draw
from bench.figures import Row, Size
from bench.histories import Site, new_site
from bench.load import FILE_KIND
from bench.stage import Stage
from handlers.patients.keys import patient_key
from handlers.patients.names import sounds_of
from handlers.program.policy import Policy
from handlers.reviews.treatments import reminded_on
from messages.envelope import ASAP, Envelope
from store.contract import Transaction, Value, is_postgres
from store.reviews import treatments
from store.statements import statements
from tests.helpers.databases import change, rows
from tests.helpers.postgres import own_database, postgres_server
from workers.consuming.attempt import Attempt
from workers.factory import now, open_store, use_patient_secret
from workers.running.process import processor_of
from workers.runtime.process import tune_interpreter
from workers.settings import load_settings

_SIZES = (200_000, 1_000_000, 10_000_000, 20_000_000, 30_000_000)
_SQLITE_FILLS_MAX = 10_000_000
_COMPARED_FILLS = 10_000_000
_FILE_RECORDS, _FILES = 5_000, 10
_POSTGRES = (
    "shared_buffers = '4GB'",
    "max_wal_size = '8GB'",
    "checkpoint_timeout = '30min'",
    "work_mem = '64MB'",
    "fsync = on",
)
"""The settings of a real server. The private one is made for tests."""
_PICTURE = Path(".local/growth.svg")


async def growth(stage: Stage, size: Size) -> list[Row]:
    """Print all figures for each size of both stores, and draw them."""
    tune_interpreter()  # as each process of the product does
    sizes = [fills for fills in _SIZES if fills <= size.growth_rows]
    results = {"SQLite": await _grow(stage, None, [one for one in sizes if one <= _SQLITE_FILLS_MAX], size)}
    with postgres_server(print) as server:
        if server.node is not None:
            async with open_store(load_settings(store=server.url)) as store:
                for setting in _POSTGRES:
                    await change(store, f"ALTER SYSTEM SET {setting}")
            server.node.stop()
            server.node.start()
        results["PostgreSQL"] = await _grow(stage, server.url, sizes, size)
    _PICTURE.parent.mkdir(exist_ok=True)
    _PICTURE.write_text(draw(results))
    return [("the curves are in", str(_PICTURE), "")]


@asynccontextmanager
async def temporary_site(stage: Stage, server: str | None, name: str) -> AsyncIterator[Site]:
    """Provide a new store on this PostgreSQL server, or else on SQLite. Delete it at the end."""
    async with AsyncExitStack() as stack:
        if server:
            url = await stack.enter_async_context(own_database(server, f"bench_{name}_{os.getpid()}"))
            where = f"{url}?statement_timeout=0"
        else:
            where = str(await stage.fresh_store())
            stack.callback(os.unlink, where)
        yield await stack.enter_async_context(new_site(stage, where))


async def _grow(stage: Stage, server: str | None, sizes: list[int], size: Size) -> Results:
    results = {}
    async with temporary_site(stage, server, "growth") as site:
        for fills in sizes:
            await _load(site, fills)
            print(f"{'PostgreSQL' if server else 'SQLite'}, {fills:,} fills", flush=True)
            results[fills] = await _measure(site, size)
            for name, value in results[fills].items():
                print(f"  {name:<50} {value:>10,.1f}", flush=True)
            if fills == min(sizes[-1], _COMPARED_FILLS):
                await _compare(site, server, size.rounds)
        await _print_plans(site)
    return results


async def _load(site: Site, fills: int) -> None:
    """Fill the store, and warm it up with some files."""
    await site.grow(fills // state.FILLS_PER_PERSON)
    for statement in (
        ("VACUUM ANALYZE", "CHECKPOINT") if is_postgres(site.where) else ("PRAGMA wal_checkpoint(TRUNCATE)",)
    ):
        await change(site.store, statement)
    await _store_files(site, await _store_reviews(site))
    await site.project()


async def _compare(large: Site, server: str | None, rounds: int) -> None:
    """Print the projection's rate in a new small store and in the large one.

    One runs directly after the other, because the speed of a machine changes within minutes.
    """
    print(
        f"  projection, records per CPU second: {_SIZES[0]:,} fills, this store, ratio; MB that SQLite read from disk"
    )
    found, line = [], "    {:<8} {:>8,.0f} {:>8,.0f} {:>6.2f} {:>6,.0f}"
    async with AsyncExitStack() as stack:
        smalls = []
        for number in range(rounds):  # All are loaded first, because that ends with a checkpoint of the whole server.
            smalls.append(await stack.enter_async_context(temporary_site(large.stage, server, f"small_{number}")))
            await _load(smalls[-1], _SIZES[0])
        for number, small in enumerate(smalls, 1):
            for site in (small, large):
                await use_patient_secret(site.store)
                await _store_files(site, await _store_reviews(site))
                if not server:
                    _read_into_memory(Path(site.where))
            read = _disk_megabytes()
            rates = [_FILES * _FILE_RECORDS / await _project(site) for site in (small, large)]
            found.append((*rates, rates[1] / rates[0], _disk_megabytes() - read))
            print(line.format(f"round {number}", *found[-1]), flush=True)
    print(line.format("median", *map(statistics.median, zip(*found, strict=True))), flush=True)


def _disk_megabytes() -> float:
    """Return how much this process has read from disk."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_inblock * 512 / 1e6


def _read_into_memory(store: Path) -> None:
    """Read a whole file. Some virtual machines remove a file from memory when it was unused for a minute."""
    with store.open("rb") as file:
        while file.read(1 << 20):
            pass


async def _measure(site: Site, size: Size) -> dict[str, float]:
    found = {"records stored a second": await _store_files(site, await _store_reviews(site))}
    found["projection, records per CPU second"] = _FILES * _FILE_RECORDS / await _project(site)
    found["projection without a backlog"] = await _without_backlog(site)
    found["daily counts of due and missed reviews, ms"] = await site.store.read(_daily_counts)
    asked = _questions()["fills.of_keys"]
    found["all fills of a patient, ms"] = statistics.median(
        await timed(lambda: site.store.read(lambda tx: tx.rows("fills.of_keys", **asked)))
    )
    # In a real state few persons are new. Here the scheduler would compare thousands of them with all others.
    await change(site.store, "UPDATE patient_identities SET last_sound = '-' WHERE last_sound = ''")
    async with site.running("scheduler", "worker") as portal:
        found["history, p50 ms"], found["history, p99 ms"], _ = await site.times(portal, size.seconds)
    await site.project()
    found["console, page Now, ms"] = statistics.median(await now_page_times(site.where))
    found["pmp status, ms"] = statistics.median(await status_times(site.where))
    query = (
        "pg_database_size(current_database())"
        if is_postgres(site.where)
        else "page_count * page_size FROM pragma_page_count, pragma_page_size"
    )
    return found | {"disk, GB": (await rows(site.store, f"SELECT {query}"))[0][0] / 1e9}


async def _project(site: Site) -> float:
    """Run the projection. Return its processor time in seconds."""
    await use_patient_secret(site.store)  # Each store has its own.
    begun, server_begun = time.process_time(), _server_seconds()
    await site.project()
    own, server = time.process_time() - begun, _server_seconds() - server_begun
    if is_postgres(site.where) and not server:
        print("  The next rate is too high: the processor time of this server cannot be read.")
    return own + server


async def _without_backlog(site: Site) -> float:
    """Return the records per CPU second if the projection gets the reviews of one file first, and then the file."""
    files = await _store_reviews(site, 1)
    seconds = await _project(site)
    await _store_files(site, files)
    return _FILE_RECORDS / (seconds + await _project(site))


async def _daily_counts(tx: Transaction) -> float:
    """Return the milliseconds of the queries for the prescribers' reminders and the administrators' digest."""
    today, begun = now().date(), time.perf_counter()
    assert await treatments.due(tx, today=today, to_on=today + timedelta(14), reminded_on=reminded_on(today, Policy()))
    assert await treatments.missed_counts(tx, from_on=today - timedelta(30), to_on=today)
    return (time.perf_counter() - begun) * 1000


async def _store_reviews(site: Site, number: int = _FILES) -> dict[int, bytes]:
    """Store the reviews that belong to the next files. Return these files."""
    files, at, people = [next(site.files) for _ in range(number)], now(), max(site.people, state.PEOPLE)
    for file in files:
        await site.store.write(partial(state.add_reviews, file=file, records=_FILE_RECORDS, now=at, people=people))
    return {file: state.state_file(file, _FILE_RECORDS, at, people) for file in files}


async def _store_files(site: Site, files: dict[int, bytes]) -> float:
    """Store the files. Return the records a second."""
    with ThreadPoolExecutor(2) as threads:
        processor = processor_of(load_settings(publishers={"bench": ("dispensation.*",)}), site.store, threads)
        begun = time.perf_counter()
        for file, body in files.items():
            await processor.process(
                Attempt([Envelope(f"growth-{file}", FILE_KIND, "bench", body, content_type=ASAP)], now())
            )
        seconds = time.perf_counter() - begun
    stored = await rows(
        site.store,
        f"SELECT count(*) FROM dispensations WHERE seq > (SELECT max(seq) - {len(files)} FROM inbox) AND seq > 0",
    )
    assert stored == [(len(files) * _FILE_RECORDS,)], stored
    return len(files) * _FILE_RECORDS / seconds


def _server_seconds() -> float:
    """Return the processor time of the PostgreSQL server that this process started."""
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
            ticks += sum(map(int, fields[11:15])) if name.endswith("(postgres") else 0  # with children that have ended
    return ticks / os.sysconf("SC_CLK_TCK")


def _questions() -> dict[str, dict[str, Value]]:
    """Return the statements that find a patient and read all fills, with their parameters."""
    who = state.person(4710)
    return {
        "identities.candidates": {"born_on": who.born_on, "is_animal": 0, "sounds": sounds_of(*who[:2]), "zip": ""},
        "fills.of_keys": {
            "keys": json.dumps([patient_key(who)]), "from_month": 0, "to_month": 999912, "from_on": "", "to_on": "9999",
            "most": 2001,
        },
    }  # fmt: skip


async def _print_plans(site: Site) -> None:
    for name, values in _questions().items():
        statement = statements("postgres" if is_postgres(site.where) else "sqlite")[name]
        explain = "EXPLAIN (ANALYZE, COSTS OFF)" if is_postgres(site.where) else "EXPLAIN QUERY PLAN"
        plan = await rows(site.store, f"{explain} {statement.sql}", *statement.ordered(values))
        print(name, *(row[-1] for row in plan), sep="\n  ", flush=True)
