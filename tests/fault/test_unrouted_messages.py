"""`pmp recover` processes the messages that only the journal got, and undoes no later step. All people are made up.

A recovery takes seconds, so each test tells several stories about different records.
"""

import json
from dataclasses import dataclass, field
from datetime import timedelta
from itertools import count

import pytest
import time_machine
from aio_pika import IncomingMessage, Message

from messages.codec import encode
from messages.envelope import ASAP, JSON, Envelope
from store.operations import paused
from store.recovery import journal, unrouted
from tests.helpers.failover import ADMINISTRATOR, Worker, open_accounts
from tests.helpers.forked import run_pmp
from tests.helpers.people import DELEGATE, open_account
from tests.helpers.pharmacy_files import dispensing, file, json_record
from tests.helpers.running import runs_well
from tests.helpers.site import example_ticket
from workers import factory
from workers.broker.connection import connected
from workers.broker.topology import INBOUND, find_queue, plan_topology
from workers.consumer.attempt import Attempt
from workers.recovery.journal_replay import Replay

SUSPENDED = ADMINISTRATOR | {"ground": "other"}
STAFF = {"actor": "administrators@example.org"}
PHARMACY = {"dea": "AB1234563", "name": "EXAMPLE", "dispenser_kind": "pharmacy", "contact_email": "rx@example.org"}
CLOCK_ERRORS = {"right": timedelta(0), "slow": timedelta(minutes=-3), "fast": timedelta(minutes=3), "absent": None}


@dataclass
class Sender:
    """Publishes messages that only the journal gets. The test chooses which of them a worker processes too."""

    worker: Worker
    exchange: object
    clock: time_machine.Traveller
    numbers: count = field(default_factory=count)

    async def strand(self, kind, body=None, /, *, clock="right", **fields):
        error = CLOCK_ERRORS[clock]
        sent_at = None if error is None else (factory.now() + error).replace(microsecond=0)
        content_type = JSON if body is None else ASAP
        body = body or json.dumps(fields).encode()
        message_id, user = f"m{next(self.numbers):03}", self.worker.site.user
        properties = {"message_id": message_id, "content_type": content_type, "timestamp": sent_at}
        await self.exchange.publish(Message(body, type=kind, user_id=user, app_id="portal", **properties), kind)
        return Envelope(message_id, kind, user, body, content_type, sent_at=sent_at)

    async def deliver(self, envelope):
        await self.worker.processor.process(Attempt([envelope], factory.now()))

    async def send(self, kind, body=None, /, **fields):
        await self.deliver(await self.strand(kind, body, **fields))

    async def queue_copies(self, envelope, copies):
        """Leave a message in its queue several times, as a sender does that resends it while the workers are stopped."""
        message = Message(envelope.body, type=envelope.kind, user_id=envelope.sender, message_id=envelope.message_id)
        for _ in range(copies):
            await self.exchange.channel.default_exchange.publish(message, find_queue(envelope.kind))

    def wait(self, seconds):
        self.clock.shift(timedelta(seconds=seconds))

    async def recover(self, *options):
        await self.worker.store.write(lambda tx: unrouted.require_recovery(tx, factory.now()))
        await self.worker.writer.flush()
        return await self.worker.recover(*options)


@pytest.fixture
async def sender(any_primary):
    async with connected(any_primary.site.amqp_url, 10) as connection, connection.channel() as channel:
        for binding in plan_topology().bindings:
            if binding.exchange == INBOUND:
                await (await channel.get_queue(binding.queue)).unbind(INBOUND, binding.routing_key)
        with time_machine.travel(factory.now() - timedelta(minutes=10)) as clock:
            yield Sender(any_primary, await channel.get_exchange(INBOUND), clock)


def submit(sender, send, form, number, status, clock):
    if form == "json":
        return send("dispensation.record_submitted", clock=clock, **json_record(number, status=status))
    record = dispensing(number, {"new": "00", "void": "02"}[status])
    body = file(f"T{next(sender.numbers)}", record, created_at=factory.now())
    return send("dispensation.file_submitted", body, clock=clock)


async def read_active_fills(sender):
    return set(await sender.worker.column("SELECT prescription_number FROM dispensations WHERE state = 'active'"))


async def interrupt_recovery(sender):
    """Leave behind what a recovery does if it is killed."""
    operator = factory.build_operator(sender.worker.site.settings())
    pause = {"operator": operator, "reason": "pmp recover", "now": factory.now()}
    await sender.worker.store.write(lambda tx: paused.pause(tx, "mail", **pause))


