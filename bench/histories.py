"""Ask for patients' histories as portals do: how long an answer takes while files load."""

from __future__ import annotations

import asyncio
import base64
import json
import random
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import date
from itertools import count
from typing import Final

from bench import state
from bench.load import FILE_KIND, dea_number, fill
from bench.stage import Stage
from handlers.context import Programme
from handlers.program.policy import Policy
from handlers.secrets import Vault
from messages.history import Criteria
from store.contract import Store, is_postgres
from tests.helpers.databases import change
from tests.helpers.people import open_account
from workers.client import Publisher
from workers.factory import now, open_store, use_patient_secret
from workers.history_client import HistoryClient
from workers.scheduler.projection import TreatmentsProjection
from workers.settings import load_settings

DOCTORS: Final = 400
"""One user may make 30 searches in ten minutes."""
_ASKED_A_SECOND, _AT_ONCE = 20, 8
_FILE_RECORDS, _FILES_A_SECOND = 500, 2
"""At this rate, a day of the United States arrives in half an hour."""
_KEYS: Final = json.dumps({"bench": base64.b64encode(bytes(32)).decode()})


@dataclass(slots=True)
class Site:
    """A store with persons, and the doctors who ask for them."""

    stage: Stage
    where: str
    store: Store
    people: int = 0
    files: Iterator[int] = field(default_factory=count)
    _requests: Iterator[int] = field(default_factory=count)

    async def grow(self, people: int) -> None:
        """Add persons until there are so many."""
        async with open_store(load_settings(store=self.where)) as loading:
            for setting in () if is_postgres(self.where) else ("cache_size=-2000000", "synchronous=OFF"):
                await change(loading, f"PRAGMA {setting}")
            await state.add_people(loading, range(self.people, people), now().date())
        self.people = people

    async def project(self) -> None:
        """Run the projection in this process until everything is counted."""
        projection = TreatmentsProjection(self.store, Programme(Policy(), Vault({}), ()), now, "bench", lease_seconds=1)
        while not await projection.is_done():
            if not await projection.run_once():
                await asyncio.sleep(0.1)

    @asynccontextmanager
    async def running(self, *commands: str) -> AsyncIterator[Publisher]:
        """Run commands, and provide a portal. Its first questions warm up the worker."""
        async with (
            self.stage.running(self.where, *commands, PMP_REPORT_KEYS=_KEYS),
            Publisher(self.stage.amqp_url, app_id="bench") as portal,
        ):
            await self.rate(portal, 40)
            yield portal

    async def times(self, portal: Publisher, seconds: int) -> Sequence[float]:
        """Return p50, p99 and the longest time of an answer in milliseconds. Meanwhile files arrive steadily."""
        bodies = [
            state.state_file(next(self.files), _FILE_RECORDS, now(), self.people)
            for _ in range(seconds * _FILES_A_SECOND)
        ]
        began, asked = time.monotonic(), []
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fill(self.stage.amqp_url, FILE_KIND, bodies, pause_seconds=1 / _FILES_A_SECOND))
            for place in range(seconds * _ASKED_A_SECOND):
                await asyncio.sleep(began + place / _ASKED_A_SECOND - time.monotonic())
                asked.append(tasks.create_task(self._ask(portal)))
        taken = sorted(one.result() for one in asked)
        return taken[len(taken) // 2], taken[int(len(taken) * 0.99)], taken[-1]

    async def rate(self, portal: Publisher, number: int) -> float:
        """Return the answers a second if several users ask without a pause."""
        waiting, began = iter(range(number)), time.monotonic()

        async def ask_on() -> None:
            for _ in waiting:
                await self._ask(portal)

        await asyncio.gather(*(ask_on() for _ in range(_AT_ONCE)))
        return number / (time.monotonic() - began)

    async def _ask(self, portal: Publisher) -> float:
        """Ask for a patient with 30 fills or more, and return the milliseconds until the answer was open."""
        number, began = next(self._requests), time.monotonic()
        who = state.person(random.Random(-number - 0.5).randrange(0, self.people, 2))
        patient = Criteria(
            last_name=who.last_name, first_name=who.first_name, date_of_birth=date.fromisoformat(who.born_on)
        )
        answer = await HistoryClient(portal, f"D{number % DOCTORS}").request(patient)
        assert answer.report is not None, answer.outcome
        assert len(answer.report.fills) >= 30
        return (time.monotonic() - began) * 1000


@asynccontextmanager
async def new_site(stage: Stage, where: str) -> AsyncIterator[Site]:
    """Provide a store with drugs and doctors, but without patients."""
    async with open_store(load_settings(store=where)) as store:
        await store.migrate()
        await use_patient_secret(store)
        await state.add_drugs(store, now())
        for number in range(DOCTORS):
            await open_account(store, f"D{number}", dea=dea_number(number))
        site = Site(stage, where, store)
        await site.project()
        yield site
