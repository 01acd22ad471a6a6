"""Our messages have the priority that RabbitMQ 4.3 gives to those without one, so that neither overtakes the other."""

import asyncio
from datetime import UTC, datetime

import aio_pika

from messages.envelope import Envelope
from store.messaging import inbox, outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.databases import sqlite_store
from tests.helpers.site import example_ticket
from workers.broker.probe import send_canary
from workers.broker.topology import EVENTS, INBOUND
from workers.client import Publisher
from workers.relay.private_replies import PrivateAnswers
from workers.relay.publish import OutboxPublisher

NOW = datetime(2026, 11, 24, 15, tzinfo=UTC)
QUEUE = "portal.everything"


async def send_through_relay(amqp_url, path):
    envelope = Envelope("m1", "ticket.opened", "portal", b"{}", reply_to=QUEUE)

    async def stage(tx):
        (seq,) = (await inbox.claim_all(tx, [envelope], NOW)).values()
        reply = OutgoingMessage("answer", "pmp.answer", QUEUE, {}, seq=seq, correlation_id="m1")
        await outbox.stage_all(tx, [reply, OutgoingMessage("event", "ticket.closed", "ticket.closed", {})], NOW)

    async with sqlite_store(path) as store:
        await store.write(stage)
        relay = OutboxPublisher(store, amqp_url, lambda: NOW, leased_by="one", lease_seconds=60)
        private_replies = PrivateAnswers(amqp_url)
        try:
            await relay.run_once()
            await private_replies.send(envelope, "{}")
        finally:
            await relay.close()
            await private_replies.close()


async def test_messages_replies_events_and_test_messages_have_priority_4(amqp_url, tmp_path):
    async with await aio_pika.connect(amqp_url) as connection, connection.channel() as channel:
        queue = await channel.declare_queue(QUEUE, exclusive=True)
        for name in (INBOUND, EVENTS):
            await queue.bind(await channel.declare_exchange(name, "topic", durable=True), "#")

        async with Publisher(amqp_url, app_id="portal") as portal:
            await portal.publish(example_ticket("t1"))
        await send_through_relay(amqp_url, tmp_path / "pmp.db")
        await send_canary(connection, INBOUND, size=0, seconds=20)

        async with asyncio.timeout(20), queue.iterator(no_ack=True) as messages:
            received = [await anext(messages) for _ in range(5)]
    types = ["doctor.canary", "pmp.answer", "pmp.answer", "ticket.closed", "ticket.opened"]
    assert sorted((message.type, message.priority) for message in received) == [(name, 4) for name in types]