@pytest.mark.parametrize("was_interrupted", [False, True])
async def test_the_last_step_about_a_fill_stands(sender, was_interrupted):
    await sender.send("dispenser.registered", submitters=[sender.worker.site.user], **PHARMACY)
    cases = [(f"{form}{clock}".upper(), form, clock) for form in ("json", "asap") for clock in CLOCK_ERRORS]
    for name, form, clock in cases:
        await submit(sender, sender.send, form, f"CORRECTED{name}", "new", clock)
    sender.wait(30)
    for name, form, clock in cases:
        await submit(sender, sender.strand, form, f"VOIDED{name}", "new", clock)
        await submit(sender, sender.strand, form, f"CORRECTED{name}", "void", clock)
        await submit(sender, sender.strand, form, f"ALONE{name}", "new", clock)
    sender.wait(30)
    for name, form, clock in cases:
        await submit(sender, sender.send, form, f"VOIDED{name}", "void", clock)
        await submit(sender, sender.send, form, f"CORRECTED{name}", "new", clock)
    if was_interrupted:
        await interrupt_recovery(sender)

    findings = await sender.recover()

    assert await read_active_fills(sender) == {story + name for story in ("CORRECTED", "ALONE") for name, *_ in cases}
    assert list(findings) == ["unnoted_messages", "decided_again", "no_time"]
    assert await sender.worker.column("SELECT count FROM attempts") == []


async def test_later_decisions_stand_and_all_others_are_listed(sender):
    worker = sender.worker
    await open_accounts(worker, **dict.fromkeys([*CLOCK_ERRORS, "alone", "extended", "missed"], "active"))
    for name in (*CLOCK_ERRORS, "alone", "extended"):
        await sender.send("account.suspended", account_id=name, **SUSPENDED)
    await open_account(worker.store, "sam")
    await open_account(worker.store, "robin", DELEGATE)
    people = {"delegate": "robin@example.org", "supervisor": "sam@example.org", "by": "supervisor"}
    sender.wait(30)

    superseded = [
        *[await sender.strand("account.reinstated", clock=name, account_id=name, **ADMINISTRATOR) for name in CLOCK_ERRORS],
        await sender.strand("account.suspended", account_id="extended", **SUSPENDED),
        await sender.strand("delegate.linked", **people),
        await sender.strand("account.profile_changed", account_id="sam", phone="860-555-0101"),
    ]  # fmt: skip
    to_review = [
        await sender.strand("account.reinstated", account_id="alone", **ADMINISTRATOR),
        await sender.strand("account.suspended", account_id="missed", **SUSPENDED),
    ]
    for number in range(25):
        ticket = json.loads(encode(example_ticket(f"T-{number}"))[0])
        to_review.append(await sender.strand("ticket.opened", **ticket))
    to_review.append(await sender.strand("ticket.resolved", ticket_id="T-0", resolution="Fixed.", **STAFF))
    sender.wait(30)

    for name in CLOCK_ERRORS:
        await sender.send("account.suspended", clock=name, account_id=name, **SUSPENDED)
    await sender.send("account.reinstated", account_id="extended", **ADMINISTRATOR)
    too_early = await sender.strand("account.reinstated", account_id="missed", **ADMINISTRATOR)
    await sender.deliver(too_early)  # The account is not suspended yet.
    await sender.send("account.reinstated", account_id="robin", **ADMINISTRATOR)  # This is rejected for another reason.
    await sender.send("delegate.unlinked", **people)
    await sender.send("account.profile_changed", account_id="sam", phone="860-555-0102")
    await sender.send("ticket.reopened", ticket_id="T-0", reason="It is back.", **STAFF)  # It waits for the ticket.

    findings = await sender.recover()

    suspended = await worker.column("SELECT account_id FROM accounts WHERE state = 'suspended'")
    assert set(suspended) == {*CLOCK_ERRORS, "missed"}
    assert await worker.column("SELECT state FROM delegate_links") == []
    assert await worker.column("SELECT phone FROM accounts WHERE account_id = 'sam'") == ["860-555-0102"]
    assert await worker.column("SELECT state FROM tickets WHERE ticket_id = 'T-0'") == ["open"]
    for code, envelopes in (("superseded", superseded), ("decided_again", to_review)):
        assert findings[code].endswith(f": {', '.join(envelope.message_id for envelope in envelopes)}.")
    assert too_early.message_id in findings["rejected_meanwhile"]
    assert "1 account.reinstated" in findings["rejected_meanwhile"]
    assert "not_done" not in findings


