"""Compare how fast this version and another one store records and answer histories: ``python -m bench.versions FOLDER``.

Both workers share one core at the same time. So a machine whose speed changes slows down both equally.
"""

from __future__ import annotations

import argparse
import asyncio
import base64
import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial
from itertools import islice
from pathlib import Path

from bench.load import FILE_KIND, FILE_QUEUE, RECORD_KIND, dea_number, file_bodies, fill, made_at, record_bodies, user
from bench.stage import Stage, cpu_seconds
from bench.state import person
from messages.envelope import JSON
from messages.history import Criteria
from store.contract import Store
from store.postgres import PostgresStore
from tests.clinical import products
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.helpers.databases import rows
from tests.helpers.people import open_account
from tests.helpers.postgres import own_database
from workers.client import Publisher, new_message_id
from workers.factory import now, open_store
from workers.history_client import HistoryClient
from workers.local.private import private_node
from workers.local.rabbitmq import private_rabbitmq
from workers.settings import load_settings

_ROUNDS, _FILES, _RECORDS = 5, 40, 500
_PEOPLE, _MONTHS, _DOCTORS = 100, 10, 50
"""The patients of one round. Each has three drugs a month, which makes 30 fills."""
_SINGLES = ((500, 1000), (1, 50))
"""How many single records are on their way at once, and how many make a round."""
_MONTHLY = (products.MORPHINE_ER_30, products.OXYCODONE_5, products.ALPRAZOLAM_HALF)
_SESSIONS = """SELECT pid FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'"""
_PMP = Path(sys.executable).with_name("pmp")
_KEYS = json.dumps({"bench": base64.b64encode(bytes(32)).decode()})


@dataclass(frozen=True, slots=True)
class Version:
    """The running process of one version, with its broker and its store."""

    stage: Stage
    store: Store
    worker: subprocess.Popen[bytes]

    async def seconds(self) -> float:
        """Return the processor time of the process and of its sessions in PostgreSQL."""
        sessions = await rows(self.store, _SESSIONS) if isinstance(self.store, PostgresStore) else ()
        return cpu_seconds(self.worker.pid) + sum(cpu_seconds(pid) for (pid,) in sessions)

    async def take(self, bodies: Sequence[bytes], table: str, total: int) -> None:
        """Send files, and wait until the table has so many rows."""
        await fill(self.stage.amqp_url, FILE_KIND, bodies)
        async with asyncio.timeout(600):
            while await rows(self.store, f"SELECT count(*) FROM {table}") != [(total,)]:
                assert self.worker.poll() is None, "The worker has ended."
                await asyncio.sleep(0.5)


Work = Callable[[Version, int], Awaitable[int]]
"""Do one round, and return how many things were done."""


@asynccontextmanager
async def _running(
    stage: Stage, code: str, server: str | None, drugs: Path, *roles: str, journal: bool = False
) -> AsyncIterator[Version]:
    """Run a version with a new store, into which it has loaded the drugs."""
    stage.stores += 1
    async with AsyncExitStack() as stack:
        where = str(stage.folder / f"{stage.stores}.db")
        if server:
            where = await stack.enter_async_context(own_database(server, f"{stage.folder.name}-{stage.stores}"))
        version = {"PYTHONPATH": code, "PYTHONSAFEPATH": "1", "PMP_REPORT_KEYS": _KEYS}
        version["PMP_PUBLISHERS"] = json.dumps({user(stage.amqp_url): ["*"]})  # older versions have no imports
        load = ("drugs", "load", drugs / "product.txt", drugs / "package.txt")
        declare = ("topology", "declare", "--journal") if journal else ("topology", "declare")
        version |= {"PMP_SEALING_KEYS": _KEYS} if journal else {}
        for command in (declare, ("migrate",), load):
            await asyncio.to_thread(subprocess.check_output, (_PMP, *command), env=stage.environment(where) | version)
        worker = stack.enter_context(stage.process("bench.worker", where, *roles, **version))
        await stage.consumed(FILE_QUEUE, worker)
        for thread in Path(f"/proc/{worker.pid}/task").iterdir():
            os.sched_setaffinity(int(thread.name), {min(os.sched_getaffinity(0))})
        yield Version(stage, await stack.enter_async_context(open_store(load_settings(store=where))), worker)


def _patients_file(no: int) -> bytes:
    """Return a file with all fills of ten patients."""
    made, found = made_at(now()), []
    for number in range(10 * no, 10 * no + 10):
        who = person(number)
        fixed = {
            "PAT02": "06", "PAT03": f"{number:09d}", "PAT07": who.last_name, "PAT08": who.first_name, "PAT09": "Lee",
            "PAT12": f"{number} Example Street", "PAT14": "Hartford", "PAT15": "CT", "PAT16": who.zip,
            "PAT17": f"860{2_000_000 + number}", "PAT18": who.born_on.replace("-", ""), "PAT19": who.gender, "PAT20": "01",
            "DSP01": "00", "DSP04": "0", "DSP06": "00", "DSP07": "01", "DSP09": "60", "DSP10": "30", "DSP11": "01",
            "DSP12": "05", "DSP13": "00", "DSP16": "04", "PRE01": "1234567893", "PRE02": dea_number(number % _DOCTORS),
            "PRE05": "Birch", "PRE06": "Kim",
        }  # fmt: skip
        for month in range(_MONTHS):
            days = dict.fromkeys(("DSP03", "DSP05", "DSP17"), f"{made - timedelta(days=1 + 29 * month):%Y%m%d}")
            for place, ndc in enumerate(_MONTHLY):
                found.append(Dispensing(fixed | days | {"DSP02": f"RX{number}-{month}-{place}", "DSP08": ndc}))
    pharmacy = {"PHA01": "1234567893", "PHA03": dea_number(1000 + no), "PHA04": "EXAMPLE PHARMACY"}
    return write_transaction("4.2B", f"PATIENTS-{no}", made, [(pharmacy, found)])


