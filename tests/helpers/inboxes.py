"""A site whose messages and daily jobs go through the real handlers, scheduler and relay, seen through people's inboxes."""

from dataclasses import dataclass, field, replace
from datetime import timedelta

from handlers.context import Context
from handlers.lists.today import today
from handlers.outcomes import Done
from notifier.render import Preview
from tests.helpers.reminders import DAY, Practice
from tests.unit.handlers.bench import HandlerBench, example_programme

ADMINISTRATOR, OTHER_ADMINISTRATOR = example_programme().administrators


@dataclass
class Inboxes:
    """``emails`` has what the last delivery brought, with each text on one line."""

    practice: Practice
    emails: list[Preview] = field(default_factory=list)

    @classmethod
    def of(cls, store, **settings) -> Inboxes:
        """Return a site on Monday, June 15, 2026."""
        return cls(Practice(HandlerBench(store, replace(example_programme(), **settings))))

    @property
    def bench(self) -> HandlerBench:
        return self.practice.bench

    def configure(self, **settings) -> None:
        self.bench.programme = replace(self.bench.programme, **settings)

    async def do(self, *messages) -> None:
        """Handle the messages, and deliver their emails ten minutes later."""
        for message in messages:
            outcome = await self.bench.send(message)
            assert isinstance(outcome, Done), outcome
        await self._deliver()

    async def next_morning(self, *, days: int = 1, job: str = "administrators_digest") -> None:
        """Run a daily job some days later, and deliver its emails."""
        await self.practice.run_jobs(self.bench.today + days * DAY, job)
        await self._deliver()

    async def _deliver(self) -> None:
        then = (self.bench.now + timedelta(minutes=10)).astimezone(self.bench.programme.policy.zone)
        await self.practice.deliver(then.date(), then.hour, then.minute)
        self.emails = [replace(email, text=" ".join(email.text.split())) for email in self.practice.server.previews]

    def to(self, address: str) -> list[Preview]:
        return [email for email in self.emails if email.to == address]

    def told_of(self, text: str) -> list[str]:
        """Return the recipient of each email that contains a text."""
        return sorted(email.to for email in self.emails if text in email.text or text in email.subject)

    async def read_dashboard(self):
        context = {"programme": self.bench.programme, "now": self.bench.now}
        return await self.bench.store.read(lambda tx: today(Context(tx=tx, **context), ()))
