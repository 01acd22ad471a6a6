"""A subscriber gets each event at least once, through ``Publisher.events`` and ``SyncPublisher.events``."""

import asyncio
import json
from urllib.parse import urlsplit

import aio_pika
import pytest

from client.pmp_client import BrokerAway, Event, Misconfigured, NotAuthorised, Publisher, SyncPublisher, UnknownKind
from client.pmp_client.events import AccountRevokedEvent
from tests.helpers.broker_users import broker_user
from tests.helpers.site import example_ticket
from tests.helpers.tcp_proxy import TcpProxy
from workers import subscription
from workers.broker.topology import EVENTS

QUEUE = "portal.events"


@pytest.fixture
async def channel(amqp_url):
    async with await aio_pika.connect(amqp_url) as connection, connection.channel() as opened:
        await opened.declare_exchange(EVENTS, "topic", durable=True)
        yield opened


@pytest.fixture
async def publisher(amqp_url, channel):
    async with Publisher(amqp_url, app_id="portal") as portal:
        await portal.subscribe(QUEUE, "ticket.*")
        yield portal


async def announce(channel, *ids, kind="ticket.opened", **properties):
    exchange = await channel.get_exchange(EVENTS)
    for event_id in ids:
        body = json.dumps({"ticket_id": event_id}).encode()
        await exchange.publish(aio_pika.Message(body, message_id=event_id, type=kind, **properties), kind)


async def next_id(events):
    return (await asyncio.wait_for(anext(events), 30)).message_id


async def test_only_matching_events_arrive_with_their_cause(publisher, channel):
    await announce(channel, "other", kind="account.locked")
    await announce(channel, "e1", correlation_id="m1", headers={"sender": "portal"})
    await announce(channel, "e2")
    events = publisher.events(QUEUE, "ticket.*")
    assert await anext(events) == Event("ticket.opened", "e1", "m1", "portal", {"ticket_id": "e1"})
    assert await anext(events) == Event("ticket.opened", "e2", None, None, {"ticket_id": "e2"})


async def test_a_known_event_has_its_class_and_an_unknown_one_does_not_stop_the_loop(publisher, channel):
    await announce(channel, "e1", kind="ticket.rated")
    await publisher.subscribe(QUEUE, "account.revoked")
    revoked = aio_pika.Message(b'{"account_id": "REG-1"}', message_id="e2", type="account.revoked")
    await (await channel.get_exchange(EVENTS)).publish(revoked, "account.revoked")
    events = publisher.events(QUEUE)
    assert await anext(events) == Event("ticket.rated", "e1", None, None, {"ticket_id": "e1"})
    assert await anext(events) == AccountRevokedEvent(account_id="REG-1", message_id="e2")


async def test_a_removed_pattern_collects_no_more_events(publisher, channel):
    await announce(channel, "e1")
    await publisher.subscribe(QUEUE, "account.*")
    await publisher.unsubscribe(QUEUE, "ticket.*", "never.bound")
    await announce(channel, "e2")
    await announce(channel, "e3", kind="account.locked")
    events = publisher.events(QUEUE)
    assert [await next_id(events), await next_id(events)] == ["e1", "e3"]
    with pytest.raises(UnknownKind):
        publisher.events(QUEUE, "tickets.*")
    with pytest.raises(UnknownKind):
        await publisher.subscribe(QUEUE, "tickets.*")


async def test_an_event_returns_after_break_or_an_exception_but_not_once_the_next_was_requested(publisher, channel):
    await announce(channel, "e1", "e2")
    async for event in publisher.events(QUEUE):
        if event.message_id == "e2":
            break

    async def fail():
        async for event in publisher.events(QUEUE):
            raise LookupError(event.message_id)

    for _ in range(22):  # RabbitMQ 4 drops a message after 20 deliveries by default.
        with pytest.raises(LookupError, match="e2"):
            await asyncio.wait_for(fail(), 30)


async def test_closing_the_publisher_ends_a_loop_that_waits(publisher, channel):
    await announce(channel, "e1")
    events = publisher.events(QUEUE)
    await anext(events)
    waiting = asyncio.ensure_future(anext(events, None))
    await asyncio.sleep(0)
    await publisher.close()
    assert await asyncio.wait_for(waiting, 30) is None


async def test_a_queue_that_the_subscriber_declared_in_its_own_way_is_used(publisher, channel):
    await channel.declare_queue("portal.classic", durable=True)
    await publisher.subscribe("portal.classic", "ticket.*")
    await announce(channel, "e1")
    assert await next_id(publisher.events("portal.classic", "ticket.*")) == "e1"


async def test_a_deleted_queue_is_declared_again(publisher, channel):
    await announce(channel, "e1")
    events = publisher.events(QUEUE, "ticket.*")
    await anext(events)
    await channel.queue_delete(QUEUE)
    waiting = asyncio.create_task(next_id(events))
    while not waiting.done():
        await announce(channel, "e2")
        await asyncio.wait([waiting], timeout=0.1)
    assert waiting.result() == "e2"


async def test_events_continue_after_an_outage_which_is_logged_once(publisher, channel, amqp_url, caplog, monkeypatch):
    monkeypatch.setattr(subscription, "_RECONNECT_SECONDS", 0.01)
    address = urlsplit(amqp_url)
    async with (
        TcpProxy(address.hostname, address.port) as proxy,
        Publisher(amqp_url.replace(f":{address.port}/", f":{proxy.port}/"), app_id="portal", attempts_max=1) as portal,
    ):
        await announce(channel, "e1", "e2")
        events = portal.events(QUEUE)
        assert await next_id(events) == "e1"
        proxy.is_away = True
        proxy.cut_all()
        waiting = asyncio.create_task(next_id(events))
        with pytest.raises(BrokerAway) as raised:
            await portal.publish(example_ticket("t1"), message_id="m1")
        while proxy.connections < 8:
            await asyncio.sleep(0.01)
        proxy.is_away = False
        assert [await waiting, await next_id(events)] == ["e1", "e2"]
    assert raised.value.message_id == "m1"
    assert sum("must wait for RabbitMQ" in record.getMessage() for record in caplog.records) == 1


async def test_a_wrong_login_or_queue_name_is_an_error_and_no_endless_wait(channel, amqp_url, rabbitmq):
    async with broker_user("listener", ["ticket.opened"], amqp_url, rabbitmq.management_url) as url:
        await Publisher(url, app_id="portal").subscribe("listener.events", "ticket.*")
        with pytest.raises(NotAuthorised):
            await next_id(Publisher(url, app_id="portal").events("events", "ticket.*"))
        with pytest.raises(Misconfigured):
            await next_id(Publisher(url.replace("made-up", "wrong"), app_id="portal").events("listener.events"))


async def test_a_synchronous_loop_acknowledges_in_the_same_way(publisher, channel, amqp_url):
    def read_until(portal, last_id):
        ids = []
        for event in portal.events(QUEUE, "ticket.*"):
            ids.append(event.message_id)
            if event.message_id == last_id:
                return ids
        return None

    def read_twice():
        with SyncPublisher(amqp_url, app_id="portal") as portal:
            return read_until(portal, "e2"), read_until(portal, "e2")

    await announce(channel, "e1", "e2")
    assert await asyncio.to_thread(read_twice) == (["e1", "e2"], ["e2"])
