"""Measure how long people wait for histories and logins behind large files."""

import asyncio
import random
import secrets
import statistics
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import date
from itertools import count
from typing import Final, NamedTuple

from bench import state
from bench.comparison import Reading, compare_on_each_store
from bench.figures import Row, Size
from bench.histories import DOCTORS
from bench.installation import PASSWORD, VAULT, Installation, Template
from bench.load import FILE_KIND, fill
from bench.stage import Stage
from messages.account import AccountLoginAttempted
from messages.history import Criteria
from tests.helpers.databases import rows
from workers.client import Publisher, new_message_id
from workers.factory import now
from workers.history_client import HistoryClient

PEOPLE: Final = 2_000
REPORT_P95: Final = "history, p95 during the backlog, ms"
"""The name of one reading."""
_HISTORY_PAUSE_SECONDS, _LOGIN_PAUSE_SECONDS = 0.17, 1.5
"""Each takes about a tenth of the time on an idle site. The pace is fixed, so that all versions get the same load."""
_SEARCHED_RECORDS = 500
"""Searches ask for the patients of so many records at the start of a file."""
_WARM_UP_SEARCHES = 12


class Backlog(NamedTuple):
    """A small file that warms a site up, and the large files that then arrive at once."""

    first: bytes
    large_files: Sequence[bytes]
    file_records: int

    @classmethod
    def of(cls, size: Size) -> Backlog:
        """Write the files for a run of this size."""
        large_files = [state.state_file(file + 1, size.big_file_records, now()) for file in range(size.backlog_files)]
        return cls(state.state_file(0, _SEARCHED_RECORDS, now()), large_files, size.big_file_records)

    def __str__(self) -> str:
        return f"{len(self.large_files)} files of {self.file_records:,}"


async def waiting(stage: Stage, size: Size) -> list[Row]:
    """Return the waits during a backlog, its duration, and the memory of all processes."""
    backlog = Backlog.of(size)

    async def measure(template: Template, _round: int) -> list[Reading]:
        async with template.running() as site:
            return await measure_backlog(site, backlog, size)

    return await compare_on_each_store(stage.as_installed(), size, str(backlog), measure, PEOPLE)


async def measure_backlog(
    site: Installation, backlog: Backlog, size: Size, after_warm_up: Callable[[], Awaitable[object]] | None = None
) -> list[Reading]:
    """Let users work on the idle site, and then until the large files are projected."""
    async with start_users(site, size) as users:
        await users.send([backlog.first])
        await site.until_projected()
        for _ in range(_WARM_UP_SEARCHES):
            await users.search()
        if after_warm_up:
            await after_warm_up()
        async with users.working() as idle:
            await asyncio.sleep(size.seconds / 2)
        idle_mb = site.resident_mb()
        async with site.sampling_memory() as samples_mb, users.working() as busy:
            began = time.monotonic()
            await users.send(backlog.large_files)
            accepted = time.monotonic() - began
            await site.until_projected()
            projected = time.monotonic() - began
    waits = []
    for name, times in busy.items():
        median, p95 = statistics.median(idle[name]), sorted(times)[int(len(times) * 0.95)]
        waits += [
            Reading(f"{name}, p95 during the backlog ÷ idle median", p95 / median),
            Reading(f"{name}, p95 during the backlog, ms", p95),
            Reading(f"{name}, idle median, ms", median),
        ]
    return [
        *waits,
        Reading("seconds until accepted", accepted),
        Reading("seconds until projected", projected),
        Reading("memory of all processes, idle, MB", idle_mb, "difference"),
        Reading("memory of all processes, peak, MB", max(samples_mb), "difference"),
        Reading("wrong searches", users.wrong, "total"),
    ]


@asynccontextmanager
async def start_users(site: Installation, size: Size) -> AsyncIterator[_Users]:
    """Provide a site's users, connected to its broker."""
    async with Publisher(site.stage.amqp_url, app_id="bench") as portal:
        users = _Users(site, portal, size.big_file_records)
        await users.log_in()  # The first login of a process takes longer.
        yield users


