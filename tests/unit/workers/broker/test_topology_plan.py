"""The topology as data: whatever the broker applies by default, nothing of ours may be lost by it."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from pydantic import TypeAdapter

from messages.errors import Misconfigured
from messages.message import families, kinds
from workers.broker.comparison import compare
from workers.broker.declare import changes, declare
from workers.broker.definitions import build_permissions, files
from workers.broker.management import Management, parse_vhost
from workers.broker.snapshot import (
    Alarm,
    BindingState,
    BrokerState,
    ExchangeState,
    FeatureFlag,
    PolicyState,
    QueueState,
    is_current,
)
from workers.broker.topology import (
    DEAD,
    FILES,
    INBOUND,
    JOURNAL,
    LOGINS,
    UNROUTED,
    Binding,
    Plan,
    Version,
    plan_topology,
)

PORTABLE = {
    "dead-letter-exchange",
    "dead-letter-strategy",
    "overflow",
    "max-length-bytes",
    "delivery-limit",
    "alternate-exchange",
}
"""Policy keys that RabbitMQ 3.10 and 4 both accept."""

DEPLOYED = Path(__file__).parents[4] / "deploy" / "rabbitmq"


def keys_of(topology: Plan, queue: str) -> set[str]:
    return {binding.routing_key for binding in topology.bindings if binding.queue == queue}


@pytest.mark.parametrize("family", sorted(set(families()) - {"account", "dispensation"}))
def test_a_family_owns_its_queue_and_every_kind_of_its_name(family: str) -> None:
    """A family's queue takes ``family.#`` and nothing else."""
    assert keys_of(plan_topology(), f"pmp.{family}") == {f"{family}.#"}


def test_a_dispensation_goes_to_one_queue_only() -> None:
    """Files wait apart from records, and no binding takes both."""
    assert keys_of(plan_topology(), "pmp.dispensation") == {
        "dispensation.list_requested",
        "dispensation.record_submitted",
        "dispensation.records_submitted",
        "dispensation.uploads_delayed",
        "dispensation.zero_reported",
    }
    assert keys_of(plan_topology(), FILES) == {"dispensation.file_submitted", "dispensation.file_uploaded"}


def test_logins_wait_apart_and_every_other_kind_of_account_has_its_queue() -> None:
    """Thousands of wrong logins hold up no suspension; no kind is forgotten, and none comes twice."""
    logins = {"account.login_attempted", "account.login_succeeded", "account.login_failed"}
    assert keys_of(plan_topology(), LOGINS) == logins
    assert keys_of(plan_topology(), "pmp.account") == {kind for kind in kinds() if kind.startswith("account.")} - logins


def test_files_have_no_queue_where_dispensations_are_not_spoken() -> None:
    """The queues follow from the families."""
    assert [queue.name for queue in plan_topology(["mail"]).queues] == [DEAD, UNROUTED, "pmp.mail"]


def test_what_catches_is_declared_first_and_is_bound() -> None:
    """Dead letters and unrouted messages have a queue before there is any message to catch."""
    topology = plan_topology()
    assert [queue.name for queue in topology.queues if queue.terminal] == [DEAD, UNROUTED]
    assert [queue.name for queue in topology.queues][:2] == [DEAD, UNROUTED]
    assert {Binding(DEAD, DEAD, ""), Binding(UNROUTED, UNROUTED, "")} <= set(topology.bindings)


def test_the_queue_type_is_the_only_argument() -> None:
    """An argument can never be changed on a living queue, so there is none but the type."""
    assert all(queue.arguments == {"x-queue-type": "quorum"} for queue in plan_topology().queues)


def test_every_queue_has_one_complete_policy_that_no_other_ties_with() -> None:
    """Each pattern fits one name alone, and no two priorities are equal."""
    topology = plan_topology()
    priorities = [policy.priority for policy in topology.policies]
    names = [queue.name for queue in topology.queues] + [f"{queue.name}.old" for queue in topology.queues]
    assert len(priorities) == len(set(priorities))
    for queue in topology.queues:
        policy = topology.policy_for(queue.name, "queues")
        assert policy is not None
        assert [name for name in names if re.search(policy.pattern, name)] == [queue.name]


def test_working_queues_dead_letter_at_least_once() -> None:
    """Working queues meet all conditions of at-least-once dead-lettering; terminal ones let nothing go."""
    topology = plan_topology()
    for queue in topology.queues:
        policy = topology.policy_for(queue.name, "queues")
        assert policy is not None
        definition = policy.definition((3, 10))
        assert definition["overflow"] == "reject-publish"
        if queue.terminal:
            assert "dead-letter-exchange" not in definition
            assert definition["delivery-limit"] == 1_000_000
        else:
            assert definition["dead-letter-exchange"] == DEAD
            assert definition["dead-letter-strategy"] == "at-least-once"
            assert definition["delivery-limit"] == 10


