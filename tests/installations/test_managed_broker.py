"""What the providers of a managed RabbitMQ configure is either accepted or explained."""

import asyncio
import json
from urllib.parse import urlsplit

import httpx2
import pytest

from messages.errors import BrokerAway, Misconfigured
from tests.helpers.servers import ask_management
from workers.broker.comparison import compare
from workers.broker.connection import connected
from workers.broker.declare import declare
from workers.broker.management import Management, parse_vhost
from workers.broker.topology import plan_topology


async def test_a_connection_limit_is_named_and_ends_with_a_free_connection(rabbitmq, amqp_url):
    limit = f"/api/vhost-limits/{parse_vhost(amqp_url)}/max-connections"
    ask_management(rabbitmq, "PUT", limit, b'{"value": 0}')
    with pytest.raises(BrokerAway, match="connection limit"):
        async with connected(amqp_url, 10):
            pass

    ask_management(rabbitmq, "DELETE", limit)
    async with connected(amqp_url, 10) as connection:
        assert not connection.is_closed


async def test_a_missing_virtual_host_is_not_taken_for_a_limit(amqp_url):
    with pytest.raises(Misconfigured, match="virtual host"):
        async with connected(urlsplit(amqp_url)._replace(path="/missing").geturl(), 10):
            pass


async def test_an_operator_policy_is_a_fault_only_if_it_limits_messages(rabbitmq, amqp_url):
    management, plan = Management(rabbitmq.management_url, parse_vhost(amqp_url)), plan_topology()
    await declare(amqp_url, management, plan)

    async def find_faults(definition):
        policy = {"pattern": "^pmp", "apply-to": "queues", "definition": definition}
        path = f"/api/operator-policies/{management.vhost}/provider"
        ask_management(rabbitmq, "PUT", path, json.dumps(policy).encode())
        async with asyncio.timeout(90):  # A queue's statistics show a new policy some seconds later.
            while (broker := await management.snapshot()).queues["pmp.mail"].operator_policy != "provider":
                await asyncio.sleep(0.5)
        findings = compare(plan, broker, handler_seconds=300)
        return [finding.sentence for finding in findings if finding.id == "operator_policy.tightens"]

    assert await find_faults({"max-in-memory-length": 0}) == []
    faults = await find_faults({"max-in-memory-length": 0, "max-length": 10})
    assert faults
    assert all("overrides max-length for" in fault for fault in faults)


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("https://pmp:made-up@mq.example.org", r"at mq\.example\.org:15671 \(ConnectTimeout\)\..* add :443\.$"),
        ("https://pmp:made-up@mq.example.org:443", r"at mq\.example\.org:443 \(ConnectTimeout\)\.$"),
    ],
)
async def test_a_silent_management_api_is_named_with_the_port_that_was_tried(url, expected, monkeypatch):
    async def time_out(_transport, _request):
        raise httpx2.ConnectTimeout("")

    monkeypatch.setattr(httpx2.AsyncHTTPTransport, "handle_async_request", time_out)
    with pytest.raises(BrokerAway, match=expected):
        await Management(url, "pmp").ask("GET", "overview")
