"""Compare the projection of a day's fills with an earlier release's: ``python -m bench.day_cost ITS_CHECKOUT``.

The versions take turns, each in its own PostgreSQL database, with alerts and the journal's triggers. This file also runs on the
other version's code, so it uses only names that 0.17.0 has, except in ``_make_workload``.
"""

import asyncio
import logging
import os
import pickle
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Sequence
from contextlib import AsyncExitStack, ExitStack, suppress
from datetime import date, timedelta
from functools import partial
from itertools import batched
from pathlib import Path
from statistics import fmean
from unittest.mock import patch

from bench import state
from bench.configuration import read_programme
from bench.extracts import OldSystem, Visit
from bench.growth import _store_files
from bench.histories import DOCTORS, SearchedSite, new_site
from bench.load import dea_number
from bench.stage import Stage
from handlers.context import ProgramSettings
from handlers.patients.keys import Person, patient_key
from handlers.program.policy import Policy
from handlers.reviews.similar_names import build_searched_names
from handlers.secrets import Vault
from messages.envelope import Envelope
from store.contract import Transaction
from store.engines.postgres import PostgresTransaction
from store.messaging import inbox
from store.patients import similar_names
from store.recovery import changes
from store.reviews import reviews
from tests.helpers.databases import change, rows
from tests.helpers.postgres import own_database, postgres_server
from workers.factory import now
from workers.infrastructure import logs
from workers.infrastructure.process import tune_interpreter
from workers.projection.projection import TreatmentsProjection

_FILES_BY_SIZE = {400: 5, 8: 60}
"""The first file of each size is not measured."""
_UNREVIEWED_EVERY = 20
_SESSIONS = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'"

type _Review = tuple[Person, int, date]
type _File = tuple[int, bytes, list[_Review]]


def _make_workload() -> tuple[list[_File], list[_File]]:
    """Return the files with the patients' earlier fills, and those of the day."""
    sizes = [size for size, files in _FILES_BY_SIZE.items() for _ in range(files)]
    yesterday = now().date() - timedelta(days=1)
    old_system = OldSystem(fills=100 * sum(sizes), ndcs=state.NDCS, last_on=yesterday, prescribers=DOCTORS)
    earlier, today = old_system.sample_day(sum(sizes))
    earlier = [_vary_earlier_visit(visit, moved_on=yesterday - timedelta(days=180)) for visit in earlier]
    today.sort(key=lambda visit: visit.number * 2_654_435_761 % 2**32)

    def write(number: int, visits: Sequence[Visit]) -> _File:
        reviewed = [(one.person, one.prescriber, one.filled_on) for one in visits if one.number % _UNREVIEWED_EVERY]
        return number, state.write_visits(number, visits, now()), reviewed

    past = [write(number, visits) for number, visits in enumerate(batched(earlier, 2000, strict=False))]
    return past, [write(number, [today.pop() for _ in range(size)]) for number, size in enumerate(sizes, len(past))]


def _vary_earlier_visit(visit: Visit, moved_on: date) -> Visit:
    """Let a tenth of the patients move within their town, and another tenth take every third fill to a second pharmacy."""
    tenth = zlib.crc32(visit.patient.street.encode()) % 10
    if tenth == 0 and visit.filled_on < moved_on:
        return visit._replace(patient=visit.patient._replace(street=f"{visit.pharmacy + 1} FORMER RD"))
    if tenth == 1 and visit.number % 3 == 0:
        return visit._replace(pharmacy=visit.pharmacy + 1)
    return visit


async def _add_reviews(tx: Transaction, number: int, reviewed: Sequence[_Review]) -> None:
    envelope = Envelope(f"reviews-{number}", "review.recorded", "bench", b"")
    seq = (await inbox.claim_all(tx, [envelope], now()))[envelope.key]
    await similar_names.add_imported_names(tx, build_searched_names(person for person, _, _ in reviewed), seq=seq)
    for person, prescriber, day in reviewed:
        await reviews.insert(
            tx, patient_key(person), part="", reviewer_id=f"D{prescriber}", prescriber_id=f"D{prescriber}",
            numbers=reviews.Numbers(dea_number(prescriber)), reviewed_on=day, reviewed_at=now(), seq=seq,
        )  # fmt: skip


async def _store(site: SearchedSite, file: _File) -> None:
    number, body, reviewed = file
    await site.store.write(partial(_add_reviews, number=number, reviewed=reviewed))
    await _store_files(site, {number: body})


