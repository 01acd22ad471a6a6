"""Reminders and invitations go last, the most urgent first, and never use up the mail service's daily quota."""

from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import pytest

from handlers.operations import mail_quota, status_snapshot
from handlers.program.policy import Policy
from notifier.transport import Accepted, Temporary
from store.contract import Store
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.databases import rows
from tests.helpers.people import example_renderer
from workers.relay.mail import MailSender

pytestmark = pytest.mark.long

RESET, REPLY, INVITATION = "account.password_reset", "ticket.opened", "account.invited"
WARNING, REVIEW, ROSTER = "account.password_expiring", "review.due_digest", "delegate.roster_due"
HOUR, DAY = timedelta(hours=1), timedelta(days=1)
RENDERER = example_renderer()


@dataclass
class QuotaRelay:
    """A relay and its mail server. Each address begins with a label that says which group of emails it belongs to."""

    store: Store
    policy: Policy = field(default_factory=lambda: Policy(mails_per_day=50))
    now: datetime = datetime(2026, 6, 15, 11, tzinfo=UTC)
    received: list[str] = field(default_factory=list)
    blocked_label: str = ""
    """For these recipients, the server replies as if it accepted no email at all."""

    def __post_init__(self):
        self.use(self.policy)

    def use(self, policy):
        self.policy = policy
        self.relay = MailSender(
            self.store, RENDERER, self, lambda: self.now, "relay", 120, connections=1, policy=policy
        )

    async def send(self, mail, before_final):
        if mail.recipient.partition("-")[0] == self.blocked_label:
            return Temporary(421, "4.7.0 Try again later")
        await before_final()
        self.received.append(mail.recipient)
        return Accepted("250 queued")

    async def queue(self, template, count, label="", **variables):
        facts = {**RENDERER.template(template).sample, **variables}
        addresses = [f"{label or template}-{number:03}@example.org" for number in range(count)]
        emails = [OutgoingMessage("mail", template, address, facts) for address in addresses]
        await self.store.write(lambda tx: outbox.stage_all(tx, emails, self.now))

    async def deliver(self, after=timedelta(minutes=1)):
        """Run the relay some time later, and return the labels of the emails that it sends, in order."""
        self.now += after
        self.received.clear()
        while await self.relay.run_once():
            pass
        return [address.partition("-")[0] for address in self.received]

    async def alerts(self):
        snapshot = await self.store.read(lambda tx: status_snapshot.take_snapshot(tx, self.policy, self.now))
        return {alert.name: alert.urgency for alert in snapshot.alerts if alert.name.startswith("mail")}


@pytest.fixture
def site(store):
    return QuotaRelay(store)


def test_every_scheduled_email_is_a_template_and_all_parts_of_the_morning_email_are_scheduled():
    assert {template.name for template in RENDERER.templates} >= mail_quota.SCHEDULED_TEMPLATES
    morning = {template.name for template in RENDERER.templates if template.listed_in == "account.morning"}
    assert morning <= mail_quota.SCHEDULED_TEMPLATES


async def test_without_a_quota_everything_is_sent_and_reminders_go_last(site):
    site.use(Policy())
    await site.queue(ROSTER, 60)
    site.now += HOUR
    await site.queue(REPLY, 2)
    await site.queue(RESET, 1)
    assert await site.deliver() == [RESET, REPLY, REPLY, *[ROSTER] * 60]


async def test_reminders_leave_a_reserve_and_other_emails_leave_half_of_it_for_password_resets(site):
    await site.queue(ROSTER, 60)
    assert await site.deliver() == [ROSTER] * 40
    await site.queue(REPLY, 8)
    assert await site.deliver() == [REPLY] * 5
    await site.queue(RESET, 5)
    assert await site.deliver() == [RESET] * 5
    assert await site.deliver(after=23 * HOUR) == []
    assert await site.deliver(after=HOUR) == [REPLY] * 3 + [ROSTER] * 20


async def test_the_most_urgent_reminders_go_first(site):
    await site.queue(WARNING, 15, "repeated", days_left=6)
    await site.queue(ROSTER, 15)
    await site.queue(WARNING, 10, "first", days_left=9)
    await site.queue(REVIEW, 10)
    await site.queue(WARNING, 10, "last", days_left=1)
    assert await site.deliver() == ["last"] * 10 + [REVIEW] * 10 + ["first"] * 10 + [ROSTER] * 10


async def test_the_address_does_not_decide_who_must_wait_and_those_who_waited_go_first(site):
    await site.queue(ROSTER, 40, "a")
    await site.queue(ROSTER, 30, "z")
    first_day = Counter(await site.deliver())
    assert first_day["z"] > 10 and first_day["a"] > 10
    site.now += DAY
    await site.queue(ROSTER, 40, "new")
    assert (await site.deliver())[30:] == ["new"] * 10


async def test_reminders_to_one_person_stay_together_and_count_as_one_email(site):
    await site.queue(WARNING, 40, "both", days_left=1)
    await site.queue(ROSTER, 40, "both")
    assert await site.deliver() == ["both"] * 40
    assert await rows(site.store, "SELECT count(*) FROM outbox WHERE state = 'sent'") == [(80,)]


async def test_invitations_leave_room_for_the_emails_that_they_cause_and_none_expires(site):
    await site.queue(INVITATION, 15)
    await site.queue(ROSTER, 5)
    assert await site.deliver() == [INVITATION] * 10 + [ROSTER] * 5
    assert await site.deliver(after=20 * DAY) == [INVITATION] * 5


async def test_a_second_relay_shares_the_quota(site):
    await site.queue(ROSTER, 30)
    assert len(await site.deliver()) == 30
    site.use(site.policy)
    await site.queue(ROSTER, 30)
    assert len(await site.deliver()) == 10


@pytest.mark.parametrize("template", [REPLY, REVIEW])
async def test_an_email_that_the_server_keeps_rejecting_blocks_no_reminder(site, template):
    site.use(Policy())
    site.blocked_label = "blocked"
    await site.queue(template, 1, "blocked")
    await site.queue(ROSTER, 3)
    sent = []
    for _ in range(3):
        site.now += timedelta(seconds=30)
        await site.relay.run_once()
        sent += site.received
        site.received.clear()
    assert len(sent) == 3


async def test_operators_learn_that_the_quota_is_too_small_until_nothing_waits(site):
    await site.queue(ROSTER, 45)
    await site.deliver()
    await site.deliver(after=2 * HOUR)
    assert await site.alerts() == {}
    await site.deliver(after=2 * HOUR)
    assert await site.alerts() == {"mail_quota_too_small": "today"}
    await site.queue(REPLY, 6)
    await site.deliver()
    await site.deliver(after=HOUR)
    assert await site.alerts() == {"mail_quota_too_small": "now"}
    await site.deliver(after=DAY)
    assert await site.alerts() == {}


async def test_a_quota_that_just_suffices_each_day_raises_no_alert(site):
    for _ in range(3):
        await site.queue(ROSTER, 40)
        sent = await site.deliver(after=timedelta(0)) + await site.deliver(after=4 * HOUR)
        assert (len(sent), await site.alerts()) == (40, {})
        site.now += 20 * HOUR
