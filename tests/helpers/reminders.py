"""A practice whose reminders go through the real scheduler, outbox and relay to a mail server that a test can turn off."""

from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta
from typing import Any

from handlers.operations import status_snapshot
from handlers.sweeps import sweeps
from messages.patient import IdentifyingFacts, NamedPatient
from messages.review import ReviewRecorded
from notifier.transport import Temporary
from tests.helpers.databases import rows
from tests.helpers.mail_server import MailServer
from tests.helpers.people import example_renderer
from tests.helpers.records import bring, record
from tests.unit.handlers.bench import HandlerBench
from workers.projection.projection import TreatmentsProjection
from workers.relay.mail import MailSender
from workers.scheduler.scheduler import Scheduler

DAY = timedelta(days=1)
UNREACHABLE = Temporary(None, "no connection")


@dataclass
class Practice:
    """The patients of the prescriber DR-1, whose DEA number is AS1234563."""

    bench: HandlerBench
    server: MailServer = field(default_factory=MailServer)

    @property
    def store(self):
        return self.bench.store

    def set_clock(self, day: date, hour: int, minute: int = 0) -> None:
        self.bench.now = datetime.combine(day, time(hour, minute), tzinfo=self.bench.programme.policy.zone)

    async def fill(self, first_name: str, filled_on: date, days_supply: int, **fields: Any) -> None:
        number = f"{first_name}{filled_on:%y%m%d}"
        body = record(
            number, filled_on=filled_on, days_supply=days_supply, patient={"first_name": first_name}, **fields
        )
        await bring(self.store, body, now=self.bench.programme.policy.day_begins(filled_on + DAY))

    async def treat(self, first_name: str, *, due_on: date, supply_ends_on: date | None = None) -> None:
        """Begin a treatment whose first review is due on a day. By default, its supply lasts 30 days longer."""
        second_fill_on = due_on - 45 * DAY
        supply_ends_on = supply_ends_on or due_on + 30 * DAY
        await self.fill(first_name, due_on - 90 * DAY, 45)
        await self.fill(first_name, second_fill_on, (supply_ends_on - second_fill_on).days + 1)
        await self.project()

    async def review(self, first_name: str) -> None:
        facts = IdentifyingFacts(
            last_name="EXAMPLE", first_name=first_name, date_of_birth=date(1980, 1, 1), gender="F", zip="06103"
        )
        message = ReviewRecorded(reviewer="DR-1", patient=NamedPatient(facts=facts), reviewed_at=self.bench.now)
        await self.bench.send(message)

    async def project(self) -> None:
        projection = TreatmentsProjection(self.store, self.bench.programme, lambda: self.bench.now, "practice")
        while not await projection.is_done():
            await projection.run_once()

    async def run_jobs(self, day: date, *names: str) -> None:
        """Run scheduled jobs at 6:00 AM."""
        self.set_clock(day, 6)
        scheduler = Scheduler(self.store, self.bench.programme, lambda: self.bench.now, "practice")
        for name in names:
            await scheduler.run_sweep(sweeps()[name], day)

    async def deliver(self, day: date, hour: int = 6, minute: int = 30) -> list[str]:
        """Run the relay at a local time, and return the subjects of the emails that the server accepts."""
        self.set_clock(day, hour, minute)
        self.server.received.clear()
        policy = self.bench.programme.policy
        relay = MailSender(
            self.store, example_renderer(), self.server, lambda: self.bench.now, "relay", 120, policy=policy
        )
        while await relay.run_once():
            pass
        return [email.subject for email in self.server.previews]

    async def run_days(self, first_on: date, last_on: date, *names: str) -> dict[date, list[str]]:
        """Run the jobs and the relay each morning. Return the subjects of each day that had an email."""
        subjects_by_day = {}
        for offset in range((last_on - first_on).days + 1):
            day = first_on + offset * DAY
            await self.run_jobs(day, *names)
            if subjects := await self.deliver(day):
                subjects_by_day[day] = subjects
        return subjects_by_day

    async def states(self, notice: str) -> list[str]:
        """Return the states of the emails of one type, oldest first."""
        return [
            state
            for (state,) in await rows(self.store, f"SELECT state FROM outbox WHERE name = '{notice}' ORDER BY no")
        ]

    async def has_mail_held_alert(self) -> bool:
        seen = await self.store.read(
            lambda tx: status_snapshot.take_snapshot(tx, self.bench.programme.policy, self.bench.now)
        )
        return any(alert.name == "mail_held" for alert in seen.alerts)
