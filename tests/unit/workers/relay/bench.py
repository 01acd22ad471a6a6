"""A relay on a real SQLite file, with a simulated mail server and a clock that the test sets."""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from notifier.render import Renderer
from store.engines.sqlite import SqliteStore
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.databases import FaultyStore
from tests.helpers.mail_server import MailServer
from tests.helpers.people import SENDER, example_renderer
from tests.helpers.site import Counted
from workers.relay.mail import MailSender

BEGIN = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)
FACTS = {
    "number": "T2026-000001",
    "category": "low",
    "opened_at_text": "2026-11-24 10:00 EST",
    "respond_by_text": "2026-11-30 10:00 EST",
}


@dataclass
class RelayBench:
    store: SqliteStore
    counted: Counted
    server: MailServer = field(default_factory=MailServer)
    now: datetime = BEGIN

    def sender(
        self, name: str = "one", store: FaultyStore | SqliteStore | None = None, templates: Path | None = None
    ) -> MailSender:
        renderer = Renderer(SENDER, templates) if templates else example_renderer()
        return MailSender(store or self.store, renderer, self.server, lambda: self.now, name, 120)

    async def stage(self, number: int = 1, notice: str = "ticket.opened") -> None:
        staged = [OutgoingMessage("mail", notice, f"p{n}@example.org", FACTS, key=f"k{n}") for n in range(number)]
        await self.store.write(lambda tx: outbox.stage_all(tx, staged, self.now))

    def rows(self) -> list[tuple[str, int, str]]:
        return self.counted.rows("SELECT state, attempts, due_at FROM outbox ORDER BY no")

    def states(self) -> list[str]:
        return [row[0] for row in self.rows()]
