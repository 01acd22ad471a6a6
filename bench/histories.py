"""Ask for patients' histories as portals do: how long an answer takes while files load."""

import asyncio
import base64
import json
import math
import random
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import date
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple

from bench import state
from bench.configuration import AUDIT_KEYS
from bench.load import FILE_KIND, dea_number, fill
from bench.stage import Stage
from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.secrets import Vault
from messages.errors import Unanswered
from messages.history import Criteria
from store.contract import Store, is_postgres
from tests.helpers.databases import change
from tests.helpers.people import open_account
from workers.client import Publisher
from workers.factory import now, open_store, use_patient_secret
from workers.history_client import HistoryClient
from workers.projection.projection import TreatmentsProjection
from workers.settings import load_settings

DOCTORS: Final = 400
"""One user may make 30 searches in ten minutes."""
_AT_ONCE = 8
_FILE_RECORDS = 500
_KEYS: Final = json.dumps({"bench": base64.b64encode(bytes(32)).decode()})


class Load(NamedTuple):
    """The rates at which requests for patient reports and dispensation records arrive."""

    reports_per_second: int
    records_per_second: int


class Latency(NamedTuple):
    """How long patient reports took, and how busy the machine's cores were meanwhile."""

    median_ms: float
    p95_ms: float
    cpu_percent: float


def _read_cpu_ticks() -> tuple[int, int]:
    """Return the busy time and the total time of all cores since the machine started. This needs Linux."""
    _label, *columns = Path("/proc/stat").read_text().splitlines()[0].split()
    user, nice, system, idle, iowait, irq, softirq, steal = map(int, columns[:8])
    busy = user + nice + system + irq + softirq + steal
    return busy, busy + idle + iowait


def build_criteria(no: int) -> Criteria:
    """Return what a user types to search for the person with this number."""
    who = state.person(no)
    return Criteria(last_name=who.last_name, first_name=who.first_name, date_of_birth=date.fromisoformat(who.born_on))


@dataclass(slots=True)
class SearchedSite:
    """A store with persons, and the doctors who ask for them."""

    stage: Stage
    where: str
    store: Store
    policy: Policy = field(default_factory=Policy)
    people: int = 0
    files: Iterator[int] = field(default_factory=count)
    _requests: Iterator[int] = field(default_factory=count)

    async def grow(self, people: int, *, is_reviewed: bool = False) -> None:
        """Add persons until there are so many."""
        async with self.loading() as store:
            await state.add_people(store, range(self.people, people), now().date(), is_reviewed=is_reviewed)
        self.people = people

    @asynccontextmanager
    async def loading(self) -> AsyncIterator[Store]:
        """Provide a connection that writes many rows quickly."""
        async with open_store(load_settings(store=self.where)) as store:
            for setting in () if is_postgres(self.where) else ("cache_size=-2000000", "synchronous=OFF"):
                await change(store, f"PRAGMA {setting}")
            yield store

    async def project(self, *, finds_duplicates: bool = False) -> None:
        """Run the projection in this process until everything is counted, and optionally compared for duplicates."""
        audit_keys = load_settings(audit_keys=AUDIT_KEYS).keys_of_audit()
        projection = TreatmentsProjection(
            self.store,
            ProgramSettings(self.policy, Vault({}), (), audit_keys=audit_keys),
            now,
            "bench",
            lease_seconds=1,
        )
        while not await projection.is_done():
            if not await projection.run_once():
                await asyncio.sleep(0.1)
        while finds_duplicates and await projection.run_once():
            pass

    @asynccontextmanager
    async def running(self, *commands: str) -> AsyncIterator[Publisher]:
        """Run commands, and provide a portal. Its first questions warm up the worker."""
        async with (
            self.stage.running(self.where, *commands, PMP_REPORT_KEYS=_KEYS, PMP_SEALING_KEYS=_KEYS),
            Publisher(self.stage.amqp_url, app_id="bench") as portal,
        ):
            await self.rate(portal, 40)
            yield portal

    async def measure_latency(self, portal: Publisher, seconds: int, load: Load) -> Latency:
        """Request patient reports at a steady rate while files arrive, and return how long the replies took."""
        file_records = min(load.records_per_second, _FILE_RECORDS)
        files_per_second = load.records_per_second / file_records
        bodies = [
            state.state_file(next(self.files), file_records, now(), self.people)
            for _ in range(round(seconds * files_per_second))
        ]
        requests = []
        busy_before, total_before = _read_cpu_ticks()
        began = time.monotonic()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fill(self.stage.amqp_url, FILE_KIND, bodies, pause_seconds=1 / files_per_second))
            for number in range(seconds * load.reports_per_second):
                await asyncio.sleep(began + number / load.reports_per_second - time.monotonic())
                requests.append(tasks.create_task(self._ask_or_time_out(portal)))
        busy_after, total_after = _read_cpu_ticks()
        milliseconds = sorted(request.result() for request in requests)
        return Latency(
            median_ms=milliseconds[len(milliseconds) // 2],
            p95_ms=milliseconds[int(len(milliseconds) * 0.95)],
            cpu_percent=100 * (busy_after - busy_before) / (total_after - total_before),
        )

    async def rate(self, portal: Publisher, number: int) -> float:
        """Return the answers a second if several users ask without a pause."""
        waiting, began = iter(range(number)), time.monotonic()

        async def ask_on() -> None:
            for _ in waiting:
                await self._ask(portal)

        await asyncio.gather(*(ask_on() for _ in range(_AT_ONCE)))
        return number / (time.monotonic() - began)

    async def _ask_or_time_out(self, portal: Publisher) -> float:
        """Return the milliseconds until the reply, or infinity if the site is so overloaded that the client gives up."""
        try:
            return await self._ask(portal)
        except Unanswered:
            return math.inf

    async def _ask(self, portal: Publisher) -> float:
        """Ask for a patient with 30 fills or more, and return the milliseconds until the answer was open."""
        number, began = next(self._requests), time.monotonic()
        patient = build_criteria(random.Random(-number - 0.5).randrange(0, self.people, 2))
        answer = await HistoryClient(portal, f"D{number % DOCTORS}").request(patient)
        assert answer.report is not None, answer.outcome
        assert len(answer.report.fills) >= 30
        return (time.monotonic() - began) * 1000


@asynccontextmanager
async def new_site(stage: Stage, where: str, policy: Policy | None = None) -> AsyncIterator[SearchedSite]:
    """Provide a store with drugs and doctors, but without patients."""
    async with open_store(load_settings(store=where)) as store:
        await store.migrate()
        await use_patient_secret(store)
        await state.add_drugs(store, now())
        for number in range(DOCTORS):
            await open_account(store, f"D{number}", dea=dea_number(number))
        site = SearchedSite(stage, where, store, policy or Policy())
        await site.project()
        yield site
