"""Measure the longest write transaction of the scheduled jobs, with the usual data and with ten times as much.

Statements fill the stores, so that every job has work. A transaction counts from its first statement to the end of its commit.
On a busy machine the longest one is chance. SQLite works in this process, so its CPU time is shown too.
"""

import gc
import os
import statistics
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from unittest.mock import patch

from bench.figures import Row, Size
from bench.stage import Stage
from store.contract import Store, Transaction, is_postgres
from tests.helpers.databases import change
from tests.helpers.postgres import own_database, postgres_server
from tests.helpers.work_for_sweeps import NOW, PROGRAMME, TODAY, fill, in_order
from workers.factory import open_store
from workers.scheduler.scheduler import Scheduler
from workers.settings import load_settings

_USERS, _REQUESTS = 600, 5_400
_TIMES = 10


class _Longest(NamedTuple):
    write_seconds: float
    sweep: str
    cpu_seconds: float
    read_seconds: float


@dataclass(slots=True)
class _Timed:
    """A store that notes how long its transactions take."""

    store: Store
    writes: list[float] = field(default_factory=list)
    cpu: list[float] = field(default_factory=list)
    reads: list[float] = field(default_factory=lambda: [0.0])

    async def write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        begun = time.process_time()
        result = await _timed(self.store.write, unit, self.writes)
        self.cpu.append(time.process_time() - begun)
        return result

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        return await _timed(self.store.read, unit, self.reads)

    async def migrate(self) -> Sequence[str]:
        return await self.store.migrate()

    async def close(self) -> None:
        await self.store.close()


async def _timed[T](
    run: Callable[[Callable[[Transaction], Awaitable[T]]], Awaitable[T]],
    unit: Callable[[Transaction], Awaitable[T]],
    seconds: list[float],
) -> T:
    begun = 0.0

    async def noted(tx: Transaction) -> T:
        nonlocal begun
        begun = time.perf_counter()
        return await unit(tx)

    result = await run(noted)
    seconds.append(time.perf_counter() - begun)
    return result


async def write_locks(stage: Stage, size: Size) -> list[Row]:
    """Return the figures of SQLite and PostgreSQL."""

    async def on_sqlite(times: int) -> _Longest:
        return await _longest(str(await stage.fresh_store()), times)

    async def on_postgres(times: int) -> _Longest:
        async with own_database(server.url, f"bench_locks_{os.getpid()}") as url:
            return await _longest(url, times)

    found = await _compared("SQLite", on_sqlite, size.rounds)
    with postgres_server(print) as server:
        return found + await _compared("PostgreSQL", on_postgres, size.rounds)


async def _compared(engine: str, measure: Callable[[int], Awaitable[_Longest]], rounds: int) -> list[Row]:
    pairs = [(await measure(1), await measure(_TIMES)) for _ in range(rounds)]
    usual, large = (statistics.median_low(side) for side in zip(*pairs, strict=True))
    usual_cpu, large_cpu = (statistics.median(one.cpu_seconds for one in side) for side in zip(*pairs, strict=True))
    return [
        (
            f"{engine}: longest write lock of any scheduled job, 10 times the data ÷ usual",
            f"{large.write_seconds / usual.write_seconds:.2f}",
            f"{_shown(large)} ÷ {_shown(usual)}",
        ),
        (
            f"{engine}: the same in CPU time of the scheduler",
            f"{large_cpu / usual_cpu:.2f}",
            f"{large_cpu * 1000:.0f} ms ÷ {usual_cpu * 1000:.0f} ms",
        ),
        (f"{engine}: longest read, 10 times the data", f"{large.read_seconds * 1000:.0f} ms", ""),
    ]


def _shown(one: _Longest) -> str:
    return f"{one.write_seconds * 1000:.0f} ms ({one.sweep})"


async def _longest(where: str, times: int) -> _Longest:
    async with open_store(load_settings(store=where)) as store:
        await store.migrate()
        await fill(store, _USERS * times, requests=_REQUESTS * times)
        await change(store, "ANALYZE" if is_postgres(where) else "PRAGMA wal_checkpoint(TRUNCATE)")
        gc.collect()  # or a transaction pays for the garbage of the setup
        timed, longest = _Timed(store), []
        # A checkpoint follows the commit, when the lock is free. Only the large store would have any.
        with patch("store.engines.sqlite.checkpoint_if_due", lambda _: None):
            for sweep in in_order():
                await Scheduler(timed, PROGRAMME, lambda: NOW, "bench").run_sweep(sweep, TODAY)
                longest.append((max(timed.writes), sweep.name))
                timed.writes.clear()
    return _Longest(*max(longest), max(timed.cpu), max(timed.reads))
