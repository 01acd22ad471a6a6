"""Compare how fast this version and another one store files: ``python -m bench.versions FOLDER``.

Both workers share one core at the same time. So a machine whose speed changes slows down both equally.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path

from bench.load import FILE_KIND, FILE_QUEUE, file_bodies, fill
from bench.stage import Stage, cpu_seconds
from store.contract import Store
from store.postgres import PostgresStore
from tests.helpers.databases import rows
from tests.helpers.postgres import own_database
from workers.factory import open_store
from workers.local.private import private_node
from workers.local.rabbitmq import private_rabbitmq
from workers.settings import load_settings

Worker = subprocess.Popen[bytes]
_ROUNDS, _FILES, _RECORDS = 5, 120, 500
_SESSIONS = """SELECT pid FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'"""
_DECLARE = (Path(sys.executable).with_name("pmp"), "topology", "declare")


async def _seconds(store: Store, worker: int) -> float:
    """Return the processor time of the worker and of its sessions in PostgreSQL."""
    sessions = await rows(store, _SESSIONS) if isinstance(store, PostgresStore) else ()
    return cpu_seconds(worker) + sum(cpu_seconds(pid) for (pid,) in sessions)


async def _rate(stage: Stage, store: Store, worker: Worker, bodies: Sequence[bytes], done: int) -> float:
    """Return the records that the worker stores per second of processor time."""
    begun = await _seconds(store, worker.pid)
    await fill(stage.amqp_url, FILE_KIND, bodies)
    async with asyncio.timeout(600):
        while await rows(store, "SELECT count(*) FROM dispensations") != [((done + _FILES) * _RECORDS,)]:
            assert worker.poll() is None, "The worker has ended."
            await asyncio.sleep(1)
    return _FILES * _RECORDS / (await _seconds(store, worker.pid) - begun)


async def _start(stack: AsyncExitStack, stage: Stage, code: str, server: str | None) -> tuple[Stage, Store, Worker]:
    """Start the worker of a version with a new store. Return its stage, its store and its process."""
    where = str(stage.folder / "pmp.db")
    if server:
        where = await stack.enter_async_context(own_database(server, stage.folder.name))
    version = {"PYTHONPATH": code, "PYTHONSAFEPATH": "1"}
    await asyncio.to_thread(subprocess.check_output, _DECLARE, env=stage.environment(where) | version)
    worker = stack.enter_context(stage.process("bench.worker", where, **version))
    os.sched_setaffinity(worker.pid, {min(os.sched_getaffinity(0))})
    await stage.consumed(FILE_QUEUE, worker)
    return stage, await stack.enter_async_context(open_store(load_settings(store=where))), worker


async def _compare(stages: Sequence[tuple[Stage, str]], server: str | None) -> None:
    bodies, ratios = file_bodies(_ROUNDS * _FILES, _RECORDS), []
    async with AsyncExitStack() as stack:
        running = [await _start(stack, stage, code, server) for stage, code in stages]
        for done in range(0, len(bodies), _FILES):
            ours, other = await asyncio.gather(*(_rate(*one, bodies[done : done + _FILES], done) for one in running))
            ratios.append(ours / other)
            print(f"records per CPU second: {ours:,.0f} here, {other:,.0f} there, {ratios[-1]:.2f}x", flush=True)
    print(f"{'PostgreSQL' if server else 'SQLite'}, median: {statistics.median(ratios):.2f}x")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.versions", description=__doc__)
    parser.add_argument("folder", help="the other version, for example from `git worktree add`")
    other, stages = parser.parse_args().folder, []
    if not Path(other, "bench", "worker.py").is_file():  # Python would silently import this version instead.
        parser.error("The folder does not contain a version of this project.")
    with ExitStack() as stack:
        for code in (".", other):
            broker = stack.enter_context(private_rabbitmq(print))
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pmp-bench-")))
            stages.append((Stage(broker.amqp_url, broker.management_url or "", folder), code))
        for server in (None, stack.enter_context(private_node("private-postgres", print)).facts["url"]):
            asyncio.run(_compare(stages, server))


if __name__ == "__main__":
    main()
