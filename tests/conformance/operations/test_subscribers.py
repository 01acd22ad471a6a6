"""Operators see each subscriber, and get an alert only while its events have waited for over an hour."""

import json
from datetime import timedelta
from functools import partial

import pytest

from handlers.operations import status_snapshot
from handlers.program.policy import Policy
from messages.errors import BrokerAway
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage, SendingOutcome
from tests.conformance.examples import NOW
from tests.helpers.web import Browser
from workers.broker.management import Management
from workers.broker.subscribers import check_subscribers, list_subscribers
from workers.infrastructure.service_loop import FailureTracker
from workers.monitoring.health import health_app

MANAGEMENT = Management("", "pmp")


@pytest.fixture
def queue(monkeypatch):
    """What the management API says about the subscriber's queue. It is unavailable once this is empty."""
    state = {"name": "portal.q", "messages": 0, "messages_ready": 0, "messages_unacknowledged": 0, "consumers": 0}
    bindings = [
        {"source": source, "destination": name, "destination_type": "queue", "routing_key": "ticket.*"}
        for source, name in (("pmp.events", "portal.q"), ("pmp.inbound", "pmp.ticket"))
    ]

    async def ask(_self, _method, path, **_):
        if not state:
            raise BrokerAway("The management API is not responding.")
        return json.dumps(bindings if path.startswith("bindings") else [state, state | {"name": "pmp.ticket"}]).encode()

    monkeypatch.setattr(Management, "ask", ask)
    return state


async def publish(store, kind, minutes_ago, *, is_confirmed=True):
    """Publish an event that had been in the outbox for a day."""
    now = NOW - timedelta(minutes=minutes_ago)

    async def relay(tx):
        await outbox.stage_all(tx, [OutgoingMessage("event", kind, kind, {})], now - timedelta(days=1))
        (leased,) = await outbox.lease(tx, "event", now=now, leased_until=now, leased_by="relay", limit=1)
        if is_confirmed:
            await outbox.mark_confirmed(tx, [leased.no], "relay", now)
        else:
            await outbox.settle_all(tx, [SendingOutcome(leased.no, "due", 1, NOW, "a queue is full")], "relay", now)

    await store.write(relay)


async def check_twice(store, failures=None):
    for _ in range(2):
        await check_subscribers(MANAGEMENT, failures or FailureTracker(store, lambda: NOW, "app1:1"))
    snapshot = await store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), NOW))
    return [alert.text for alert in snapshot.alerts if alert.name == "events_unread"]


@pytest.mark.parametrize(
    ("state", "is_late"),
    [
        ({"messages": 0}, False),
        ({"messages": 2}, False),
        ({"messages": 3}, True),
        ({"messages": 3, "consumers": 1}, True),
        ({"messages": 3, "type": "stream"}, False),
        ({"messages": None}, False),
    ],
)
async def test_only_more_events_than_came_in_the_last_hour_are_late(store, queue, state, is_late):
    await publish(store, "ticket.opened", 61)
    await publish(store, "ticket.opened", 59)
    await publish(store, "account.locked", 30)
    await publish(store, "ticket.closed", 1, is_confirmed=False)
    queue.update(state)
    assert await check_twice(store) == ["Events have waited for over an hour in portal.q"] * is_late


async def test_the_alert_outlasts_a_silent_api_and_ends_with_the_backlog(store, queue):
    failures, empty = FailureTracker(store, lambda: NOW, "app1:1"), dict(queue)
    queue["messages"] = 1
    assert await check_twice(store, failures)
    queue.clear()
    assert await check_twice(store, failures)
    queue.update(empty)
    assert not await check_twice(store, failures)


async def test_the_metrics_have_only_what_is_known(store, queue):
    monitor = Browser(health_app(store, dict, None, count_subscribers=partial(list_subscribers, MANAGEMENT)))

    async def scrape():
        return [line for line in (await monitor.get("/metrics")).text.splitlines() if line.startswith("pmp_subscriber")]

    queue["messages"] = 7
    events = 'pmp_subscriber_events{queue="portal.q"} 7.0'
    assert await scrape() == [events, 'pmp_subscriber_readers{queue="portal.q"} 0.0']
    del queue["consumers"]
    assert await scrape() == [events]
    queue.clear()
    assert await scrape() == []
