"""Produce the text of an email at the moment of sending, from its notices and, for a reminder, from today's data."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from pydantic import JsonValue

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.roles import Roles
from notifier.render import Mail, Notice, Renderer
from store.contract import Store
from store.messaging import outbox
from store.messaging.outbox import LeasedMessage
from workers.relay.address_lines import Email
from workers.relay.reminders import CheckedEmail, check_reminders, is_reminder


@dataclass(frozen=True, slots=True)
class MailContent:
    """Checks and renders emails. ``MailSender`` documents the fields."""

    store: Store
    renderer: Renderer
    clock: Callable[[], datetime]
    leased_by: str
    open_links: Callable[[Mapping[str, JsonValue]], dict[str, JsonValue]]
    policy: Policy
    roles: Roles
    programme: ProgramSettings | None

    async def update_reminders(self, email: Email) -> CheckedEmail:
        """Check which parts of an email are still true, and store the variables that have changed."""
        checked = await self.store.read(
            lambda tx: check_reminders(
                tx,
                email,
                self.policy,
                self.clock(),
                leased_by=self.leased_by,
                roles=self.roles,
                programme=self.programme,
            )
        )
        for reminder in checked.changed:
            await self.store.write(partial(outbox.replace_payload, leased=reminder, leased_by=self.leased_by))
        return checked

    def render(self, email: Email) -> Mail:
        """Render the notices as one email. A faulty template or a damaged row can raise any error."""
        return self.renderer.render_all([self._build_notice(leased) for leased in email])

    def _build_notice(self, leased: LeasedMessage) -> Notice:
        return Notice(
            name=leased.name,
            recipient=leased.destination,
            key=leased.key or str(leased.no),
            facts=self.open_links(leased.facts),
            planned_at=self._choose_date_header(leased),
        )

    def _choose_date_header(self, leased: LeasedMessage) -> datetime:
        """Return the date of an email. A reminder has today's facts, so mail programs must not file it under an earlier day."""
        if not is_reminder(leased):
            return leased.created_at
        today = self.policy.local_date(self.clock())
        return max(leased.created_at, self.policy.day_begins(today))
