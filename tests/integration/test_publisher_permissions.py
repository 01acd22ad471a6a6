"""The table of publishers is kept twice: by the broker's own permissions, and by the workers (rule 61)."""

import asyncio
import json
import os
from collections.abc import AsyncIterator
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

import aio_pika
import pytest
from aio_pika.exceptions import ChannelClosed

from frontends.local.rabbitmq import Broker
from handlers.program.publishers import Publishers
from messages.envelope import JSON
from messages.errors import NotAuthorised
from messages.message import GROUPS
from messages.message import kinds as all_kinds
from tests.helpers.servers import RIGHTS_OF_A_WORKER
from tests.helpers.site import SubprocessSite, example_ticket, site_on
from workers.broker import users
from workers.broker.definitions import build_permissions
from workers.broker.management import Management, parse_vhost
from workers.broker.permissions import is_kind_refused
from workers.client import Publisher

USER = f"portal-of-tickets-{os.getpid()}"  # other processes use the same broker
TABLE = {USER: ("ticket.*",)}


@pytest.fixture
async def site(rabbitmq: Broker, amqp_url: str, tmp_path: Path) -> AsyncIterator[SubprocessSite]:
    """A declared site whose processes are gone afterwards."""
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    yield site
    await site.stop_all()


@pytest.fixture
async def management(rabbitmq: Broker, amqp_url: str) -> AsyncIterator[Management]:
    """The management API; the broker has the user for as long as the test runs."""
    assert rabbitmq.management_url
    management = Management(rabbitmq.management_url, parse_vhost(amqp_url))
    await management.ask("PUT", f"users/{USER}", body={"password": "made-up", "tags": ""})
    yield management
    await management.ask("DELETE", f"users/{USER}")


def _as_user(amqp_url: str) -> str:
    parts = urlsplit(amqp_url)
    return urlunsplit(parts._replace(netloc=f"{USER}:made-up@{parts.hostname}:{parts.port}"))


async def test_rule_61_the_broker_stops_what_the_table_forbids(site: SubprocessSite, management: Management) -> None:
    """With the written permissions a user sends its kinds, hears its answers, and nothing else comes through."""
    site.more["PMP_PUBLISHERS"] = json.dumps({USER: ["ticket.*"]})
    site.more["PMP_SPEAKS_FOR"] = json.dumps({USER: ["applicants"]})
    kinds = Publishers(TABLE, {USER: GROUPS}).kinds_of(USER)
    await management.ask("POST", "definitions", body=build_permissions({USER: kinds}, vhost=management.vhost))
    await site.start("worker", "relay")
    async with Publisher(_as_user(site.amqp_url), app_id="portal", attempts_max=1) as portal:
        assert (await portal.ask(example_ticket("t1"), timeout_seconds=20)).status == "accepted"
        with pytest.raises(NotAuthorised):
            await portal.ask_body("mail.bounced", b"{}", content_type=JSON, message_id="m2", timeout_seconds=20)
        assert (await portal.ask(example_ticket("t2"), timeout_seconds=20)).status == "accepted"
    assert site.counted.states() == {"done": 2}


async def test_rule_61_a_forbidden_message_does_not_fail_others_on_its_channel(
    site: SubprocessSite, management: Management
) -> None:
    await management.ask(
        "POST", "definitions", body=build_permissions({USER: ["ticket.opened"]}, vhost=management.vhost)
    )
    async with Publisher(_as_user(site.amqp_url), app_id="portal") as portal:
        forbidden = portal.publish_body("mail.bounced", b"{}", content_type=JSON, message_id="m1")
        permitted = [portal.publish(example_ticket(name), message_id=name) for name in "abcd"]
        refusal, *confirmed = await asyncio.gather(forbidden, *permitted, return_exceptions=True)
    assert (type(refusal), confirmed) == (NotAuthorised, list("abcd"))


async def test_a_shortened_pattern_means_the_same_to_rabbitmq(site: SubprocessSite, management: Management) -> None:
    forbidden = ["account.login_succeeded", "import.accounts"]
    allowed = [kind for kind in all_kinds() if kind not in forbidden]
    assert await users.permit(management, USER, allowed) == []
    tried = [*forbidden, "account.login_attempted", "import.fills", "ticket.opened"]
    assert [kind for kind in tried if await is_kind_refused(_as_user(site.amqp_url), kind)] == forbidden


async def test_rule_61_the_workers_stop_what_the_broker_lets_through(
    site: SubprocessSite, management: Management
) -> None:
    """The user has too many permissions in RabbitMQ. The workers refuse the message."""
    rights = {"configure": "", "write": ".*", "read": ""}
    await management.ask("PUT", f"permissions/{management.vhost}/{USER}", body=rights)
    site.more["PMP_PUBLISHERS"] = json.dumps({USER: ["registration.*"]})
    site.more["PMP_SPEAKS_FOR"] = json.dumps({USER: ["applicants"]})
    await site.start("worker", "relay")
    async with Publisher(_as_user(site.amqp_url), app_id="portal") as portal:
        answer = await portal.ask(example_ticket("t1"), timeout_seconds=20)
    assert (answer.status, answer.code) == ("refused", "not_authorised")
    assert site.counted.tickets() == []
    assert site.counted.dead() == ["not_authorised"]


async def test_the_least_rights_of_a_worker_are_enough(site: SubprocessSite, management: Management) -> None:
    """With no more than these permissions it takes messages, and its answers leave."""
    await management.ask("PUT", f"permissions/{management.vhost}/{USER}", body=RIGHTS_OF_A_WORKER)
    await site.start("worker", "relay", amqp_url=_as_user(site.amqp_url))
    async with Publisher(site.amqp_url, app_id="portal") as portal:
        assert (await portal.ask(example_ticket("t1"), timeout_seconds=20)).status == "accepted"


async def test_a_portal_has_queues_of_its_own_and_reads_no_other(site: SubprocessSite, management: Management) -> None:
    await management.ask(
        "POST", "definitions", body=build_permissions({USER: ["ticket.opened"]}, vhost=management.vhost)
    )
    async with (
        await aio_pika.connect(site.amqp_url) as workers,
        await aio_pika.connect(_as_user(site.amqp_url)) as portal,
    ):
        ours, theirs = await workers.channel(), await portal.channel()
        for name in ("gateway.answers", f"{USER}2.answers", "pmp.journal"):
            await ours.declare_queue(name, durable=True)
        queue = await theirs.declare_queue(f"{USER}.answers", durable=True)
        await queue.bind("pmp.events", "account.#")
        await ours.default_exchange.publish(aio_pika.Message(b"answer"), queue.name)
        await (await ours.get_exchange("pmp.events")).publish(aio_pika.Message(b"event"), "account.approved")
        async with asyncio.timeout(20), queue.iterator(no_ack=True) as messages:
            assert [(await anext(messages)).body for _ in range(2)] == [b"answer", b"event"]

        for name in ("gateway.answers", f"{USER}2.answers", "pmp.journal", "pmp.ticket", "pmp.dead"):
            with pytest.raises(ChannelClosed, match="ACCESS_REFUSED"):
                await (await (await portal.channel()).get_queue(name, ensure=False)).get()
        for exchange in ("pmp.inbound", "pmp.dead", "pmp.unrouted"):
            with pytest.raises(ChannelClosed, match="ACCESS_REFUSED"):
                await (await (await portal.channel()).get_queue(queue.name)).bind(exchange, "#")
