"""A relay that survives an outage publishes what it holds at once and in order. No mail sender runs in these tests."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from messages.errors import BrokerAway, StoreAway
from store.messaging import outbox
from tests.helpers.clock import Clock
from tests.helpers.databases import Fault, FaultyStore, rows
from workers.recovery.change_records import ChangeRecordWriter, JournaledStore
from workers.relay import publish
from workers.relay.publish import OutboxPublisher

START = datetime(2026, 6, 15, 20, tzinfo=UTC)
LEASE = timedelta(minutes=2)


class Broker:
    """Takes the place of the relay's channel and of the journal."""

    def __init__(self):
        self.is_away = False
        self.events, self.replies = [], []

    async def open(self):
        if self.is_away:
            raise BrokerAway("The connection was refused.")
        return self

    async def get_underlay_channel(self):
        return self

    async def append_to_journal(self, _box):
        return bool(await self.open())

    async def basic_publish(self, body, exchange, **_):
        (self.events if exchange else self.replies).append(json.loads(body)["ticket"])


@pytest.fixture
def clock():
    return Clock(START)


@pytest.fixture
def broker():
    return Broker()


def build_relay(store, broker, clock, name="one"):
    relay = OutboxPublisher(store, "", clock, leased_by=name, lease_seconds=LEASE.total_seconds())
    relay._channel = broker
    return relay


async def open_tickets(store, clock, *tickets):
    destinations = {"event": "ticket.opened", "answer": "amq.rabbitmq.reply-to.portal"}
    for ticket in tickets:
        staged = [outbox.OutgoingMessage(one, "sample", to, {"ticket": ticket}) for one, to in destinations.items()]
        await store.write(lambda tx, staged=staged: outbox.stage_all(tx, staged, clock.now))
        clock.later(milliseconds=1)


async def lease_all(store, channel, name):
    await store.write(
        lambda tx: outbox.lease(tx, channel, now=START, leased_until=START + LEASE, leased_by=name, limit=9)
    )


async def test_a_failed_journal_write_delays_nothing(store, broker, clock):
    writer = ChangeRecordWriter(store, {"k": bytes(32)}, clock, broker.append_to_journal, is_on=True)
    relay = build_relay(JournaledStore(writer), broker, clock)
    await relay.run_once()
    await open_tickets(store, clock, 1, 2, 3)
    broker.is_away = True
    with pytest.raises(StoreAway):
        await relay.run_once()
    broker.is_away = False
    await open_tickets(store, clock, 4)

    await relay.run_once()

    assert broker.events == broker.replies == [1, 2, 3, 4]


@pytest.mark.parametrize(
    ("faults", "published"),
    [
        ([Fault(StoreAway("lost"), committed=True)], [1, 2]),
        ([Fault(StoreAway("lost"), committed=True), Fault(StoreAway("lost"))], [1, 2]),
        ([None, Fault(StoreAway("lost"))], [1, 1, 2]),
        ([None, Fault(StoreAway("lost"), committed=True)], [1, 2]),
    ],
    ids=["the lease's reply", "and the next lease", "the settling", "the settling's reply"],
)
async def test_a_failed_transaction_delays_nothing(store, broker, clock, faults, published):
    relay = build_relay(FaultyStore(store, [None, *faults]), broker, clock)
    await relay.run_once()
    await open_tickets(store, clock, 1)
    for _ in filter(None, faults):
        with pytest.raises(StoreAway):
            await relay.run_once()
    await open_tickets(store, clock, 2)

    await relay.run_once()

    assert broker.events == broker.replies == published
    assert await rows(store, "SELECT DISTINCT state FROM outbox") == [("sent",)]


async def test_rows_are_due_while_the_broker_refuses_connections_and_keep_their_order(
    store, broker, clock, monkeypatch
):
    monkeypatch.setattr(publish, "_LEASED_MAX", 2)
    relay = build_relay(store, broker, clock)
    await open_tickets(store, clock, 1, 2, 3)
    broker.is_away = True
    with pytest.raises(BrokerAway):
        await relay.run_once()
    assert await rows(store, "SELECT DISTINCT state FROM outbox") == [("due",)]  # Only these can raise the alert.
    broker.is_away = False

    while await relay.run_once():
        pass

    assert broker.events == broker.replies == [1, 2, 3]


async def test_another_relays_rows_wait_for_their_lease_and_emails_are_left_alone(store, broker, clock):
    email = outbox.OutgoingMessage("mail", "ticket.opened", "bo@example.org", {})
    await store.write(lambda tx: outbox.stage_all(tx, [email], START))
    await open_tickets(store, clock, 1)
    for channel, name in (("mail", "one"), ("event", "two"), ("answer", "two")):
        await lease_all(store, channel, name)
    relay = build_relay(store, broker, clock)
    assert await relay.run_once() == 0

    clock.now += LEASE

    assert await relay.run_once() == 2
    assert await rows(store, "SELECT state FROM outbox WHERE channel = 'mail'") == [("claimed",)]
