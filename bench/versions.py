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
from contextlib import ExitStack
from pathlib import Path

from bench.load import FILE_KIND, FILE_QUEUE, file_bodies, fill
from bench.stage import Stage, cpu_seconds
from workers.local.rabbitmq import private_rabbitmq

_ROUNDS, _FILES, _RECORDS = 5, 120, 500
_DECLARE = (Path(sys.executable).with_name("pmp"), "topology", "declare")


async def _rate(stage: Stage, worker: subprocess.Popen[bytes], bodies: Sequence[bytes], done: int) -> float:
    """Return the records that the worker stores per second of its processor time."""
    begun = cpu_seconds(worker)
    await fill(stage.amqp_url, FILE_KIND, bodies)
    await stage.rate(stage.folder / "pmp.db", _FILES * _RECORDS, [worker], begin=done * _RECORDS)
    return _FILES * _RECORDS / (cpu_seconds(worker) - begun)


async def _compare(running: Sequence[tuple[Stage, subprocess.Popen[bytes]]]) -> None:
    bodies, ratios = file_bodies(_ROUNDS * _FILES, _RECORDS), []
    for stage, worker in running:
        await stage.consumed(FILE_QUEUE, worker)
    for done in range(0, len(bodies), _FILES):
        ours, other = await asyncio.gather(*(_rate(*one, bodies[done : done + _FILES], done) for one in running))
        ratios.append(ours / other)
        print(f"records per CPU second: {ours:,.0f} here, {other:,.0f} there, {ratios[-1]:.2f}x", flush=True)
    print(f"median: {statistics.median(ratios):.2f}x")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.versions", description=__doc__)
    parser.add_argument("folder", help="the other version, for example from `git worktree add`")
    other, running = parser.parse_args().folder, []
    if not Path(other, "bench", "worker.py").is_file():  # Python would silently import this version instead.
        parser.error("The folder does not contain a version of this project.")
    with ExitStack() as stack:
        for code in (".", other):
            broker = stack.enter_context(private_rabbitmq(print))
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pmp-bench-")))
            stage = Stage(broker.amqp_url, broker.management_url or "", folder)
            version = {"PYTHONPATH": code, "PYTHONSAFEPATH": "1"}
            subprocess.run(
                _DECLARE, env=stage.environment(folder / "pmp.db") | version, check=True, stdout=subprocess.DEVNULL
            )
            worker = stack.enter_context(stage.process("bench.worker", folder / "pmp.db", **version))
            os.sched_setaffinity(worker.pid, {min(os.sched_getaffinity(0))})
            running.append((stage, worker))
        asyncio.run(_compare(running))


if __name__ == "__main__":
    main()
