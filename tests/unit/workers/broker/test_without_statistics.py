"""A broker with ``management_agent.disable_metrics_collector`` lists its queues without counts and applied policies."""

import json

import pytest

from workers.broker import queue_depths
from workers.broker.comparison import compare
from workers.broker.definitions import definitions
from workers.broker.management import Management, MayNotLook
from workers.broker.queue_depths import Depth
from workers.broker.snapshot import is_current
from workers.broker.topology import plan_topology

UNCOUNTED = ("queue.counts_unseen", "broker")


@pytest.fixture
def answers(monkeypatch):
    """The answers of the management API, by the first word of their path. The queues have the fields that RabbitMQ 3.10 gives."""
    planned = definitions(plan_topology(), (3, 10))
    given = {
        "overview": {"rabbitmq_version": "3.10.8", "disable_stats": True},
        "queues": [one | {"type": "quorum", "policy": one["name"]} for one in planned["queues"]],
        "exchanges": [one | {"policy": one["name"]} for one in planned["exchanges"]],
        "bindings": planned["bindings"],
        "policies": planned["policies"],
        "operator-policies": [],
        "feature-flags": [],
        "health": {"status": "ok"},
    }

    async def ask(self, method, path, **_):
        if "enable_queue_totals=true" in path and "totals" in given:
            return json.dumps(given["totals"]).encode()
        if (word := path.partition("/")[0]) not in given:
            raise MayNotLook(path)
        return json.dumps(given[word]).encode()

    monkeypatch.setattr(Management, "ask", ask)
    return given


async def findings():
    broker = await Management("", "pmp").snapshot()
    assert is_current(plan_topology(), broker)
    return list(compare(plan_topology(), broker, 300.0))


@pytest.mark.parametrize("lacking", [{}, {"policy": None, "effective_policy_definition": None, "messages": None}])
async def test_a_correct_broker_gets_one_warning(answers, lacking):
    answers["queues"] = [one | lacking for one in answers["queues"]]
    assert [(one.id, one.subject) for one in await findings()] == [UNCOUNTED]


async def test_harmful_policies_are_still_found(answers):
    answers["queues"] = [one | {"policy": None} for one in answers["queues"]]
    answers["policies"].append({"name": "rival", "pattern": "^pmp.mail$", "priority": 2000, "definition": {}})
    answers["operator-policies"].append({"name": "cap", "pattern": "^pmp.dead$", "definition": {"delivery-limit": 3}})
    losing = {(one.id, one.subject) for one in await findings() if one.severity == "loses_messages"}
    assert {("dead_letter.absent", "pmp.mail"), ("delivery_limit.low", "pmp.dead")} <= losing
    assert {subject for _, subject in losing} == {"pmp.mail", "pmp.dead"}


async def test_policies_that_cannot_be_seen_are_neither_missing_nor_good(answers):
    del answers["policies"], answers["operator-policies"]
    found = await findings()
    assert {one.severity for one in found} == {"warning"}
    assert {one.subject for one in found if one.id == "queue.policy_unseen"} == {
        one.name for one in plan_topology().queues
    }


async def test_the_count_of_amqp_stays(answers):
    counted = [Depth("pmp.mail", 20, 1)]
    assert await queue_depths.add_management_counts(Management("", "pmp"), counted) == tuple(counted)


async def test_the_totals_of_the_queues_replace_the_statistics(answers):
    counts = {"messages": 25, "messages_ready": 20, "messages_unacknowledged": 3}
    answers["totals"] = [one | counts for one in answers["queues"]]
    found = await queue_depths.add_management_counts(Management("", "pmp"), [Depth("pmp.mail", 20, 1)])
    assert found == (Depth("pmp.mail", 25, 1, hidden=2),)
    assert {one.id for one in compare(plan_topology(), await Management("", "pmp").snapshot(), 300.0)} == {
        "queue.hidden"
    }
