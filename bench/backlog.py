"""Measure how long one pharmacy's small file waits behind another one's backlog, and the worker's memory meanwhile."""

from __future__ import annotations

import asyncio
import json
import statistics
import subprocess
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from dataclasses import dataclass
from typing import Final

from bench.figures import Row, Size
from bench.load import FILE_KIND, FILE_QUEUE, dea_number, file_body, fill, user
from bench.stage import Stage, peak_mib
from messages.message import GROUPS
from store.contract import Store
from tests.helpers.broker_users import broker_user
from tests.helpers.databases import rows
from tests.helpers.postgres import own_database
from workers.factory import now, open_store
from workers.local.private import private_node
from workers.settings import load_settings

_CORNER: Final = "corner-pharmacy"
_LARGE_FILES, _SMALL_RECORDS = 10, 2_500
_FILES_FOR_MEMORY = 3
"""The memory is read when so many files are processed. By then all of the backlog has arrived."""


@dataclass(frozen=True, slots=True)
class _Site:
    """One worker with an empty store. The broker's own user is the chain that sends the backlog."""

    stage: Stage
    store: Store
    worker: subprocess.Popen[bytes]
    corner_url: str

    async def seconds(self, url: str, body: bytes) -> float:
        """Send one file, and return the time from the broker's confirm to its commit."""
        before = await self._processed(url)
        await fill(url, FILE_KIND, [body])
        began = time.monotonic()
        await self.until_processed(url, before + 1)
        return time.monotonic() - began

    async def until_processed(self, url: str, files: int) -> None:
        async with asyncio.timeout(600):
            while await self._processed(url) < files:
                assert self.worker.poll() is None, "The worker has ended."
                await asyncio.sleep(0.01)

    async def _processed(self, url: str) -> int:
        return int((await rows(self.store, f"SELECT count(*) FROM inbox WHERE sender = '{user(url)}'"))[0][0])


@asynccontextmanager
async def _site(stage: Stage, server: str | None, corner_url: str, code: str = ".") -> AsyncIterator[_Site]:
    stage.stores += 1
    table = dict.fromkeys((user(stage.amqp_url), _CORNER), ("dispensation.*",))
    settings = {
        "PMP_PUBLISHERS": json.dumps(table), "PMP_SPEAKS_FOR": json.dumps(dict.fromkeys(table, GROUPS)),
        "PYTHONPATH": code, "PYTHONSAFEPATH": "1",
    }  # fmt: skip
    async with AsyncExitStack() as stack:
        where = str(stage.folder / f"{stage.stores}.db")
        if server:
            where = await stack.enter_async_context(own_database(server, f"{stage.folder.name}-{stage.stores}"))
        stack.push_async_callback(stage.purge, FILE_QUEUE)
        worker = stack.enter_context(stage.process("bench.worker", where, **settings))
        await stage.consumed(FILE_QUEUE, worker)
        site = _Site(stage, await stack.enter_async_context(open_store(load_settings(store=where))), worker, corner_url)
        await site.seconds(corner_url, file_body(1000, 1, now()))  # The first file of a process takes longer.
        yield site


def _files(number: int, records: int) -> list[bytes]:
    """Return files that differ in transaction, pharmacy and prescriptions. Writing each would take longer than storing it."""
    first = file_body(0, records, now())
    return [
        first.replace(b"BENCH-0", b"BENCH-%d" % no)
        .replace(b"RX0-", b"RX%d-" % no)
        .replace(dea_number(0).encode(), dea_number(no).encode())
        for no in range(number)
    ]


async def _waits(site: _Site, bodies: Sequence[bytes], alone: int, rounds: int) -> tuple[float, list[float]]:
    """Return the time of one file alone, and the waits of small files. The first is sent as soon as the backlog is confirmed."""
    chain_url = site.stage.amqp_url
    one = statistics.median([await site.seconds(chain_url, body) for body in bodies[:alone]])
    await fill(chain_url, FILE_KIND, bodies[alone:], in_flight=10)
    waits = []
    for number in range(rounds):
        waits.append(await site.seconds(site.corner_url, file_body(1001 + number, 1, now())))
        await asyncio.sleep(one / 3)
    return one, waits


async def backlog(stage: Stage, size: Size) -> list[Row]:
    """Return the waits behind few large and many small files, and the peak memory, on both stores."""
    large = _files(_LARGE_FILES + 1, size.big_file_records)
    small = _files(size.backlog_files + 5, _SMALL_RECORDS)
    found: list[Row] = []
    with ExitStack() as stack:
        postgres = (await asyncio.to_thread(stack.enter_context, private_node("private-postgres", print))).facts["url"]
        async with broker_user(_CORNER, [FILE_KIND], stage.amqp_url, stage.management_url) as corner_url:
            for engine, server in (("SQLite", None), ("PostgreSQL", postgres)):
                async with _site(stage, server, corner_url) as site:
                    one, waits = await _waits(site, large, 1, size.rounds)
                    found.append(_row(engine, _LARGE_FILES, size.big_file_records, one, waits, goal=1.5))
                    await site.until_processed(stage.amqp_url, _FILES_FOR_MEMORY)
                    peak = peak_mib(site.worker)
                async with _site(stage, server, corner_url) as site:
                    one, waits = await _waits(site, small, 5, size.rounds)
                    found.append(_row(engine, size.backlog_files, _SMALL_RECORDS, one, waits, goal=5))
                comparison = "--other compares it"
                if size.other:
                    async with _site(stage, server, corner_url, size.other) as site:
                        await _waits(site, large, 1, 0)
                        await site.until_processed(stage.amqp_url, _FILES_FOR_MEMORY)
                        comparison = f"÷ the other version: {peak / peak_mib(site.worker):.2f}, goal ≤ 1.2"
                found.append((f"{engine}: peak memory during the backlog", f"{peak:.0f} MiB", comparison))
    return found


def _row(engine: str, files: int, records: int, one: float, waits: Sequence[float], *, goal: float) -> Row:
    """Return the longest wait as a ratio."""
    what = f"{engine}: a one-record file behind {files} files of {records:,} records ÷ storing one file of {records:,}"
    seconds = " / ".join(f"{wait:.2f}" for wait in waits)
    return what, f"{max(waits) / one:.2f}", f"goal ≤ {goal}; waited {seconds} s, one file {one:.2f} s"
