"""Queues and the journal need replicas on the nodes of a cluster."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from handlers.operations import status_snapshot
from handlers.program.policy import Policy
from tests.helpers.databases import sqlite_store
from workers.broker.comparison import compare, missing_replicas
from workers.broker.management import Management
from workers.broker.replicas import check_nodes, check_replicas
from workers.broker.snapshot import BrokerState, QueueState
from workers.broker.topology import FILES, JOURNAL, plan_topology
from workers.infrastructure.service_loop import FailureTracker

NOW = datetime(2026, 3, 2, tzinfo=UTC)


@pytest.mark.parametrize(
    ("nodes", "members", "expected"),
    [
        ("a", "a", []),
        ("abc", "abc", []),
        ("abc", "", []),
        ("ab", "a", ["queue.replicas", "journal.replicas"]),
        ("abc", "abx", ["queue.replicas", "journal.replicas"]),
        ("abcde", "abc", ["journal.replicas"]),
    ],
)
def test_replicas_are_compared_with_the_nodes(nodes, members, expected):
    queues = {name: QueueState(name=name, members=tuple(members)) for name in (FILES, JOURNAL, "foreign")}
    assert [found.id for found in missing_replicas(plan_topology(), queues, nodes)] == expected


async def test_the_alert_ends_with_the_new_replica(tmp_path, monkeypatch):
    members = ["rabbit@mq1"]

    async def ask(self, method, path, **_):
        nodes = [{"name": "rabbit@mq1"}, {"name": "rabbit@mq2"}]
        return json.dumps(nodes if path == "nodes" else [{"name": JOURNAL, "members": members}]).encode()

    monkeypatch.setattr(Management, "ask", ask)
    async with sqlite_store(tmp_path / "pmp.db") as store:
        failures = FailureTracker(store, lambda: NOW, "app1")

        async def is_raised():
            await check_replicas(Management("", "pmp"), failures)
            seen = await store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), NOW + timedelta(seconds=1)))
            return any(need.name == "replicas_missing" and JOURNAL in need.text for need in seen.alerts)

        assert [await is_raised(), await is_raised()] == [False, True]
        members.append("rabbit@mq2")
        assert not await is_raised()


@pytest.mark.parametrize(
    ("stopped", "text"),
    [
        ({"rabbit@mq2"}, "A RabbitMQ node is down or unreachable: rabbit@mq2"),
        ({"rabbit@mq5", "rabbit@mq1"}, "RabbitMQ nodes are down or unreachable: rabbit@mq1, rabbit@mq5"),
    ],
)
async def test_a_node_that_is_down_is_named_until_it_is_back(tmp_path, monkeypatch, stopped, text):
    stopped_now = set()

    async def ask(self, method, path, **_):
        names = [f"rabbit@mq{number}" for number in range(1, 6)]
        return json.dumps([{"name": name, "running": name not in stopped_now} for name in names]).encode()

    monkeypatch.setattr(Management, "ask", ask)
    async with sqlite_store(tmp_path / "pmp.db") as store:
        failures = FailureTracker(store, lambda: NOW, "app1:1")

        async def check():
            await check_nodes(Management("", "pmp"), failures)
            snapshot = await store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), NOW))
            return [(need.urgency, need.text) for need in snapshot.alerts if need.name == "broker_node_down"]

        assert [await check(), await check()] == [[], []]
        stopped_now.update(stopped)
        assert [await check(), await check()] == [[], [("today", text)]]
        stopped_now.clear()
        assert await check() == []


def test_the_doctor_names_a_node_that_is_down():
    broker = BrokerState((4, 2), {}, {}, (), (), (), (), (), stopped_nodes=("rabbit@mq2",))
    (finding,) = [finding for finding in compare(plan_topology(), broker, 300) if finding.id == "node.down"]
    assert (finding.severity, finding.subject) == ("fault", "rabbit@mq2")
