"""The correction test's site on a database in memory, where a story, or a look at its result, can be undone."""

import json
import sqlite3
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing, contextmanager
from dataclasses import replace
from datetime import UTC, date, datetime
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

import structlog

from handlers.sweeps import sweeps
from messages.answer import Answer
from messages.envelope import Envelope
from messages.history_report import HistoryAnswer, HistoryReport
from messages.message import kinds
from store.contract import Transaction
from store.engines.sqlite import _run_unit
from tests.correction.site import GATEWAY, PORTAL, InProcessSite, StepFailed
from tests.helpers import people
from tests.helpers.databases import create_tables
from tests.helpers.pharmacy_files import load_drugs
from tests.promises import cast
from tests.promises.cast import Name, email_of, npi_of, write_entry
from tests.promises.diary import DAY, Diary
from tests.unit.handlers.bench import HandlerBench
from workers import factory

START = datetime(2026, 6, 1, 15, tzinfo=UTC)
OTHER_PHARMACY = write_entry("Ash")
"""The diary does not follow this pharmacy's records."""
_MORNING_JOBS = ("exemption_marks", "clinical_alerts", "review_due", "error_reminders", "overdue_dispensers")


class Email(NamedTuple):
    template: str
    recipient: str
    variables: dict[str, Any]


class _MemoryStore:
    """One SQLite connection. Its transactions are savepoints, so that an outer savepoint can undo them."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self.connection = connection

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        return _run_unit(unit, self.connection)

    async def write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        self.connection.execute("SAVEPOINT unit")
        try:
            return _run_unit(unit, self.connection)
        except BaseException:
            self.connection.execute("ROLLBACK TO unit")
            raise
        finally:
            self.connection.execute("RELEASE unit")


class World(InProcessSite):
    """A site, and the diary of its story."""

    def __init__(self, store: _MemoryStore, threads: ThreadPoolExecutor, folder: Path) -> None:
        super().__init__(store, threads, folder)
        self.clock.now = START
        self.diary = Diary()
        self._first_message_numbers = count(step=100)
        self.change_policy(history_searches_max=1000)

    @property
    def today(self) -> date:
        return self.programme.policy.local_date(self.clock.now)

    def change_policy(self, **settings: Any) -> None:
        policy = self.programme.policy.model_copy(update=settings)
        self._restart(replace(self.programme, policy=policy))

    def _restart(self, programme: Any) -> None:
        self.programme = programme
        self._processor, self._scheduler, self._projection = (
            replace(component, programme=programme)
            for component in (self._processor, self._scheduler, self._projection)
        )

    @contextmanager
    def fork(self) -> Iterator[None]:
        """Undo everything that happens in the block. A search, for example, would otherwise count as a review."""
        now, programme, diary = self.clock.now, self.programme, self.diary
        self.diary = diary.copy()
        self.store.connection.execute("SAVEPOINT fork")
        try:
            yield
        finally:
            self.store.connection.execute("ROLLBACK TO fork")
            self.store.connection.execute("RELEASE fork")
            self.clock.now, self.diary = now, diary
            self._restart(programme)

    # Messages.

    async def process(self, envelope: Envelope) -> list[Answer]:
        """Give each message its own time. A message may be rejected, but its handler must not fail."""
        answers = await super().process(envelope)
        self.clock.later(seconds=2)
        if not answers or answers[0].status in ("failed", "waiting"):
            raise StepFailed(f"{envelope.kind} was not processed: {answers}")
        return answers

    async def tell(self, kind: str, **fields: Any) -> Answer | None:
        """Send a message as the portal or the pharmacies' gateway does. Return its reply, or None if it was rejected."""
        message = kinds()[kind].model_validate_json(json.dumps(fields, default=str))
        answer = await self.try_to_send(message, sender=GATEWAY if kind.startswith("dispensation.") else PORTAL)
        return answer if answer.status == "accepted" else None

    async def request(self, kind: str, **fields: Any) -> HistoryAnswer | None:
        """Return the decrypted reply to a query, or None if it was rejected."""
        reply = await self.ask(kinds()[kind], **fields)
        return None if "rejected" in reply else HistoryAnswer.model_validate_json(json.dumps(reply))

    async def search(self, user: str, name: Name, details: Any = (), **fields: Any) -> HistoryAnswer | None:
        return await self.request(
            "history.requested", requester=user, request_id=self.new_request_id(), is_current_patient=True,
            patient=name._asdict() | dict(details), **fields,
        )  # fmt: skip

    async def choose(self, user: str, answer: HistoryAnswer, *numbers: int) -> HistoryAnswer | None:
        return await self.request(
            "history.person_chosen", requester=user, request_id=answer.request_id, persons=numbers
        )

    async def read_reports(self, user: str, answer: HistoryAnswer) -> list[HistoryReport]:
        """Return the report of a search, or else that of each person whom it lists."""
        if answer.report:
            return [answer.report]
        reports = []
        for person in answer.persons:
            with self.fork():  # A second choice would add to the first.
                reports.append((await self.choose(user, answer, person.no)).report)
        return reports

    def make_bench(self) -> HandlerBench:
        """Return a bench on this site's database, which knows all the steps of a registration."""
        programme = replace(self.programme, administrators=("a@example.org",))
        return HandlerBench(self.store, programme, self.clock.now, seq=next(self._first_message_numbers))

    async def register_prescriber(self, name: str) -> None:
        """Open the account that the diary has for a prescriber."""
        account, npi = self.diary.accounts[name], npi_of(name)
        if account.dea_numbers:
            form = {"role": people.PRESCRIBER, "dea_number": account.dea_numbers[0], "csp_number": f"CSP.00{npi[-5:]}"}
        else:
            form = {"role": people.RESIDENT, "institution_dea_number": account.hospital}
            form["institution_dea_suffix"] = cast.SUFFIX
        await self.make_bench().open_account(
            account.account_id, email=email_of(account.account_id), first_name=name, last_name=account.last_name,
            npi=npi, license_number=f"MD.{npi[-5:]}", **form,
        )  # fmt: skip

    # Background work.

    async def rebuild(self) -> None:
        await self._projection.begin_again()
        await self.project()

    async def begin_day(self, day: date) -> None:
        """Move to a later day, and run the jobs that the promises depend on."""
        self.clock.now = datetime.combine(day, START.timetz())
        for name in _MORNING_JOBS:
            await self._scheduler.run_sweep(sweeps()[name], day)
            if name == "exemption_marks":
                await self.project()

    def list_emails(self) -> list[Email]:
        """Return all emails that were queued, oldest first."""
        query = "SELECT name, destination, facts FROM outbox WHERE channel = 'mail' ORDER BY no"
        return [
            Email(template, recipient, json.loads(variables))
            for template, recipient, variables in self.store.connection.execute(query)
        ]

    def is_recent(self, day: date) -> bool:
        """Return whether a report's default period certainly includes a day."""
        return day > self.today - 360 * DAY


