"""A relay, a mail server that rejects chosen recipients, and what operators and administrators see of them."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial

from handlers.digest import DigestContext
from handlers.operations import status_snapshot
from handlers.operations.bounces import apply_bounce
from handlers.program.policy import Policy
from messages.mail import is_mailbox_gone
from store.contract import Store
from store.messaging import bounces, outbox
from store.messaging.bounces import Bounce
from store.messaging.outbox import OutgoingMessage
from store.messaging.recipients import RecipientRules
from tests.helpers.databases import rows
from tests.helpers.mail_server import MailServer
from tests.helpers.people import example_renderer
from tests.unit.handlers.bench import example_programme
from workers.relay.mail import MailSender

FACTS = {"number": "T2026-000001", "category": "low", "opened_at_text": "today", "respond_by_text": "tomorrow"}
UNKNOWN = "550 5.1.1 No such user"


@dataclass
class MailSite:
    store: Store
    server: MailServer = field(default_factory=MailServer)
    now: datetime = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)

    async def send(self, *addresses, notice="ticket.opened", facts=FACTS):
        staged = [OutgoingMessage("mail", notice, address, facts) for address in addresses]
        await self.store.write(lambda tx: outbox.stage_all(tx, staged, self.now))
        renderer = example_renderer()
        rules = RecipientRules(urgent=renderer.urgent)
        relay = MailSender(self.store, renderer, self.server, lambda: self.now, "relay", 120, rules)
        while await relay.run_once():
            pass

    async def record_sent(self, addresses):
        """Store emails as sent, which is much faster than sending them."""

        async def record(tx):
            emails = [OutgoingMessage("mail", "ticket.opened", address, FACTS) for address in addresses]
            await outbox.stage_all(tx, emails, self.now)
            leased = await outbox.lease(tx, "mail", now=self.now, leased_until=self.now, leased_by="test", limit=10_000)
            new_numbers = [email.no for email in leased[-len(emails) :]]
            await outbox.mark_confirmed(tx, new_numbers, "test", self.now)
            await outbox.release_all(tx, [email.no for email in leased], "test")

        await self.store.write(record)

    async def bounce(self, status, *addresses):
        for address in addresses:
            bounce = Bounce(address, "permanent" if is_mailbox_gone(status) else "transient", self.now, 1, status)
            await self.store.write(partial(apply_bounce, bounce=bounce, policy=Policy(), now=self.now))

    async def deliver(self, addresses, status_by_address):
        """Send each address an email, and bounce what the server accepts for the given ones. Return who received one."""
        self.server.received.clear()
        await self.send(*addresses)
        self.now += timedelta(minutes=1)
        for address in self.server.recipients:
            if address in status_by_address:
                await self.bounce(status_by_address[address], address)
        return set(self.server.recipients) - set(status_by_address)

    async def states(self):
        return dict(await rows(self.store, "SELECT state, count(*) FROM outbox GROUP BY state"))

    async def alerts(self):
        snapshot = await self.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), self.now))
        return {alert.name for alert in snapshot.alerts if "mail" in alert.name or "bounce" in alert.name}

    async def suppressed(self):
        return {entry.address for entry in await self.store.read(bounces.list_suppressed)}

    async def count_tasks(self, section, *, in_portal=False):
        async def find(tx):
            context = DigestContext(tx=tx, programme=example_programme(), now=self.now, includes_today=in_portal)
            return (await section(context)).number

        return await self.store.read(find)


def people(number, domain="example.org"):
    return [f"p{index}@{domain}" for index in range(number)]