async def test_a_message_still_follows_earlier_ones_that_seem_later(sender):
    """As after a restored backup, the workers were behind. The senders' clocks also disagree."""
    await sender.send("dispenser.registered", submitters=[sender.worker.site.user], **PHARMACY)
    await open_accounts(sender.worker, ann="active", bob="active")
    delayed = [
        await submit(sender, sender.strand, "json", "1", "new", "right"),
        await sender.strand("account.suspended", account_id="ann", **SUSPENDED),
    ]
    await submit(sender, sender.strand, "json", "1", "void", "right")
    await sender.strand("account.reinstated", clock="slow", account_id="ann", **ADMINISTRATOR)
    await sender.strand("account.suspended", clock="fast", account_id="bob", **SUSPENDED)
    await sender.strand("account.reinstated", clock="slow", account_id="bob", **ADMINISTRATOR)
    sender.wait(60)
    for envelope in delayed:
        await sender.deliver(envelope)
        await sender.queue_copies(envelope, 3)

    # Neither the queues' lengths nor the option may hide messages from a recovery that ends their alert.
    assert list(await sender.recover("--since", "2099-01-01")) == ["unnoted_messages", "decided_again"]
    assert await read_active_fills(sender) == set()
    assert await sender.worker.column("SELECT state FROM accounts") == ["active", "active"]


async def test_a_skipped_request_for_data_does_not_make_the_next_recovery_incomplete(sender):
    """No recovery enters such a request in the inbox, so it is missing for as long as the journal has it."""
    await sender.send("dispenser.registered", **PHARMACY)
    await sender.strand("history.requested")
    sender.wait(30)
    assert list(await sender.recover()) == ["unnoted_messages", "not_searched"]
    await sender.worker.store.write(lambda tx: journal.acknowledge_findings(tx, factory.now()))

    assert await sender.recover() == {}

    sender.wait(600)  # The clock of `pmp recover` is not set back.
    await sender.strand("history.requested")
    assert list(await sender.recover()) == ["unnoted_messages", "not_searched"]


async def test_the_decisions_of_an_interrupted_recovery_are_listed(sender):
    worker = sender.worker
    await open_accounts(worker, ann="active")
    sender.wait(30)
    suspension = await sender.strand("account.suspended", account_id="ann", **SUSPENDED)
    await interrupt_recovery(sender)
    await Replay(worker.processor, worker.site.amqp_url, "app1").run(since=None)

    assert (await sender.recover())["decided_again"].endswith(f"to review: {suspension.message_id}.")


async def test_a_recovery_without_an_alert_refuses_to_run_beside_a_worker(sender):
    worker = sender.worker
    await sender.strand("account.suspended", account_id="ann", **SUSPENDED)
    sender.wait(600)
    await worker.store.write(lambda tx: runs_well(tx, factory.now()))
    await worker.writer.flush()
    async with connected(worker.site.amqp_url, 10) as connection, connection.channel() as channel:
        await (await channel.get_queue("pmp.ticket")).consume(IncomingMessage.ack)
        code, _, errors = await run_pmp(["recover"], worker.site.environment)
    assert (code != 0, "Stop all processes first" in errors) == (True, True)
    assert await worker.column("SELECT message_id FROM inbox WHERE kind = 'account.suspended'") == []


async def test_a_recovery_of_lost_commits_asks_for_a_second_run_which_no_review_replaces(primary):
    standby = await primary.standby()
    await primary.open_ticket("lost")
    await standby.open_ticket("later")
    await standby.store.write(lambda tx: unrouted.require_recovery(tx, factory.now()))
    await standby.writer.flush()

    code, out = await standby.site.pmp("recover", "--json", "--since", "2099-01-01")

    assert standby.site.counted.tickets() == ["later", "lost"]
    assert (code, json.loads(out)["needs_second_run"]) == (1, True)
    assert (await standby.site.pmp("recover", "--checked", "Done."))[0] == 0
    assert await standby.store.read(unrouted.is_recovery_due)
    await standby.recover()
    assert not await standby.store.read(unrouted.is_recovery_due)