@asynccontextmanager
async def open_world(folder: Path) -> AsyncIterator[World]:
    """Provide a site that has the whole cast, and no fills."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger("error"))
    connection = sqlite3.connect(":memory:", isolation_level=None, cached_statements=3000)
    with closing(connection), ThreadPoolExecutor(1) as threads:
        connection.deserialize(create_tables(folder / "empty.db").read_bytes())
        connection.row_factory = sqlite3.Row
        connection.execute("PRAGMA foreign_keys=ON")
        world = World(_MemoryStore(connection), threads, folder)
        await factory.use_patient_secret(world.store)
        await _add_cast(world)
        yield world


async def _add_cast(world: World) -> None:
    await load_drugs(world.make_bench(), list(cast.DRUGS.values()))
    for name in cast.PRESCRIBERS:
        await world.register_prescriber(name)
    supervisors = email_of("Ada"), email_of("Benjamin")
    for name, form in {
        cast.PHARMACIST: {"role": "Pharmacist", "license_number": "PCT.1"},
        cast.ADMINISTRATOR: {"role": "Admin"},
        cast.DELEGATE: {"role": people.DELEGATE, "license_number": "RN.1", "supervisors": supervisors},
    }.items():
        await world.make_bench().open_account(name, email=email_of(name), first_name=name, **form)
    for entry in (*(pharmacy.entry for pharmacy in world.diary.pharmacies.values()), OTHER_PHARMACY):
        assert await world.tell("dispenser.registered", **entry, submitters=[GATEWAY])
    await world.project()