async def _timed(ask: Callable[[], Awaitable[None]]) -> float:
    began = time.monotonic()
    await ask()
    return (time.monotonic() - began) * 1000


@dataclass(slots=True)
class _Users:
    """A pharmacy that sends files, and doctors who log in and search."""

    site: Installation
    portal: Publisher
    file_records: int
    wrong: int = 0
    _accepted: list[int] = field(default_factory=list)
    """The files that are accepted, the newest last."""
    _searches: count[int] = field(default_factory=count)
    _logins: count[int] = field(default_factory=count)

    async def send(self, bodies: Sequence[bytes]) -> None:
        """Publish the files at once, and return when all are accepted."""
        total = len(self._accepted) + len(bodies)
        await fill(self.site.stage.amqp_url, FILE_KIND, bodies)
        while len(self._accepted) < total:
            await self.site.until(f"SELECT count(*) > {len(self._accepted)} FROM submissions", poll_seconds=0.2)
            stored = await rows(self.site.store, "SELECT transaction_control FROM submissions ORDER BY seq")
            self._accepted = [int(name.removeprefix("STATE-")) for (name,) in stored]

    @asynccontextmanager
    async def working(self) -> AsyncIterator[dict[str, list[float]]]:
        """Ask at a fixed pace while the block runs, whether or not earlier questions are answered.

        After the block, the result has the milliseconds of each history and login that began in it.
        """
        taken: dict[str, list[float]] = {"history": [], "login": []}

        async def record(name: str, ask: Callable[[], Awaitable[None]]) -> None:
            taken[name].append(await _timed(ask))

        async def repeat(name: str, ask: Callable[[], Awaitable[None]], pause_seconds: float) -> None:
            began = time.monotonic()
            for place in count(1):
                tasks.create_task(record(name, ask))
                await asyncio.sleep(began + place * pause_seconds - time.monotonic())

        async with asyncio.TaskGroup() as tasks:
            searching = tasks.create_task(repeat("history", self.search, _HISTORY_PAUSE_SECONDS))
            logging_in = tasks.create_task(repeat("login", self.log_in, _LOGIN_PAUSE_SECONDS))
            yield taken
            searching.cancel()
            logging_in.cancel()

    async def search(self) -> None:
        """Ask in turn for a patient of the newest file, one with a mistyped year of birth, nobody, and an old patient."""
        number = next(self._searches)
        chance, file = random.Random(number), self._accepted[-1]
        place = chance.randrange(min(self.file_records, _SEARCHED_RECORDS))
        no = state.patients_of(file, place + 1)[place] if number % 4 < 3 else chance.randrange(0, PEOPLE, 2)
        who = state.person(no)
        born_on = date.fromisoformat(who.born_on)
        asked = born_on.replace(year=born_on.year + 4) if number % 4 == 1 else born_on
        named = who._replace(last_name="Wyeth", first_name="Hugh") if number % 4 == 2 else who
        patient = Criteria(last_name=named.last_name, first_name=named.first_name, date_of_birth=asked)
        answer = await HistoryClient(self.portal, f"D{number % DOCTORS}").request(patient)
        numbers = [one.prescription_number for one in answer.report.fills] if answer.report else []
        is_right = (
            f"RX{file}-{place}" in numbers,
            any(one.date_of_birth == born_on for one in answer.persons),
            answer.outcome == "no-data",
            len(numbers) >= 30,
        )
        if not is_right[number % 4]:
            self.wrong += 1
            print(f"Search {number} for {who} of file {file} ended as {answer.outcome}: {answer.text}")

    async def log_in(self) -> None:
        """Log in as the next doctor."""
        number = next(self._logins)
        message_id, kind = new_message_id(), AccountLoginAttempted.kind
        password = VAULT.sealing_key.seal(
            PASSWORD, sender=self.portal.user, kind=kind, message_id=message_id, sealed_at=now()
        )
        address = f"d{number % DOCTORS}@example.org"
        login = AccountLoginAttempted(address=address, password=password, session=secrets.token_hex(32))
        answer = await self.portal.ask(login, message_id=message_id)
        assert answer.status == "accepted", answer