async def _project(site: SearchedSite, projection: TreatmentsProjection) -> tuple[float, int]:
    """Do all of the projection's work. Return its CPU seconds, including PostgreSQL's, and its statements."""
    sessions, nanoseconds, statements = await rows(site.store, _SESSIONS), {}, 0

    def read_cpu_seconds() -> float:
        for (pid,) in sessions:
            with suppress(OSError):  # An idle session has ended.
                nanoseconds[pid] = int(Path(f"/proc/{pid}/schedstat").read_text("ascii").split()[0])
        return time.process_time() + sum(nanoseconds.values()) / 1e9

    def count(method: str) -> object:
        original = getattr(PostgresTransaction, method)

        def counted(*arguments: object, **values: object) -> object:
            nonlocal statements
            statements += all(arguments)  # Without rows, nothing is inserted.
            return original(*arguments, **values)

        return counted

    with ExitStack() as stack:
        for method in ("rows", "run", "insert_all"):
            stack.enter_context(patch.object(PostgresTransaction, method, count(method)))
        began = read_cpu_seconds()
        while await projection.run_once() or not await projection.is_done():
            pass
        return read_cpu_seconds() - began, statements


async def _answer_turns(url: str, workload: Path) -> None:
    """For each line of input, project one of the day's files and print its cost."""
    past, today = pickle.loads(workload.read_bytes())
    policy = Policy.model_validate(read_programme(Path.cwd()))
    async with new_site(Stage("", "", Path()), url, policy) as site:
        projection = TreatmentsProjection(site.store, ProgramSettings(policy, Vault({}), ()), now, "bench")
        for file in past:
            await _store(site, file)
        await change(site.store, "VACUUM ANALYZE")
        await _project(site, projection)
        await site.store.write(changes.start_capturing)
        await change(site.store, "VACUUM ANALYZE")
        tune_interpreter()
        print(0, 0, flush=True)
        for file in today:
            sys.stdin.readline()
            await _store(site, file)
            print(*await _project(site, projection), flush=True)


def _read_cost(version: subprocess.Popen[str]) -> list[float]:
    assert version.stdout is not None
    return [*map(float, version.stdout.readline().split())] or sys.exit("A version has failed.")


async def _compare(server: str, other: Path) -> None:
    from bench.checkouts import THIS_CHECKOUT, find_python  # noqa: PLC0415 - Release 0.17.0 lacks it.

    async with AsyncExitStack() as stack:
        workload = Path(stack.enter_context(tempfile.TemporaryDirectory()), "workload")
        workload.write_bytes(pickle.dumps(_make_workload()))
        versions, pipe = [], subprocess.PIPE
        for number, checkout in enumerate((THIS_CHECKOUT, other)):
            url = await stack.enter_async_context(own_database(server, f"day_cost_{os.getpid()}_{number}"))
            command = [find_python(checkout), "-P", __file__, f"{url}?work_mem=64MB", str(workload)]
            variables = os.environ | {"PYTHONPATH": str(checkout)}
            version = subprocess.Popen(command, cwd=checkout, env=variables, stdin=pipe, stdout=pipe, text=True)
            versions.append(stack.enter_context(version))
        for version in versions:
            _read_cost(version)
        for size, files in _FILES_BY_SIZE.items():
            costs: dict[object, list[list[float]]] = {version: [] for version in versions}
            for turn in range(files):
                for version in versions[:: -1 if turn % 2 else 1]:
                    print(file=version.stdin, flush=True)
                    costs[version].append(_read_cost(version))
            (seconds, statements), (other_seconds, other_statements) = (
                [fmean(values[1:]) / size for values in zip(*turns, strict=True)] for turns in costs.values()
            )
            print(
                f"A fill in a file of {size}: {1000 * seconds:.2f} CPU ms and {statements:.1f} statements, against "
                f"{1000 * other_seconds:.2f} and {other_statements:.1f}; {other_seconds / seconds:.2f} times as fast"
            )


if __name__ == "__main__":
    logs.configure(logging.CRITICAL)
    match sys.argv[1:]:
        case [other_checkout]:
            with postgres_server(print) as database:
                asyncio.run(_compare(database.url, Path(other_checkout).resolve()))
        case [store_url, workload_file]:
            asyncio.run(_answer_turns(store_url, Path(workload_file)))
        case _:
            sys.exit(__doc__)
