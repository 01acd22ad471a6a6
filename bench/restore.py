"""Measure `pg_restore` at two sizes, and extrapolate to Connecticut: ``python -m bench.restore 10000 40000``.

Each argument is a number of fills, each with a patient search. PostgreSQL must run on this machine and be otherwise idle.
The private server does not wait for the disk, and small indexes are sorted in memory, so a real restore takes longer.
"""

import asyncio
import random
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from bench import state, usage
from bench.growth import temporary_site
from bench.stage import Stage
from store.operations.audit import AuditKeys
from tests.helpers.databases import rows
from tests.helpers.past_searches import add_past_searches
from tests.helpers.postgres import own_database, postgres_server

_CONNECTICUT_GB = 320
"""The database after six years, as in docs/operations/sizing.md."""
_REPORT = random.Random(0).randbytes(4000).hex()
"""With this stored report, a search takes about as much disk as that page assumes."""


class _Cost(NamedTuple):
    gigabytes: float
    cpu_seconds: float
    elapsed_seconds: float


async def _measure(server_url: str, fills: int, folder: Path) -> _Cost:
    dump = folder / "pmp.dump"
    async with temporary_site(Stage("", "", folder), server_url, "dumped") as site:
        await site.grow(fills // state.FILLS_PER_PERSON)
        numbers = range(10**9, 10**9 + fills)  # The site's own messages have the low numbers.
        await add_past_searches(site.store, numbers, AuditKeys(), {"r1": bytes(32)}, report=_REPORT)
        [(session, size)] = await rows(site.store, "SELECT pg_backend_pid(), pg_database_size(current_database())")
        server_pid = usage.parent_pid(session)
        await _run("pg_dump", "--format=custom", f"--file={dump}", site.where.partition("?")[0])
    async with own_database(server_url, "bench_restored") as url:
        began, cpu_before = time.monotonic(), _read_cpu_seconds(server_pid)
        await _run("pg_restore", "-d", url, str(dump))
        return _Cost(size / 1e9, _read_cpu_seconds(server_pid) - cpu_before, time.monotonic() - began)


async def _run(*command: str) -> None:
    await asyncio.to_thread(subprocess.check_call, command)


def _read_cpu_seconds(server_pid: int) -> float:
    """Return the CPU time of the finished commands and the whole server."""
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    return commands.ru_utime + commands.ru_stime + usage.cpu_seconds(server_pid)


def _main(few: int, many: int) -> None:
    with postgres_server(print) as server, tempfile.TemporaryDirectory() as folder:
        small, large = (asyncio.run(_measure(server.url, fills, Path(folder))) for fills in (few, many))
    for cost in (small, large):
        print(f"{cost.gigabytes:.3f} GB: {cost.cpu_seconds:.1f} CPU seconds, {cost.elapsed_seconds:.1f} s elapsed")
    seconds_per_gb = (large.cpu_seconds - small.cpu_seconds) / (large.gigabytes - small.gigabytes)
    print(f"Connecticut, if linear: {seconds_per_gb * _CONNECTICUT_GB / 3600:.1f} CPU hours")


if __name__ == "__main__":
    _main(*map(int, sys.argv[1:]))
