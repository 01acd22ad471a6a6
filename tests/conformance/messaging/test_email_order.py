"""The emails to one address arrive in the order in which they were written, and none is lost for that."""

import asyncio
import random
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import pytest

from notifier.render import build_preview
from notifier.transport import Accepted, Refused, Temporary, Unknown
from store.contract import Store
from store.engines.sqlite import SqliteStore
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from store.messaging.recipients import RecipientRules, lease_mails
from tests.helpers.databases import change, rows
from tests.helpers.people import example_renderer
from workers.relay.mail import MailSender

pytestmark = pytest.mark.concurrent

SECOND, MINUTE, HOUR = timedelta(seconds=1), timedelta(minutes=1), timedelta(hours=1)
KIM, BO = "kim@ward.example", "bo@ward.example"
DEFERRED = Temporary(451, "4.2.0 Try again later")
ORDINARY, SCHEDULED, URGENT = "ticket.opened", "review.alert_digest", "account.locked"


@dataclass
class LabeledEmailRelay:
    """A relay and its mail server. Each email is known by a label, which it shows as a name or a ticket number."""

    store: Store
    now: datetime = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)
    failures: dict = field(default_factory=dict)
    labels: list = field(default_factory=list)
    received: list = field(default_factory=list)

    async def send(self, mail, before_final):
        preview = build_preview(mail)
        labels = [label for label in self.labels if f"#{label}#" in preview.subject + preview.text]
        if failure := self.failures.get(labels[0]):
            return failure
        await before_final()
        await asyncio.sleep(0.01 if labels[0] == "old" else 0)  # A later email would overtake this one.
        self.received += labels
        return Accepted("250 queued")

    async def queue(self, label, name=ORDINARY, *, to=KIM, due_at=None):
        template = example_renderer().template(name)
        facts = {**template.sample, "number" if name.startswith("ticket.") else "name": f"#{label}#"}
        self.labels.append(label)
        email = OutgoingMessage("mail", name, to, facts, due_at=due_at)
        await self.store.write(lambda tx: outbox.stage_all(tx, [email], self.now))

    def relay(self, name="one"):
        return MailSender(self.store, example_renderer(), self, lambda: self.now, name, 120)

    async def run(self, after=timedelta()):
        self.now += after
        relay = self.relay()
        while await relay.run_once():
            pass
        return self.received

    async def fail_first_email(self, failure=DEFERRED, name=ORDINARY):
        self.failures = {"old": failure}
        await self.queue("old", name)
        await self.run()


@pytest.fixture
def site(store):
    return LabeledEmailRelay(store)


@pytest.mark.long
@pytest.mark.parametrize("name", [ORDINARY, SCHEDULED, URGENT])
@pytest.mark.parametrize("failure", [DEFERRED, Temporary(None, "no connection"), Refused(552, "5.2.2 Mailbox full")])
async def test_an_email_that_failed_is_retried_before_a_new_one(site, failure, name):
    await site.fail_first_email(failure, name)
    site.failures = {}
    await site.queue("new", to=KIM.upper())
    assert await site.run(SECOND) == ["old", "new"]


async def test_emails_that_a_stopped_relay_never_tried_keep_their_order(site):
    await site.queue("old", SCHEDULED)
    await site.queue("new")
    assert await site.run() == ["old", "new"]


async def test_a_new_email_waits_without_an_attempt_but_urgent_ones_and_other_addresses_do_not(site):
    await site.fail_first_email()
    await site.queue("new")
    await site.queue("urgent", URGENT)
    await site.queue("other", to=BO)
    assert sorted(await site.run()) == ["other", "urgent"]
    assert await rows(site.store, "SELECT attempts FROM outbox WHERE state = 'due' ORDER BY no") == [(2,), (0,)]
    site.failures = {}
    assert (await site.run(8 * MINUTE))[2:] == ["old", "new"]


async def test_an_unconfirmed_email_is_resent_before_the_next(site):
    site.failures = {"old": Unknown("no answer")}
    await site.queue("old")
    await site.queue("new")
    await site.relay().run_once()
    site.failures = {}
    assert await site.run() == ["old", "new"]