def test_inbound_has_an_alternate_exchange() -> None:
    """A message of a kind that nobody knows is kept."""
    policy = plan_topology().policy_for(INBOUND, "exchanges")
    assert policy is not None
    assert policy.definition((3, 10)) == {"alternate-exchange": UNROUTED}


def test_the_oldest_broker_is_offered_only_what_every_version_accepts() -> None:
    """One unknown key refuses a whole policy, so newer keys stand in the overlay."""
    assert {key for policy in plan_topology().policies for key in policy.definition((3, 10))} == PORTABLE
    for version, expected in (
        ((4, 2), {"consumer-timeout"}),
        ((4, 3), {"consumer-timeout", "consumer-disconnected-timeout"}),
    ):
        for queue in plan_topology().queues:
            assert plan_topology().policy_for(queue.name, "queues").definition(version).keys() - PORTABLE == expected


@pytest.mark.parametrize("name", sorted(files(plan_topology())))
def test_the_deployed_definitions_are_those_of_the_plan(name: str) -> None:
    """A deployed file is never edited by hand: ``python -m workers.broker.definitions deploy/rabbitmq``."""
    assert (DEPLOYED / name).read_text(encoding="utf-8") == files(plan_topology())[name]


def test_nothing_else_is_deployed_as_definitions() -> None:
    """A file of a version that the plan no longer names would still be imported."""
    assert {path.name for path in DEPLOYED.glob("*.json")} == set(files(plan_topology()))


def test_a_publisher_may_say_its_kinds_and_nothing_else() -> None:
    """A publisher's topic permission fits its own kinds only (rule 61)."""
    written = build_permissions({"gateway": ["dispensation.file_submitted"]}, vhost="pmp")
    (topic,) = TypeAdapter(list[dict[str, str]]).validate_python(written["topic_permissions"])
    assert re.search(topic["write"], "dispensation.file_submitted")
    assert not re.search(topic["write"], "dispensation.file_submitted.more")
    assert not re.search(topic["write"], "account.suspended")
    (user,) = TypeAdapter(list[dict[str, str]]).validate_python(written["permissions"])
    assert not any(re.search(user["read"], queue.name) for queue in plan_topology().queues)


def test_a_publisher_reads_only_what_is_its_own() -> None:
    publishers = {"portal": ["ticket.opened"], "portal.east": ["ticket.opened"], "pmp": ["ticket.opened"]}
    written = build_permissions(publishers | {"gateway": ["dispensation.file_submitted"]}, vhost="pmp")
    names = [
        "portal.a",
        "portal.east",
        "portal.east.a",
        "portal.eastern",
        "portals",
        "gateway.a",
        "pmp.events",
        JOURNAL,
    ]
    assert {
        one["user"]: [name for name in names if re.search(one["read"], name)] for one in written["permissions"]
    } == {
        "portal": ["portal.a", "portal.eastern", "pmp.events"],
        "portal.east": ["portal.east", "portal.east.a", "pmp.events"],
        "pmp": ["pmp.events"],
        "gateway": ["gateway.a"],
    }


async def test_without_a_management_url_declaring_says_what_to_do() -> None:
    """Policies cannot be declared by AMQP: nothing is done by halves, the way out is named."""
    with pytest.raises(Misconfigured, match="PMP_MANAGEMENT_URL"):
        await declare("amqp://broker.example.org/", None, plan_topology())
    with pytest.raises(Misconfigured, match=r"definitions-base\.json"):
        await changes(None, plan_topology())


@pytest.mark.parametrize(
    ("url", "vhost"),
    [
        ("amqp://broker.example.org", "/"),
        ("amqp://broker.example.org/", "/"),
        ("amqp://u:p@broker.example.org:5672/pmp", "pmp"),
        ("amqp://broker.example.org/%2Fpmp?heartbeat=10", "/pmp"),
    ],
)
def test_the_virtual_host_is_the_path_of_the_url(url: str, vhost: str) -> None:
    """An AMQP URL names its virtual host as aio-pika reads it."""
    assert parse_vhost(url) == vhost


def test_a_management_url_hides_its_password() -> None:
    """No representation of the client shows the URL, which holds a password."""
    assert "secret" not in repr(Management("http://u:secret@broker.example.org", "pmp"))


def sound(topology: Plan, version: Version) -> BrokerState:
    """A broker of this version on which the plan stands."""
    return BrokerState(
        version=version,
        queues={queue.name: _seen(topology, queue.name, version) for queue in topology.queues},
        exchanges={
            exchange.name: ExchangeState(
                name=exchange.name,
                type=exchange.kind,
                policy=exchange.name if topology.policy_for(exchange.name, "exchanges") else None,
            )
            for exchange in topology.exchanges
        },
        bindings=tuple(
            BindingState(source=b.exchange, destination=b.queue, destination_type="queue", routing_key=b.routing_key)
            for b in topology.bindings
        ),
        policies=tuple(
            PolicyState.model_validate(
                {
                    "name": policy.name,
                    "pattern": policy.pattern,
                    "apply-to": policy.applies_to,
                    "priority": policy.priority,
                    "definition": policy.definition(version),
                }
            )
            for policy in topology.policies
        ),
        operator_policies=(),
        feature_flags=(FeatureFlag(name="stream_queue", state="enabled"),),
        alarms=(),
    )


