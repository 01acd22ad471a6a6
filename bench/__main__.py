"""Run the benchmarks (``python -m bench``) and print a table of medians and ratios."""

import argparse
import asyncio
import logging
import os
import tempfile
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

import structlog

from bench.backlog import backlog
from bench.catch_up import recomputation, wait_during_catch_up
from bench.checkouts import find_python
from bench.corrections import corrections
from bench.entrance import entrance
from bench.figures import Row, Size, print_rows
from bench.files import files
from bench.growth import growth, reports_under_load
from bench.integrity import integrity
from bench.load import FILE_QUEUE, RECORD_QUEUE
from bench.measures import measures, study
from bench.memory import memory
from bench.night import night, vacuum
from bench.own import own
from bench.recovery import recovery
from bench.revisions import revisions
from bench.round_trips import round_trips
from bench.stage import Stage
from bench.switching import switching
from bench.throttled import throttled
from bench.versions import versions
from bench.waiting import waiting
from bench.write_locks import write_locks
from frontends.local.rabbitmq import private_rabbitmq

Figure = Callable[[Stage, Size], Awaitable[list[Row]]]
PUBLISHED: Mapping[str, Figure] = {
    "records": round_trips,
    "files": files,
    "backlog": backlog,
    "waiting": waiting,
    "night": night,
    "vacuum": vacuum,
    "growth": growth,
    "reports": reports_under_load,
    "own": own,
    "locks": write_locks,
    "switching": switching,
}
"""The benchmarks of `make bench`. docs/evaluation.md has the main results."""
FIGURES: Mapping[str, Figure] = {
    **PUBLISHED,
    "versions": versions,
    "corrections": corrections,
    "revisions": revisions,
    "catch-up": wait_during_catch_up,
    "recomputation": recomputation,
    "entrance": entrance,
    "throttled": throttled,
    "measures": measures,
    "study": study,
    "integrity": integrity,
    "memory": memory,
    "recovery": recovery,
}
QUICK = Size(
    rounds=1, record_rounds=1, records=2_000, files=8, seconds=2, big_file_records=5_000, growth_rows=10_000,
    entrance_seconds=5, switching_fills=20_000, quarter_fills=100_000, past_searches=5_000,
    memory_units=5, round_trip_seconds=1, day_fills=200,
)  # fmt: skip
SHORT = Size(
    rounds=2, round_trip_seconds=5, files=64, big_file_records=10_000, backlog_files=2, growth_rows=500_000
)  # fmt: skip


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.set_defaults(size=Size())
    sizes = parser.add_mutually_exclusive_group()
    set_size = partial(sizes.add_argument, action="store_const", dest="size")
    set_size("--quick", const=QUICK, help="small numbers, one round: does it work?")
    set_size("--short", const=SHORT, help="smaller workloads and fewer rounds, which still give usable figures")
    parser.add_argument(
        "--growth-rows",
        type=int,
        help="growth, reports, catch-up, recomputation, integrity, study: the fills in the larger store",
    )
    parser.add_argument("--switching-fills", type=int, help="switching: the fills of the larger state")
    parser.add_argument("--only", choices=FIGURES, action="append", help="this figure alone; may be repeated")
    parser.add_argument("--rounds", type=int, help="how often each figure is measured; the table shows medians")
    compared = parser.add_argument_group(
        "backlog, corrections, files, integrity, night, "
        "recomputation, records, revisions, switching, vacuum, versions and waiting"
    )
    compared.add_argument("--other", type=Path, metavar="FOLDER", help="also measure the version in this checkout")
    compared.add_argument("--store", choices=Size().engines, help="this store alone")
    compared.add_argument("--files", type=int, help="the number of files in the backlog")
    compared.add_argument("--file-records", type=int, help="the records in each of them")
    compared.add_argument(
        "--drugs",
        type=Path,
        metavar="FOLDER",
        help="recomputation, switching, versions: the FDA's unpacked directory",
    )
    compared.add_argument(
        "--journal", action="store_true", help="versions: only single messages, as installed, with the journal"
    )
    asked = parser.parse_args()
    if asked.other:
        find_python(asked.other)
    if asked.other and "PMP_AMQP_URL" in os.environ:
        parser.error("--other: each version needs a broker of its own. Unset PMP_AMQP_URL.")
    if asked.journal and asked.only != ["versions"]:
        parser.error("--journal needs --only versions.")
    names = asked.only or list(PUBLISHED)
    size = _choose_size(asked)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.WARNING))
    print(f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}; medians of {size.rounds} round(s)")
    with ExitStack() as stack:
        stage = _new_stage(stack)
        if asked.other:
            stage.other = replace(_new_stage(stack), checkout=asked.other.resolve())
        asyncio.run(_measured(stage, names, size))


def _choose_size(asked: argparse.Namespace) -> Size:
    size: Size = asked.size
    return replace(
        size,
        rounds=asked.rounds or size.rounds,
        record_rounds=asked.rounds or size.record_rounds,
        growth_rows=asked.growth_rows or size.growth_rows,
        switching_fills=asked.switching_fills or size.switching_fills,
        backlog_files=asked.files or size.backlog_files,
        big_file_records=asked.file_records or size.big_file_records,
        engines=(asked.store,) if asked.store else size.engines,
        drugs=asked.drugs and asked.drugs.resolve(),
        journal=asked.journal,
    )


def _new_stage(stack: ExitStack) -> Stage:
    broker = stack.enter_context(private_rabbitmq(print))
    folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="pmp-bench-"))
    return Stage(broker.amqp_url, broker.management_url or "", Path(folder))


async def _measured(stage: Stage, names: list[str], size: Size) -> None:
    for version in stage.versions:
        await version.declare_topology()
    for name in names:
        for queue in (RECORD_QUEUE, FILE_QUEUE):  # an earlier figure may have left messages
            await stage.purge(queue)
        began = time.monotonic()
        print_rows(await FIGURES[name](stage, size))
        print(f"The benchmark {name} took {time.monotonic() - began:.0f} s.", flush=True)


if __name__ == "__main__":
    main()
