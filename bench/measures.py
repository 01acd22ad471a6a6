"""Count a quarter's measures, and compare with the export of its fills. Export a year for a study."""

import asyncio
import resource
import time
from datetime import timedelta
from pathlib import Path
from typing import Final, NamedTuple

from bench import state
from bench.figures import Row, Size
from bench.growth import on_each_engine, temporary_site
from bench.histories import new_site
from bench.stage import Stage
from bench.usage import peak_mib
from handlers.measures.quarters import Quarter
from messages.errors import Misconfigured
from tests.helpers.databases import change, rows
from workers.factory import now

_FILLS_PER_PERSON: Final = 5.63
"""In the last of the four quarters that ``state.add_people`` writes."""


class _Run(NamedTuple):
    cpu_seconds: float
    peak_mib: float
    seconds: float


async def measures(stage: Stage, size: Size) -> list[Row]:
    """Measure at a tenth of the size, and again when the same store has grown to the full size."""
    quarter, where = Quarter.of(now().date()).previous, await stage.fresh_store()
    people, runs = round(size.quarter_fills / _FILLS_PER_PERSON), []
    async with new_site(stage, str(where)) as site:
        await change(site.store, "PRAGMA synchronous=OFF")
        for numbers in (range(people // 10), range(people // 10, people)):
            await state.add_people(site.store, numbers, quarter.last_on)
            runs.append(await _run(stage, where, "measures", str(quarter)))
        ((fills,),) = await rows(
            site.store, f"SELECT count(*) FROM patient_records WHERE filled_on >= '{quarter.first_on}'"
        )
    small, full = runs
    export = await _run(stage, where, "export", "fills", "--from", str(quarter.first_on), "--to", str(quarter.last_on))
    return [
        (
            f"CPU seconds, {fills:,} fills: pmp export / pmp measures",
            f"{export.cpu_seconds:.1f} / {full.cpu_seconds:.1f}",
            f"{full.cpu_seconds / export.cpu_seconds:.2f}x",
        ),
        (
            "peak MiB of pmp measures, a tenth / all fills",
            f"{small.peak_mib:.0f} / {full.peak_mib:.0f}",
            f"{full.peak_mib / small.peak_mib:.2f}x",
        ),
    ]


async def study(stage: Stage, size: Size) -> list[Row]:
    """Export the last year from each database, with a tenth of the fills and with all of them."""
    return await on_each_engine(_export_study, stage, size)


async def _export_study(stage: Stage, server: str | None, size: Size) -> list[Row]:
    today, sizes, runs = now().date(), (size.growth_rows // 10, size.growth_rows), []
    period = ("--from", str(today - timedelta(days=365)), "--to", str(today))
    async with temporary_site(stage, server, "study") as site:
        for fills in sizes:
            await site.grow(fills // state.FILLS_PER_PERSON)
            await change(site.store, "VACUUM ANALYZE" if server else "PRAGMA wal_checkpoint(TRUNCATE)")
            runs.append(await _run(stage, site.where, "export", "study", *period))
    small, full = runs
    figures = {
        "seconds": (small.seconds, full.seconds),
        "CPU seconds of the command": (small.cpu_seconds, full.cpu_seconds),
        "peak MiB": (small.peak_mib, full.peak_mib),
    }
    return [
        (f"{'PostgreSQL' if server else 'SQLite'}, {sizes[0]:,} / {sizes[1]:,} fills", "", ""),
        *((f"  {name}", f"{low:.1f} / {high:.1f}", f"{high / low:.2f}x") for name, (low, high) in figures.items()),
    ]


async def _run(stage: Stage, store: Path | str, *arguments: str) -> _Run:
    began = time.monotonic()
    file, peak, before = stage.folder / "written.csv", 0.0, _children_cpu_seconds()
    with stage.pmp(store, *arguments, str(file), "--why", "Benchmark") as command:
        while command.poll() is None:
            peak = max(peak, peak_mib(command.pid))
            await asyncio.sleep(0.05)
    if command.returncode:
        raise Misconfigured(f"pmp {arguments[0]} has failed.")
    file.unlink()
    return _Run(_children_cpu_seconds() - before, peak, time.monotonic() - began)


def _children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
