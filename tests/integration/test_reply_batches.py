"""The relay publishes many replies at once and in order, and marks only those as sent that RabbitMQ has confirmed."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage, AbstractQueue

from messages.envelope import Envelope
from messages.errors import BrokerAway
from store.contract import Store, Transaction
from store.messaging import inbox, outbox
from store.messaging.outbox import OutgoingMessage
from tests.fault.wire import proxy_to, through
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.site import until
from workers.relay import publish
from workers.relay.publish import OutboxPublisher

NOW = datetime(2026, 11, 24, 15, tzinfo=UTC)
QUEUE = "portal.replies"
SENT = ("sent", 1, "confirmed")


@dataclass
class Portal:
    """A sender with a reply queue, and the store that holds its replies."""

    store: Store
    channel: AbstractChannel
    queue: AbstractQueue

    async def stage(self, destinations: Sequence[str], *, first: int = 0) -> list[str]:
        """Store a reply to each destination, and return their correlation IDs."""
        ids = [f"request-{first + number:04}" for number in range(len(destinations))]

        async def write(tx: Transaction) -> None:
            (seq,) = (await inbox.claim_all(tx, [Envelope(ids[0], "ticket.opened", "portal", b"{}")], NOW)).values()
            replies = [
                OutgoingMessage("answer", "pmp.answer", destination, {"for": id_}, seq=seq, correlation_id=id_)
                for id_, destination in zip(ids, destinations, strict=True)
            ]
            await outbox.stage_all(tx, replies, NOW)

        await self.store.write(write)
        return ids

    @asynccontextmanager
    async def relay(self, amqp_url: str) -> AsyncIterator[OutboxPublisher]:
        publisher = OutboxPublisher(self.store, amqp_url, lambda: NOW, leased_by="one", lease_seconds=60)
        try:
            yield publisher
        finally:
            await publisher.close()

    async def results(self) -> list[tuple[object, ...]]:
        return [tuple(row) for row in await rows(self.store, "SELECT state, attempts, reply FROM outbox ORDER BY no")]

    async def receive(self, ids: Sequence[str]) -> list[AbstractIncomingMessage]:
        """Return all replies in the queue, once each of these has arrived."""
        replies: list[AbstractIncomingMessage] = []

        async def keep(reply: AbstractIncomingMessage) -> None:
            replies.append(reply)

        await self.queue.consume(keep, no_ack=True)
        await until(lambda: {reply.correlation_id for reply in replies} >= set(ids), "all replies have arrived")
        return replies


@pytest.fixture
async def portal(amqp_url: str, tmp_path: Path) -> AsyncIterator[Portal]:
    async with sqlite_store(tmp_path / "pmp.db") as store, await aio_pika.connect(amqp_url) as connection:
        channel = await connection.channel()
        yield Portal(store, channel, await channel.declare_queue(QUEUE, exclusive=True))


async def test_replies_arrive_in_order_across_batches(portal: Portal, amqp_url: str) -> None:
    ids = await portal.stage([QUEUE] * 600)
    async with portal.relay(amqp_url) as relay:
        while await relay.run_once():
            pass
    assert [reply.correlation_id for reply in await portal.receive(ids)] == ids
    assert await portal.results() == [SENT] * 600


async def test_a_reply_has_its_body_and_properties(portal: Portal, amqp_url: str) -> None:
    ids = await portal.stage([QUEUE])
    async with portal.relay(amqp_url) as relay:
        await relay.run_once()
    (reply,) = await portal.receive(ids)
    assert reply.body == b'{"for":"request-0000"}'
    assert (reply.message_id, reply.timestamp) == (f"pmp-1-{NOW.timestamp():.0f}", NOW)
    assert (reply.type, reply.content_type, reply.app_id) == ("pmp.answer", "application/json", "pmp")
    assert reply.delivery_mode == aio_pika.DeliveryMode.PERSISTENT


async def test_each_reply_in_a_batch_gets_its_own_result(portal: Portal, amqp_url: str) -> None:
    arguments = {"x-max-length": 0, "x-overflow": "reject-publish"}
    await portal.channel.declare_queue("portal.full", exclusive=True, arguments=arguments)
    results_by_destination = {
        QUEUE: SENT,
        "portal.missing": ("refused", 1, "the queue in reply_to does not exist"),
        "portal.full": ("due", 0, "the destination queue is full"),
        "pmp.ticket": ("refused", 1, "reply_to refers to one of the workers' queues"),
    }
    ids = await portal.stage([*results_by_destination] * 30)
    async with portal.relay(amqp_url) as relay:
        assert await relay.run_once() == 120
    assert await portal.results() == [*results_by_destination.values()] * 30
    assert [reply.correlation_id for reply in await portal.receive(ids[::4])] == ids[::4]


@pytest.mark.parametrize("is_silent", [False, True], ids=["cut", "silent"])
async def test_a_connection_lost_in_the_middle_of_a_batch_loses_no_reply(
    portal: Portal, amqp_url: str, monkeypatch: pytest.MonkeyPatch, is_silent: bool
) -> None:
    """A cut is noticed at once, and silence at the deadline for the confirms. Neither counts as an attempt."""
    ids = await portal.stage([QUEUE] * 300)
    async with proxy_to(amqp_url) as proxy, portal.relay(through(proxy, amqp_url, heartbeat=600)) as relay:
        proxy.when("client", ids[100].encode(), proxy.deaden_all if is_silent else proxy.cut_all)
        with monkeypatch.context() as patch:
            if is_silent:
                patch.setattr(publish, "_CONFIRM_SECONDS", 1.0)
                patch.setattr("workers.broker.connection._CLOSE_SECONDS", 0.1)
            with pytest.raises(BrokerAway):
                await relay.run_once()
        results = await portal.results()
        assert {result[:2] for result in results[:100]} <= {("sent", 1), ("due", 0)}
        assert {result[:2] for result in results[101:]} == {("due", 0)}
        assert (results[-1][2] == "TimeoutError") == is_silent
        with suppress(BrokerAway):  # On a slow machine, the short deadline can pass before the fault occurs.
            await relay.run_once()
        await relay.run_once()
    assert await portal.results() == [SENT] * 300
    replies = await portal.receive(ids)
    assert list(dict.fromkeys(reply.correlation_id for reply in replies)) == ids
    assert len({reply.message_id for reply in replies}) == 300
