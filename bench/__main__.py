"""Run the benchmarks (``python -m bench``) and print a table of medians and ratios."""

from __future__ import annotations

import argparse
import asyncio
import logging
import os
import tempfile
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from pathlib import Path

import structlog

from bench import figures
from bench.backlog import backlog
from bench.console import console
from bench.day import day
from bench.entrance import entrance
from bench.figures import Row, Size
from bench.growth import growth
from bench.histories import histories
from bench.load import FILE_QUEUE, RECORD_QUEUE
from bench.mails import mails
from bench.own import own
from bench.portal import portal
from bench.stage import Stage
from bench.switching import switching
from bench.throttled import throttled
from bench.waiting import waiting
from bench.write_locks import write_locks
from workers.broker.declare import declare
from workers.broker.management import Management, vhost_of
from workers.broker.topology import plan
from workers.local.rabbitmq import Broker, private_rabbitmq

Figure = Callable[[Stage, Size], Awaitable[list[Row]]]
FIGURES: Mapping[str, Figure] = {
    "records": figures.records,
    "files": figures.files,
    "backlog": backlog,
    "latency": figures.latency,
    "histories": histories,
    "waiting": waiting,
    "portal": portal,
    "mails": mails,
    "throttled": throttled,
    "entrance": entrance,
    "memory": figures.memory,
    "bodies": figures.bodies,
    "sweeps": figures.sweeps,
    "locks": write_locks,
    "day": day,
    "growth": growth,
    "own": own,
    "console": console,
    "switching": switching,
}
LONG = frozenset({"backlog", "bodies", "console", "day", "growth", "locks", "own", "switching", "throttled", "waiting"})
QUICK = Size(
    records=4_000, files=24, seconds=5, big_file_records=10_000, rounds=1, growth_rows=200_000, accounts=100_000,
    console_rows=200_000, day_records=16_400, day_files=200, large_bodies=20, large_files=8, backlog_files=40,
    mails=4_000, entrance_seconds=5, switching_fills=100_000, switching_accounts=1_000,
)  # fmt: skip


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="small numbers, one round: does it work?")
    parser.add_argument("--growth-rows", type=int, help="growth: stop at so many fills, not at 30 million")
    parser.add_argument("--only", choices=FIGURES, action="append", help="this figure alone; may be repeated")
    parser.add_argument("--rounds", type=int, help="how often each figure is measured; the table shows medians")
    parser.add_argument("--projected", action="store_true", help="files: the scheduler also computes treatments")
    parser.add_argument("--other", default="", help="backlog: a folder with another version, to compare the memory")
    asked = parser.parse_args()
    names = asked.only or [name for name in FIGURES if name not in LONG]
    size = QUICK if asked.quick else Size()
    size = replace(
        size,
        rounds=asked.rounds or size.rounds,
        projected=asked.projected,
        other=asked.other,
        growth_rows=asked.growth_rows or size.growth_rows,
    )
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.WARNING))
    print(f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}; medians of {size.rounds} round(s)")
    with private_rabbitmq(print) as broker, tempfile.TemporaryDirectory(prefix="pmp-bench-") as folder:
        asyncio.run(_measured(broker, Path(folder), names, size))


async def _measured(broker: Broker, folder: Path, names: list[str], size: Size) -> None:
    management = Management(broker.management_url, vhost_of(broker.amqp_url)) if broker.management_url else None
    await declare(broker.amqp_url, management, plan())
    stage = Stage(broker.amqp_url, broker.management_url or "", folder)
    for name in names:
        for queue in (RECORD_QUEUE, FILE_QUEUE):  # an earlier figure may have left messages
            await stage.purge(queue)
        for what, figure, comparison in await FIGURES[name](stage, size):
            print(f"{what:<62} {figure:>14}  {comparison}", flush=True)


if __name__ == "__main__":
    main()
