"""Measure how long histories and logins wait while large files are stored, and count the searches that are not complete."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import random
import time
from collections.abc import Awaitable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import date
from itertools import count
from typing import Final

from bench import state
from bench.figures import Row, Size
from bench.histories import DOCTORS, Site, new_site
from bench.load import FILE_KIND, fill
from bench.stage import Stage
from handlers.secrets import Vault
from messages.account import AccountLoginAttempted
from messages.envelope import ASAP, Envelope
from messages.history import Criteria
from tests.helpers.databases import change, rows
from tests.helpers.postgres import own_database, postgres_server
from workers.bootstrap import processor_of
from workers.client import Publisher, new_message_id
from workers.consuming.attempt import Attempt
from workers.factory import now
from workers.history_client import HistoryClient
from workers.settings import load_settings

_FILES, _PEOPLE = 10, 2_000
_PAUSE_FACTOR = 8
"""Histories come so often that they take an eighth of the time, and so do logins. So a slow machine is not overloaded by them."""
_KEY: Final = bytes(range(32))
_VAULT: Final = Vault({"bench": _KEY})
_PASSWORD: Final = "Plain-Bench-Horse-7"
_SETTINGS: Final = {"PMP_SEALING_KEYS": json.dumps({"bench": base64.b64encode(_KEY).decode()})}


async def waiting(stage: Stage, size: Size) -> list[Row]:
    """Return the figures for SQLite in one process, and for PostgreSQL with the scheduler in its own."""
    bodies = [state.state_file(file, size.big_file_records, now()) for file in range(_FILES + 1)]
    async with new_site(stage, str(await stage.fresh_store())) as site:
        found = await _measure("SQLite, one process", site, bodies, size, "scheduler worker relay")
    with postgres_server(print) as server:
        async with own_database(server.url, f"bench_waiting_{os.getpid()}") as url, new_site(stage, url) as site:
            return found + await _measure(
                "PostgreSQL, separate processes", site, bodies, size, "scheduler", "worker relay"
            )


async def _measure(layout: str, site: Site, bodies: Sequence[bytes], size: Size, *processes: str) -> list[Row]:
    await site.grow(_PEOPLE)
    await change(site.store, f"UPDATE accounts SET password_hash = '{_VAULT.hash(_PASSWORD)}'")
    write_ms = await _write_ms(site, bodies[_FILES])
    await site.project()
    await change(site.store, "UPDATE patient_identities SET last_sound = '-' WHERE last_sound = ''")
    await change(
        site.store, "UPDATE projections SET passed_seq = (SELECT max(seq) FROM inbox) WHERE name = 'proposals'"
    )
    async with site.running(*processes, **_SETTINGS) as portal:
        users = _Users(site, portal, size.big_file_records)
        await users.find_pace()
        idle = await users.work_during(asyncio.sleep(size.seconds))
        began = time.monotonic()
        busy = await users.work_during(users.send(bodies[:_FILES]))
        seconds = time.monotonic() - began
    found = [(f"{layout}: {_FILES} files of {size.big_file_records:,}, seconds", f"{seconds:.0f}", "")]
    for name in ("history", "login"):
        before, during = _p99(idle[name]), _p99(busy[name])
        times = f"{during:.0f} and {before:.0f} ms; p50 {_p50(busy[name]):.0f} and {_p50(idle[name]):.0f} ms"
        if site.where.startswith("postgres"):
            found.append((f"  {name} p99 during the backlog ÷ idle", f"{during / before:.1f}", f"goal 3; {times}"))
        else:
            longer = f"{(during - before) / write_ms:.1f}"
            found.append((f"  {name} p99 longer than idle ÷ one file's write transaction", longer, f"goal 1; {times}"))
    return [
        *found,
        ("  one file's write transaction, ms", f"{write_ms:.0f}", ""),
        (
            "  searches that end as error, or lack an accepted fill",
            str(users.wrong),
            f"goal 0; of {len(busy['history'])}",
        ),
    ]


async def _write_ms(site: Site, body: bytes) -> float:
    """Store a file while nothing else runs, and return how long its transaction took."""
    attempt = Attempt([Envelope("alone", FILE_KIND, "bench", body, content_type=ASAP)], now())
    with ThreadPoolExecutor(1) as threads:
        processor = processor_of(load_settings(publishers={"bench": ("dispensation.*",)}), site.store, threads)
        prepared = await processor.prepare(attempt)
    began = time.monotonic()
    await site.store.write(lambda tx: processor.write_outcomes(tx, attempt, prepared, now()))
    return (time.monotonic() - began) * 1000


@dataclass(slots=True)
class _Users:
    """Doctors who log in and search at an even rate, whether or not their earlier questions are answered."""

    site: Site
    portal: Publisher
    file_records: int
    wrong: int = 0
    _newest: list[int] = field(default_factory=lambda: [_FILES])
    """The files that are accepted, the newest last."""
    _numbers: count[int] = field(default_factory=count)

    _pauses: dict[str, float] = field(default_factory=dict)

    async def find_pace(self) -> None:
        """Choose the time between two questions from the time of an answer."""
        for name, times in (("history", 20), ("login", 3)):
            self._pauses[name] = _p50([await self._timed(name) for _ in range(times)]) * _PAUSE_FACTOR / 1000

    async def send(self, bodies: Sequence[bytes]) -> None:
        """Publish the files at once, and return when all are accepted."""
        await fill(self.site.stage.amqp_url, FILE_KIND, bodies)
        while len(self._newest) <= len(bodies):
            await asyncio.sleep(0.2)
            stored = await rows(self.site.store, "SELECT transaction_control FROM submissions ORDER BY seq")
            self._newest = [int(name.removeprefix("STATE-")) for (name,) in stored]

    async def work_during(self, work: Awaitable[None]) -> dict[str, list[float]]:
        """Return the milliseconds that each history and login took which began during the work."""
        task, taken = asyncio.ensure_future(work), {"history": list[float](), "login": list[float]()}

        async def ask(name: str) -> None:
            taken[name].append(await self._timed(name))

        async def repeat(name: str) -> None:
            while not task.done():
                tasks.create_task(ask(name))
                await asyncio.sleep(self._pauses[name])

        async with asyncio.TaskGroup() as tasks:
            for name in taken:
                tasks.create_task(repeat(name))
        await task
        return taken

    async def _timed(self, name: str) -> float:
        began = time.monotonic()
        await (self._search if name == "history" else self._log_in)(next(self._numbers))
        return (time.monotonic() - began) * 1000

    async def _search(self, number: int) -> None:
        """Ask in turn for a patient of the newest file, one with a mistyped year of birth, nobody, and an old patient."""
        chance, file = random.Random(number), self._newest[-1]
        place = chance.randrange(min(self.file_records, 500))
        no = state.patients_of(file, place + 1)[place] if number % 4 < 3 else chance.randrange(0, _PEOPLE, 2)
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

    async def _log_in(self, number: int) -> None:
        message_id, kind = new_message_id(), AccountLoginAttempted.kind
        password = _VAULT.sealing_key.seal(
            _PASSWORD, sender=self.portal.user, kind=kind, message_id=message_id, sealed_at=now()
        )
        login = AccountLoginAttempted(address=f"d{number % DOCTORS}@example.org", password=password)
        answer = await self.portal.ask(login, message_id=message_id)
        assert answer.status == "accepted", answer


def _p99(times: Sequence[float]) -> float:
    return sorted(times)[int(len(times) * 0.99)]


def _p50(times: Sequence[float]) -> float:
    return sorted(times)[len(times) // 2]
