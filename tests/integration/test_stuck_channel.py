"""A publisher leaves a channel that stays open and confirms nothing, as after a partition of RabbitMQ's cluster."""

import asyncio
from contextlib import AsyncExitStack, suppress

import aiormq
import pytest
from aio_pika.exceptions import DeliveryError
from pamqp.commands import Basic

from tests.fault.wire import proxy_to, through
from tests.helpers.site import until
from workers import client
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.declare import declare
from workers.broker.management import Management, parse_vhost
from workers.broker.topology import plan_topology


async def test_a_message_gets_through_on_a_new_connection(rabbitmq, amqp_url, monkeypatch):
    monkeypatch.setattr(client, "_CONFIRM_SECONDS", 2.0)
    monkeypatch.setattr("workers.broker.connection._CLOSE_SECONDS", 0.1)
    management = Management(rabbitmq.management_url, parse_vhost(amqp_url))
    await declare(amqp_url, management, plan_topology())
    async with proxy_to(amqp_url) as proxy, client.Publisher(through(proxy, amqp_url), app_id="portal") as publisher:
        proxy.deaden_all()
        await publisher.publish_body("ticket.opened", b"{}", content_type="application/json", message_id="m1")
        assert proxy.connections > 1


async def test_a_publish_is_repeated_if_its_channel_is_closed_without_a_reason(rabbitmq, amqp_url, monkeypatch):
    monkeypatch.setattr("workers.broker.connection._CLOSE_SECONDS", 0.1)
    await declare(amqp_url, Management(rabbitmq.management_url, parse_vhost(amqp_url)), plan_topology())
    async with proxy_to(amqp_url) as proxy, client.Publisher(through(proxy, amqp_url), app_id="portal") as publisher:
        stuck = await (await publisher._channel.open()).get_underlay_channel()
        proxy.deaden_all()
        publishing = asyncio.create_task(
            publisher.publish_body("ticket.opened", b"{}", content_type="application/json", message_id="m1")
        )
        await until(lambda: bool(stuck.confirmations), "the message awaits its confirm")
        await stuck._cancel_tasks(None)  # This is the part of closing that needs no answer from RabbitMQ.
        await publishing
        assert proxy.connections > 1


@pytest.mark.parametrize("error", [KeyError(), Exception("A bug.")])
def test_other_errors_are_not_taken_for_an_outage(error):
    with pytest.raises(type(error)) as raised, cancellation_as_broker_away():
        raise error
    assert raised.value is error


@pytest.mark.parametrize(
    ("seconds", "error", "is_blocked", "is_kept"),
    [
        pytest.param(0, TimeoutError(), False, False, id="overdue"),
        pytest.param(0, asyncio.CancelledError(), False, False, id="overdue after the caller gave up"),
        pytest.param(600, asyncio.CancelledError(), False, True, id="not yet due"),
        pytest.param(0, None, False, True, id="confirmed"),
        pytest.param(0, DeliveryError(None, Basic.Nack()), False, True, id="rejected by a full queue"),
        pytest.param(0, TimeoutError(), True, True, id="blocked by an alarm"),
    ],
)
async def test_only_a_stuck_channel_is_replaced(amqp_url, monkeypatch, seconds, error, is_blocked, is_kept):
    async with AsyncExitStack() as stack:
        publishing = PublishingChannel(amqp_url, name="test")
        stack.push_async_callback(publishing.close)
        first = await publishing.open()
        with suppress(TimeoutError, asyncio.CancelledError, DeliveryError), publishing.expect_confirm(seconds):
            if error:
                raise error
        if is_blocked:
            monkeypatch.setattr(aiormq.Connection, "ready", lambda _: asyncio.Event().wait())
        assert (await publishing.open() is first) == is_kept