def _seen(topology: Plan, name: str, version: Version, **changed: int | None) -> QueueState:
    """The queue as planned, with these keys (``_`` for ``-``) applied otherwise, or not at all when None."""
    policy = topology.policy_for(name, "queues")
    assert policy is not None
    applied = policy.definition(version) | {key.replace("_", "-"): value for key, value in changed.items()}
    return QueueState(
        name=name,
        type="quorum",
        arguments={"x-queue-type": "quorum"},
        policy=name,
        effective_policy_definition={key: value for key, value in applied.items() if value is not None},
    )


SOUND = sound(plan_topology(), (3, 10))


def with_queue(version: Version, name: str, **changed: int | None) -> BrokerState:
    broker = sound(plan_topology(), version)
    return replace(broker, queues={**broker.queues, name: _seen(plan_topology(), name, version, **changed)})


@pytest.mark.parametrize("version", [(3, 10), (3, 12), (4, 0), (4, 3)])
def test_the_doctor_has_nothing_to_say_about_the_plan_itself(version: Version) -> None:
    """Plan and rules agree, on each version with the keys that it has."""
    assert list(compare(plan_topology(), sound(plan_topology(), version), 300.0)) == []


@pytest.mark.parametrize(
    ("broker", "rule", "severity"),
    [
        (with_queue((3, 12), "pmp.mail", consumer_timeout=60_000), "consumer_timeout.short", "fault"),
        (with_queue((3, 12), "pmp.mail", consumer_timeout=None), "consumer_timeout.unseen", "warning"),
        (with_queue((3, 10), DEAD, delivery_limit=None), "delivery_limit.absent", "fault"),
        (with_queue((4, 0), DEAD, delivery_limit=None), "delivery_limit.absent", "loses_messages"),
        (with_queue((4, 0), "pmp.mail", delivery_limit=-1), "delivery_limit.absent", "fault"),
        (
            replace(SOUND, alarms=(Alarm(node="one", resource="memory"),)),
            "alarm.raised",
            "fault",
        ),
        (replace(SOUND, version=(3, 9)), "broker.version", "loses_messages"),
        (
            replace(SOUND, queues={**SOUND.queues, JOURNAL: QueueState(name=JOURNAL, type="stream")}),
            "journal.binding",
            "fault",
        ),
        (
            replace(SOUND, feature_flags=(FeatureFlag(name="stream_queue", state="disabled"),)),
            "broker.feature_flag",
            "loses_messages",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_what_needs_another_broker_is_judged_from_its_picture(broker: BrokerState, rule: str, severity: str) -> None:
    """Other versions, other flags and raised alarms: one thing is off, and it alone is named."""
    assert [(finding.id, finding.severity) for finding in compare(plan_topology(), broker, 300.0)] == [(rule, severity)]


def test_what_may_not_be_seen_is_never_taken_for_good() -> None:
    """A management user without the right tags gets a warning for each thing that stayed in the dark."""
    dim = replace(SOUND, policies=None, operator_policies=None, feature_flags=None, alarms=None)
    assert {(finding.id, finding.severity) for finding in compare(plan_topology(), dim, 300.0)} == {
        ("policy.unseen", "warning"),
        ("broker.feature_flag_unseen", "warning"),
        ("alarm.unseen", "warning"),
    }


def test_a_picture_behind_the_broker_is_looked_at_again() -> None:
    """The lists are immediate, the statistics lag: while they differ, or letters move, it looks again."""
    assert is_current(plan_topology(), SOUND)
    queues = SOUND.queues
    fresh = queues["pmp.mail"].model_copy(update={"policy": None, "effective_policy_definition": {}})
    stale = with_queue((3, 10), "pmp.mail", delivery_limit=3)
    moving = queues["pmp.mail"].model_copy(update={"messages": 2, "messages_ready": 1})
    rival = PolicyState.model_validate({"name": "rival", "pattern": "^pmp", "priority": 2000})
    assert not is_current(plan_topology(), replace(SOUND, queues={**queues, "pmp.mail": fresh}))
    assert not is_current(plan_topology(), stale)
    assert not is_current(plan_topology(), replace(SOUND, queues={**queues, "pmp.mail": moving}))
    assert not is_current(plan_topology(), replace(SOUND, policies=(*(SOUND.policies or ()), rival)))
    assert not is_current(plan_topology(), replace(SOUND, operator_policies=(rival,)))
