"""RabbitMQ's refusal of a large body or a forbidden type is final only for that message. The texts are from a real broker."""

from unittest.mock import AsyncMock

import pytest
from aiormq.exceptions import ChannelAccessRefused, ChannelPreconditionFailed
from starlette.requests import Request

from frontends.http_api.app import on_error
from messages.errors import Malformed, NotAuthorised
from workers.broker.channel import PublishingChannel
from workers.client import Publisher

TEXT = "PRECONDITION_FAILED - message size 2049 is larger than configured max size 2048"


async def publish(monkeypatch, size, error=None):
    channel = AsyncMock()
    channel.get_exchange.return_value.publish.side_effect = [error or ChannelPreconditionFailed(TEXT), None]
    monkeypatch.setattr(PublishingChannel, "open", AsyncMock(return_value=channel))
    portal = Publisher("amqp://localhost/", app_id="portal")
    await portal.publish_body("ticket.opened", b" " * size, content_type="application/json", message_id="m1")
    return channel.get_exchange.return_value.publish.await_count


async def test_the_large_body_gets_413_and_the_limit(monkeypatch):
    with pytest.raises(Malformed, match="2048 bytes") as refused:
        await publish(monkeypatch, 2049)
    assert (await on_error(Request({"type": "http", "query_string": b""}), refused.value)).status_code == 413


async def test_another_message_on_the_closed_channel_is_sent_again(monkeypatch):
    assert await publish(monkeypatch, 2048) == 2


@pytest.mark.parametrize("resource", ["topic 'ticket.opened' in exchange 'pmp.inbound'", "exchange 'pmp.inbound'"])
async def test_a_refusal_of_the_messages_type_or_of_the_exchange_is_final(monkeypatch, resource):
    error = ChannelAccessRefused(f"ACCESS_REFUSED - access to {resource} in vhost '/' refused for user 'portal'")
    with pytest.raises(NotAuthorised):
        await publish(monkeypatch, 2, error)