async def _project(version: Version, round_no: int) -> int:
    files, fills = _PEOPLE // 10, _PEOPLE * _MONTHS * len(_MONTHLY)
    bodies = [_patients_file(no) for no in range(round_no * files, (round_no + 1) * files)]
    await version.take(bodies, "patient_records", (round_no + 1) * fills)
    return fills


async def _answer(version: Version, round_no: int) -> int:
    async with Publisher(version.stage.amqp_url, app_id="bench") as portal:
        for number in range(round_no * _PEOPLE, (round_no + 1) * _PEOPLE):
            who = person(number)
            born_on = date.fromisoformat(who.born_on)
            patient = Criteria(last_name=who.last_name, first_name=who.first_name, date_of_birth=born_on)
            answer = await HistoryClient(portal, f"D{number % _DOCTORS}").request(patient)
            assert answer.report is not None, answer.outcome
            assert len(answer.report.fills) == _MONTHS * len(_MONTHLY)
    return _PEOPLE


async def _send_singly(bodies: Sequence[bytes], at_once: int, version: Version, round_no: int) -> int:
    """Send a round of records, each in its own message. So many are sent at once, and the next when those are stored."""
    size = len(bodies) // _ROUNDS
    [(stored,)] = await rows(version.store, "SELECT count(*) FROM inbox")
    async with Publisher(version.stage.amqp_url, app_id="bench") as gateway, asyncio.timeout(600):
        send = partial(gateway.publish_body, RECORD_KIND, content_type=JSON, reply_to="bench")
        for first in range(round_no * size, (round_no + 1) * size, at_once):
            await asyncio.gather(*(send(one, message_id=new_message_id()) for one in bodies[first : first + at_once]))
            stored += at_once
            while await rows(version.store, "SELECT count(*) FROM inbox WHERE state = 'done'") != [(stored,)]:
                await asyncio.sleep(0.02)
    return size


async def _measure(title: str, versions: Sequence[Version], work: Work) -> None:
    """Print how much work each version does in a second of processor time."""

    async def rate(version: Version, round_no: int) -> float:
        begun = await version.seconds()
        return await work(version, round_no) / (await version.seconds() - begun)

    ratios = []
    for round_no in range(_ROUNDS):
        ours, other = await asyncio.gather(*(rate(one, round_no) for one in versions))
        ratios.append(ours / other)
        print(f"  per CPU second: {ours:,.0f} here, {other:,.0f} there, {ratios[-1]:.2f}x", flush=True)
    print(f"{title}, median: {statistics.median(ratios):.2f}x", flush=True)


async def _compare(stages: Sequence[tuple[Stage, str]], server: str | None, drugs: Path) -> None:
    engine, bodies = "PostgreSQL" if server else "SQLite", file_bodies(_ROUNDS * _FILES, _RECORDS)

    async def store_files(version: Version, round_no: int) -> int:
        end = (round_no + 1) * _FILES
        await version.take(bodies[end - _FILES : end], "dispensations", end * _RECORDS)
        return _FILES * _RECORDS

    async with AsyncExitStack() as stack:
        versions = [await stack.enter_async_context(_running(*one, server, drugs, "worker")) for one in stages]
        await _measure(f"{engine}, records stored", versions, store_files)
    await _compare_singles(stages, server, drugs, journal=False)
    async with AsyncExitStack() as stack:
        roles = ("worker", "scheduler")
        versions = [await stack.enter_async_context(_running(*one, server, drugs, *roles)) for one in stages]
        for version in versions:
            for number in range(_DOCTORS):
                await open_account(version.store, f"D{number}", dea=dea_number(number))
        await _measure(f"{engine}, records stored and projected", versions, _project)
        await _measure(f"{engine}, histories answered", versions, _answer)


async def _compare_singles(
    stages: Sequence[tuple[Stage, str]], server: str | None, drugs: Path, *, journal: bool
) -> None:
    engine = "PostgreSQL" if server else "SQLite"
    bodies = iter(record_bodies(_ROUNDS * sum(size for _, size in _SINGLES)))
    async with AsyncExitStack() as stack:
        running = (_running(*one, server, drugs, "worker", journal=journal) for one in stages)
        versions = await asyncio.gather(*map(stack.enter_async_context, running))
        for at_once, size in _SINGLES:
            work = partial(_send_singly, list(islice(bodies, _ROUNDS * size)), at_once)
            await _measure(f"{engine}, single records stored, {at_once} at once", versions, work)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.versions", description=__doc__)
    parser.add_argument("folder", help="the other version, for example from `git worktree add`")
    parser.add_argument(
        "--drugs", type=Path, default=Path(products.__file__).with_name("fda"),
        help="a folder with the FDA's product.txt and package.txt; by default, a few of their rows",
    )  # fmt: skip
    parser.add_argument("--journal", action="store_true", help="compare only single messages, with the journal on")
    given, stages = parser.parse_args(), []
    if not Path(given.folder, "bench", "worker.py").is_file():  # Python would silently import this version instead.
        parser.error("The folder does not contain a version of this project.")
    with ExitStack() as stack:
        for code in (".", given.folder):
            broker = stack.enter_context(private_rabbitmq(print))
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pmp-bench-")))
            stages.append((Stage(broker.amqp_url, broker.management_url or "", folder), code))
        compare = partial(_compare_singles, journal=True) if given.journal else _compare
        for server in (None, stack.enter_context(private_node("private-postgres", print)).facts["url"]):
            asyncio.run(compare(stages, server, given.drugs))


if __name__ == "__main__":
    main()