@pytest.mark.parametrize(
    "columns",
    [
        "due_at = '2030-01-01T00:00:00.000000Z'",
        "due_at = '2030-01-01T00:00:00.000000Z', reply = 'delayed: daily quota'",
        "state = 'held'",
        "state = 'refused', reply = '552 Too large'",
    ],
    ids=["scheduled", "quota", "held", "refused"],
)
async def test_an_email_that_is_not_being_retried_blocks_nothing(site, columns):
    await site.queue("old")
    await change(site.store, f"UPDATE outbox SET {columns}")
    await site.queue("new")
    assert await site.run() == ["new"]


async def test_an_email_that_keeps_failing_does_not_make_the_next_miss_its_deadline(site):
    await site.fail_first_email(name=SCHEDULED)
    await site.queue("new")
    deadline = site.now + timedelta(days=example_renderer().template(ORDINARY).deadline_days)
    assert await site.run() == []
    assert await site.run(deadline - site.now - HOUR) == ["new"]


async def test_early_rechecks_do_not_use_up_the_regular_ones(site):
    await site.fail_first_email(Refused(552, "5.2.2 Mailbox full"))
    for label in "abcd":
        await site.queue(label)
        await site.run()
    site.failures = {}
    assert await site.run(2 * HOUR) == [*"abcd", "old"]


async def test_an_email_waits_while_another_relay_has_the_earlier_one(site):
    await site.queue("old")
    until = site.now + 2 * MINUTE
    await site.store.write(
        lambda tx: outbox.lease(tx, "mail", now=site.now, leased_until=until, leased_by="x", limit=1)
    )
    await site.queue("new")
    assert await site.run(MINUTE) == []
    assert await site.run(MINUTE) == ["old", "new"]


async def test_two_relays_that_lease_at_the_same_moment_do_not_split_an_address(site):
    await site.queue("old")
    await site.queue("new")
    first_has_leased, second_has_leased = asyncio.Event(), asyncio.Event()

    async def lease(tx, relay):
        until = site.now + MINUTE
        return await lease_mails(
            tx, RecipientRules(), now=site.now, leased_until=until, leased_by=relay, limit=1, keeps_order=True
        )

    async def lease_and_linger(tx):
        leased = await lease(tx, "one")
        first_has_leased.set()
        if not isinstance(site.store, SqliteStore):  # SQLite has one writer.
            await second_has_leased.wait()
        return leased

    async with asyncio.TaskGroup() as tasks:
        first = tasks.create_task(site.store.write(lease_and_linger))
        await first_has_leased.wait()
        second = await site.store.write(lambda tx: lease(tx, "two"))
        second_has_leased.set()
    assert (len(first.result()), second) == (1, [])


@pytest.mark.long
async def test_three_relays_and_random_delays_keep_every_order_and_send_each_email_once(site):
    chance = random.Random(5)
    relays = [site.relay(name) for name in "abc"]
    for step in range(30):
        for person in chance.sample("pqrs", 2) if step < 20 else ():
            await site.queue(f"{person}{step:02}", to=f"{person}@ward.example")
        site.failures = {label: DEFERRED for label in site.labels if step < 20 and chance.random() < 0.3}
        await asyncio.gather(*(relay.run_once() for relay in relays))
        site.now += 20 * SECOND if step < 20 else HOUR
    assert sorted(site.received, key=lambda label: label[0]) == sorted(site.labels)


@pytest.mark.parametrize(("second_ticket", "emails"), [("T1", 1), ("T2", 2)])
async def test_only_the_steps_of_one_ticket_share_an_email(site, second_ticket, emails):
    step = next(template for template in example_renderer().templates if template.listed_in == "ticket.steps")
    await site.queue("T1", step.name)
    await site.queue(second_ticket, step.name)
    subjects = []

    async def accept(mail, before_final):
        await before_final()
        subjects.append(mail.subject)
        return Accepted("250 queued")

    site.send = accept
    await site.run()
    assert len(subjects) == emails
