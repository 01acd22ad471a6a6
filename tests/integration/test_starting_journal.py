"""A broker that is starting returns the journal's messages, as one without a journal does. Only the second has lost it."""

from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pytest
from aio_pika import Channel
from aio_pika.exceptions import ChannelNotFoundEntity

from messages.errors import BrokerAway
from workers.broker.connection import connected
from workers.broker.declare import declare
from workers.broker.management import Management, parse_vhost
from workers.broker.topology import DEAD, JOURNAL, plan_topology
from workers.factory import now
from workers.recovery._journal_reader import JournalReader
from workers.recovery.journal_checkpoints import JournalCheckpoints, NoJournal
from workers.recovery.journal_publisher import JournalPublisher

# RabbitMQ 3.10 gives this answer for up to a second after it has begun to accept connections.
STARTING = ChannelNotFoundEntity(
    "NOT_FOUND - home node 'pmp@localhost' of durable queue 'pmp.journal' in vhost '/' is down or inaccessible"
)


@pytest.fixture(params=["deleted", "starting", "ready again"])
def is_declared(request, monkeypatch):
    """The virtual host has no journal, so RabbitMQ really returns each message. Only the reason is replaced."""
    if request.param == "deleted":
        return False
    monkeypatch.setattr(
        Channel, "declare_queue", AsyncMock(side_effect=STARTING if request.param == "starting" else None)
    )
    return True


async def test_a_returned_change_record_ends_only_a_deleted_journal(amqp_url, is_declared):
    publisher = JournalPublisher(amqp_url)
    try:
        assert await publisher.send(b"") is is_declared
        with pytest.raises(BrokerAway, match="not ready") if is_declared else nullcontext():
            assert not await publisher.send(b"record")
    finally:
        await publisher.close()


async def test_a_returned_checkpoint_ends_only_a_deleted_journal(amqp_url, is_declared):
    async with connected(amqp_url, 10) as connection:
        with pytest.raises(BrokerAway if is_declared else NoJournal):
            await JournalCheckpoints(connection).publish()


async def test_a_recovery_goes_without_only_a_deleted_journal(amqp_url, is_declared):
    with pytest.raises(BrokerAway, match="not ready") if is_declared else nullcontext():
        assert await JournalReader(Mock(clock=now), amqp_url, "test").read_entries(None, on_message=AsyncMock()) is None


@pytest.mark.parametrize("queue", [JOURNAL, DEAD])
async def test_a_declaration_waits_a_while_for_a_starting_queue(rabbitmq, amqp_url, monkeypatch, queue):
    management = Management(rabbitmq.management_url, parse_vhost(amqp_url))
    declare_queue, refusals = Channel.declare_queue, [STARTING] * 3

    async def declare_when_started(channel, name, **options):
        if name == queue and refusals:
            raise refusals.pop()
        return await declare_queue(channel, name, **options)

    monkeypatch.setattr(Channel, "declare_queue", declare_when_started)
    with monkeypatch.context() as impatient:
        impatient.setattr("workers.broker.declare.QUEUE_WAIT_SECONDS", 0)
        with pytest.raises(BrokerAway, match="queue is unavailable"):
            await declare(amqp_url, management, plan_topology(), journal=True)
    assert await declare(amqp_url, management, plan_topology(), journal=True)
    assert not refusals
    assert await declare(amqp_url, management, plan_topology(), journal=True) == ()
