"""Compare the CPU time of building a patient report with an earlier release's: ``python -m bench.report_cost ITS_CHECKOUT``.

The versions take turns on the same database, and PostgreSQL's own time counts too. This file also runs on the other version's
code, so its top level imports only names that 0.16.0 has.
"""

import asyncio
import logging
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from statistics import median

from bench.installation import SESSIONS
from handlers.history.contents.report import ReportRequest, build_report  # Every release has this path.
from handlers.secrets import held_messages
from messages.dispensation import DispensationFileUploaded
from messages.dispenser import DispenserRegistered
from messages.history import Period
from store.contract import Store
from store.engines.postgres import PostgresStore
from store.operations import unprocessed
from tests.helpers import late_messages
from tests.helpers.databases import change, create_tables, rows
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.pharmacy_files import dispensing, file
from tests.helpers.postgres import own_database, postgres_with_template
from tests.helpers.records import NOW, know_drugs
from workers.factory import open_store, use_patient_secret
from workers.infrastructure import logs
from workers.infrastructure.process import tune_interpreter
from workers.settings import load_settings

_ROOT = Path(__file__).resolve().parents[1]
_FILLS, _DEAD_LETTERS = 12, 10_000
_TURNS, _REPORTS_PER_TURN = 60, 5
_OWN_CONTACT, _OTHER_CONTACT = "ada@example.org", "pat@example.org"


def _read_cpu_seconds(sessions: list[tuple[int]]) -> float:
    """Return the time of this process and these others. The clock ticks of ``bench.usage`` are too coarse for one turn."""
    nanoseconds = sum(int(Path(f"/proc/{pid}/schedstat").read_text("ascii").split()[0]) for (pid,) in sessions)
    return time.process_time() + nanoseconds / 1e9


async def _answer_turns() -> None:
    """For each line of input, print the CPU seconds of one report and its number of cautions."""
    async with open_store(load_settings()) as store:
        await use_patient_secret(store)
        (patients,) = await rows(store, "SELECT DISTINCT patient_key FROM patient_records")
        period = Period(from_on=NOW.date() - timedelta(days=365), to_on=NOW.date())
        request = ReportRequest(
            report_id="R", people=patients, period=period, audience="treating", made_for="Ada", role="Dentist"
        )
        tune_interpreter()
        while sys.stdin.readline():
            is_postgres = isinstance(store, PostgresStore)
            sessions = await rows(store, f"{SESSIONS} UNION SELECT pg_backend_pid()") if is_postgres else []
            began = _read_cpu_seconds(sessions)
            for _ in range(_REPORTS_PER_TURN):
                report = await store.read(lambda tx: build_report(tx, request, OFFICE.policy, now=NOW))
                report.model_dump_json()
            assert len(report.fills) == _FILLS
            print((_read_cpu_seconds(sessions) - began) / _REPORTS_PER_TURN, len(report.cautions), flush=True)


def _start(checkout: Path, url: str) -> subprocess.Popen[str]:
    from bench.checkouts import find_python  # noqa: PLC0415 - this file also runs on 0.17.0, which lacks it

    variables = os.environ | {"PYTHONPATH": str(checkout), "PMP_STORE": url}
    command, pipe = [find_python(checkout), "-P", __file__], subprocess.PIPE
    return subprocess.Popen(command, cwd=checkout, env=variables, stdin=pipe, stdout=pipe, text=True)


def _take_turn(version: subprocess.Popen[str]) -> tuple[float, int]:
    assert version.stdout is not None
    print(file=version.stdin, flush=True)
    seconds, cautions = version.stdout.readline().split()
    return float(seconds), int(cautions)


async def _compare(store: Store, versions: list[subprocess.Popen[str]], case: str) -> None:
    await SearchOffice(store).read_all()
    if isinstance(store, PostgresStore):
        await change(store, "VACUUM ANALYZE")
    turns = [list(map(_take_turn, versions)) for _ in range(_TURNS)]
    ratio = median(after / before for (before, _), (after, _) in turns)
    seconds = median(after for _, (after, _) in turns)
    (_, cautions_before), (_, cautions_after) = turns[-1]
    print(f"  {case}: {seconds * 1000:.1f} ms, ratio {ratio:.2f}, new cautions: {cautions_after - cautions_before}")


async def _measure(url: str, earlier: Path) -> None:
    from tests.helpers.queue_delays import sample_queues  # noqa: PLC0415 - Release 0.11.0 lacks it.

    async with open_store(load_settings(store=url)) as store:
        await use_patient_secret(store)
        await know_drugs(store)
        await SearchOffice(store).fills("Maria", "Example", "1980-01-02", number=_FILLS)
        await late_messages.copy_last_message(store, _DEAD_LETTERS)  # No real inbox is nearly empty.
        await SearchOffice(store).read_all()
        await sample_queues(store, NOW)
        await store.write(lambda tx: unprocessed.set_watermark(tx, "pmp.files", NOW))
        await store.write(lambda tx: unprocessed.set_watermark(tx, "pmp.dispensation", NOW))
        with ThreadPoolExecutor(1) as threads, _start(earlier, url) as before, _start(_ROOT, url) as after:
            worker = late_messages.LateMessageOffice(store, threads)
            for dea, contact in (("AB1234563", _OWN_CONTACT), ("BB5851197", _OTHER_CONTACT)):
                details = {"name": "EXAMPLE", "dispenser_kind": "pharmacy", "submitters": ("gateway",)}
                await worker.accept(
                    DispenserRegistered.model_validate(details | {"dea": dea, "contact_email": contact})
                )
            await _compare(store, [before, after], "no dead letters")
            await worker.fail(DispensationFileUploaded(contact=_OTHER_CONTACT, content=file("T1", dispensing())))
            await late_messages.copy_last_message(store, _DEAD_LETTERS - 1)
            await _compare(store, [before, after], f"{_DEAD_LETTERS:,} of another pharmacy")
            (own_key,) = held_messages.list_owner_keys((), [_OWN_CONTACT])
            await change(store, f"UPDATE inbox SET owner_key = '{own_key}' WHERE state = 'dead'")
            await _compare(store, [before, after], f"{_DEAD_LETTERS:,} of the patient's pharmacy")


def _measure_both(earlier: Path) -> None:
    async def measure_postgres() -> None:
        async with own_database(server.url, f"report_cost_{os.getpid()}", template=server.template) as url:
            await _measure(url, earlier)

    print("SQLite")
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(_measure(str(create_tables(Path(folder, "pmp.db"))), earlier))
    with postgres_with_template(print) as server:
        asyncio.run(measure_postgres())


if __name__ == "__main__":
    logs.configure(logging.CRITICAL)
    if sys.argv[1:]:
        _measure_both(Path(sys.argv[1]).resolve())
    else:
        asyncio.run(_answer_turns())
