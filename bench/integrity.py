"""Run `pmp prove` on a history of patient searches, and again when the history is ten times as long.

With `--other`, both versions check the same stores instead: one with only patient searches, and one with only fills.
"""

import base64
import json
import os
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final
from unittest.mock import patch

from bench.comparison import Reading, compare
from bench.figures import Row, Size
from bench.growth import on_each_engine, store_and_project_files, temporary_site
from bench.histories import SearchedSite
from bench.stage import Stage
from bench.usage import peak_mib
from frontends.cli import main
from store.contract import Value
from store.engines.postgres import PostgresTransaction
from store.engines.sqlite import SqliteTransaction
from store.operations import cross_check
from tests.helpers.databases import change
from tests.helpers.past_searches import add_past_searches
from workers.settings import load_settings

_REPORT_KEYS: Final = {"r1": base64.b64encode(bytes(32)).decode()}


async def integrity(stage: Stage, size: Size) -> list[Row]:
    """Return each figure of both stores at a tenth of the searches, and at all of them."""
    return await on_each_engine(_compare_versions if stage.other else _measure, stage, size)


async def _measure(stage: Stage, server: str | None, size: Size) -> list[Row]:
    tenth = size.past_searches // 10
    figures = []
    async with temporary_site(stage, server, "integrity") as site:
        for numbers in (range(1, tenth + 1), range(tenth + 1, size.past_searches + 1)):
            await _add_searches(site, numbers)
            await _settle(site, server)
            runs = [await _run(stage, site.where) for _ in range(size.rounds)]
            figures.append({name: statistics.median(run[name] for run in runs) for name in runs[0]})
    short, long = figures
    label = f"{'PostgreSQL' if server else 'SQLite'}, {tenth:,} / {size.past_searches:,}"
    return [
        (f"{label}: {name}", f"{short[name]:.1f} / {long[name]:.1f}", f"{long[name] / short[name]:.2f}x")
        for name in short
    ]


async def _compare_versions(stage: Stage, server: str | None, size: Size) -> list[Row]:
    workloads = {
        "searches": partial(_add_searches, numbers=range(1, size.past_searches + 1)),
        "fills": partial(store_and_project_files, fills=size.growth_rows),
    }
    rows = []
    for name, fill_store in workloads.items():
        async with temporary_site(stage, server, "integrity") as site:
            await fill_store(site)
            await _settle(site, server)
            title = f"{'PostgreSQL' if server else 'SQLite'}, only {name}"
            rows += await compare(title, stage.versions, size.rounds, partial(_time_check, site.where))
    return rows


async def _time_check(store: str, version: Stage, _round_no: int) -> list[Reading]:
    began = time.monotonic()
    figures = await _run(version, store)
    return [Reading("seconds", time.monotonic() - began), Reading("peak MiB", figures["peak MiB"])]


async def _add_searches(site: SearchedSite, numbers: range) -> None:
    settings = load_settings(report_keys=_REPORT_KEYS)
    await add_past_searches(site.store, numbers, settings.keys_of_audit(), settings.keys_of_reports())


async def _settle(site: SearchedSite, server: str | None) -> None:
    await change(site.store, "VACUUM ANALYZE" if server else "PRAGMA wal_checkpoint(TRUNCATE)")


async def _run(stage: Stage, store: str) -> dict[str, float]:
    result = stage.folder / "integrity.json"
    program = ("-m", __name__, str(result))
    await stage.complete(store, "prove", program=program, PMP_REPORT_KEYS=json.dumps(_REPORT_KEYS))
    return dict(json.loads(result.read_text()))


class _Observer:
    """Notes the processor time of each statement. On a busy machine, the elapsed time would mostly show other work."""

    def __init__(self) -> None:
        self.longest_seconds = {"database": 0.0, "temporary file": 0.0}
        self.largest_file_bytes = 0

    @contextmanager
    def timing(self, where: str, clock: Callable[[], float] = time.thread_time) -> Iterator[None]:
        began = clock()
        yield
        self.longest_seconds[where] = max(self.longest_seconds[where], clock() - began)

    def timed(self, read: Callable[..., Any]) -> Callable[..., Any]:
        async def read_timed(tx: Any, statement: str, **values: Value) -> Sequence[Any]:
            clock: Callable[[], float] = time.thread_time
            if isinstance(tx, PostgresTransaction):
                clock = _read_clock_of(tx._connection.get_server_pid())
            with self.timing("database", clock):
                return list(await read(tx, statement, **values))

        return read_timed

    @contextmanager
    def timing_temporary_file(self) -> Iterator[None]:
        with self.timing("temporary file"):
            yield
        for descriptor in Path("/proc/self/fd").iterdir():
            if "etilqs" in descriptor.resolve().name:  # SQLite gives its temporary files this prefix.
                self.largest_file_bytes = max(self.largest_file_bytes, descriptor.stat().st_size)


def _read_clock_of(pid: int) -> Callable[[], float]:
    """Return the processor clock of a process on this machine. The formula is that of ``clock_getcpuclockid`` on Linux."""
    return lambda: time.clock_gettime((~pid << 3) | 2)


def _prove_observed(result: Path) -> int:
    observer = _Observer()
    with (
        patch.object(SqliteTransaction, "rows", observer.timed(SqliteTransaction.rows)),
        patch.object(PostgresTransaction, "rows", observer.timed(PostgresTransaction.rows)),
        patch.object(cross_check, "_reporting_file_errors", observer.timing_temporary_file),
    ):
        exit_code = main()
    figures = {
        "peak MiB": peak_mib(os.getpid()),
        **{f"longest statement, {where}, ms": seconds * 1000 for where, seconds in observer.longest_seconds.items()},
        "temporary file, MB": max(observer.largest_file_bytes / 1e6, 0.01),
        "CPU seconds": time.process_time(),
    }
    result.write_text(json.dumps(figures))
    return exit_code


if __name__ == "__main__":
    sys.exit(_prove_observed(Path(sys.argv.pop(1))))
