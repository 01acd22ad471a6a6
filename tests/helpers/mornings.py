"""Let days pass on a bench. The real scheduler runs the daily jobs, and each email that they queue is rendered."""

import json
from dataclasses import dataclass, field, replace
from datetime import date, datetime, time, timedelta

from handlers.digest import DigestContext, sections
from handlers.outcomes import Done
from handlers.sweeps import sweeps
from notifier.render import Notice, build_preview
from tests.helpers.databases import change, rows
from tests.helpers.people import example_renderer
from tests.helpers.reminders import Practice
from tests.unit.handlers.bench import HandlerBench
from workers.scheduler.scheduler import Scheduler

_RENDERER = example_renderer()


@dataclass(frozen=True)
class Email:
    day: int
    name: str
    to: str
    subject: str
    text: str


@dataclass
class Mornings:
    """Days count from the bench's first day, which is day 0."""

    bench: HandlerBench
    job: str = "registration_ageing"
    emails: list[Email] = field(default_factory=list)
    """The emails of the latest ``until``."""

    def __post_init__(self):
        self.first_on = self.bench.today

    def date_of(self, day: int) -> date:
        return self.first_on + timedelta(days=day)

    def skip_to(self, day: int, hour: int = 11) -> None:
        """Set the clock without running a job."""
        self.bench.now = datetime.combine(self.date_of(day), time(hour), tzinfo=self.bench.programme.policy.zone)

    def set_policy(self, **values) -> None:
        programme = self.bench.programme
        self.bench.programme = replace(programme, policy=programme.policy.model_copy(update=values))

    async def accept(self, *messages) -> None:
        for message in messages:
            outcome = await self.bench.send(message)
            assert isinstance(outcome, Done), outcome

    async def until(self, last_day: int) -> list[tuple[int, str, str]]:
        """Run the job each morning from tomorrow on. Return the day, template and recipient of each email."""
        bench = self.bench
        self.emails = []
        for day in range((bench.today - self.first_on).days + 1, last_day + 1):
            self.skip_to(day, 6)
            ((newest_no,),) = await rows(bench.store, "SELECT coalesce(max(no), 0) FROM outbox")
            scheduler = Scheduler(bench.store, bench.programme, lambda: bench.now, "mornings")
            await scheduler.run_sweep(sweeps()[self.job], bench.today)
            query = f"SELECT name, destination, key, facts FROM outbox WHERE channel = 'mail' AND no > {newest_no} ORDER BY no"
            for name, to, key, facts in await rows(bench.store, query):
                preview = build_preview(_RENDERER.render(Notice(name, to, key, json.loads(facts), bench.now)))
                self.emails.append(Email(day, name, to, preview.subject, " ".join(preview.text.split())))
        self.skip_to(last_day)
        return [(email.day, email.name, email.to) for email in self.emails]

    async def deliver_late(self, name: str) -> list[str]:
        """Run the relay for the first time, only for one template's reminders. Return their states, oldest first."""
        others = f"name <> '{name}' OR seq IS NOT NULL"
        await change(self.bench.store, f"UPDATE outbox SET state = 'sent', name = 'other' WHERE {others}")
        practice = Practice(self.bench)
        await practice.deliver(self.bench.today, 12)
        return await practice.states(name)

    async def tasks(self, title: str) -> list[str]:
        """Return the rows of a section of the administrators' daily email."""
        (section,) = [section for section in sections() if section.title == title]
        bench = self.bench
        found = await bench.store.read(
            lambda tx: section.find(DigestContext(tx=tx, programme=bench.programme, now=bench.now))
        )
        return list(found.rows)
