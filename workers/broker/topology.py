"""Plan the exchanges, queues, bindings and policies that keep every confirmed message.

::

    pmp.inbound (topic) ──<family>.#──▶ pmp.<family> ──10 crashes──▶ pmp.dead (fanout) ──▶ pmp.dead
         └── no binding fits ──▶ pmp.unrouted (fanout) ──▶ pmp.unrouted
    pmp.events (topic)  ──▶ queues of receivers

Every queue is a quorum queue. The type is its only argument, because nobody can change an argument later. A policy can change at
any time. Every queue has its own complete policy, because RabbitMQ applies only the matching policy with the highest priority.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from types import MappingProxyType
from typing import Any, Literal

from messages.message import families as all_families
from messages.message import kinds

type Version = tuple[int, int]
"""Major and minor version of RabbitMQ, ``(3, 10)``."""

OLDEST_VERSION: Version = (3, 10)
"""The first version that never loses dead letters."""

INBOUND = "pmp.inbound"
EVENTS = "pmp.events"
UNROUTED = "pmp.unrouted"
DEAD = "pmp.dead"
JOURNAL = "pmp.journal"
"""A stream with the messages of the last days, for `pmp recover`. A site may have it or not, so it is not in the plan."""
FILES = "pmp.files"
LOGINS = "pmp.logins"

DEDICATED_QUEUES: Mapping[str, tuple[str, ...]] = MappingProxyType(
    {
        FILES: ("dispensation.file_submitted", "dispensation.file_uploaded"),
        LOGINS: ("account.login_attempted", "account.login_succeeded", "account.login_failed"),
    }
)
"""Kinds with their own queue. A file takes seconds, and an attacker can send thousands of logins. The other kinds of the family
must not wait behind them."""

SHARED_QUEUES = frozenset({LOGINS, "pmp.session", "pmp.list", "pmp.history"})
"""All workers read these queues at once, because their messages are slow or many, and a user waits for each reply. Every other
queue has one reader at a time, which keeps its order."""

DELIVERY_LIMIT = 10
"""This many deliveries may end in a crash. Then RabbitMQ moves the message to pmp.dead. Normal retries do not count here."""

DELIVERY_LIMIT_TERMINAL = 1_000_000
"""Very high, because nothing catches what leaves pmp.dead. RabbitMQ 4 would delete a message after 20 deliveries. RabbitMQ 3.10
does not accept -1."""

GIB = 1024**3
QUEUE_BYTES_MAX = 2 * GIB
FILES_BYTES_MAX = 8 * GIB
TERMINAL_BYTES_MAX = 16 * GIB
"""A full queue refuses new messages, and their publishers keep them. So one queue cannot fill the disk."""

JOURNAL_ARGUMENTS: Mapping[str, str | int] = MappingProxyType(
    {
        "x-queue-type": "stream",
        "x-max-age": "7D",
        "x-max-length-bytes": 32 * GIB,
        "x-stream-max-segment-size-bytes": 100 * 1024**2,
    }
)
"""A stream deletes whole segments of 100 MiB, first the oldest. It never refuses a message."""

CONSUMER_TIMEOUT_MS = 30 * 60 * 1000
"""How long a delivery may stay unacknowledged. The policy beats a lower number in rabbitmq.conf."""

_CONSUMER_DISCONNECTED_TIMEOUT_MS = 5000
"""How long a queue waits for an unreachable node before it redelivers that node's messages. RabbitMQ's default would hold them
for a minute. An early redelivery does no harm, because the workers recognize duplicates."""

MESSAGE_PRIORITY = 4
"""The priority that a quorum queue gives to a message without one. Since RabbitMQ 4.3, the queue delivers strictly by priority,
so other clients' messages would overtake those with aio-pika's default of 0."""

PRIORITY_FIRST = 901
"""The priorities of policies start here, far above those that people usually choose. All differ, because RabbitMQ may apply
either of two policies with the same priority."""


@dataclass(frozen=True, slots=True)
class Exchange:
    """A durable exchange."""

    name: str
    kind: Literal["topic", "fanout"]


@dataclass(frozen=True, slots=True)
class Queue:
    """A quorum queue. If it is ``terminal``, nothing catches the messages that it drops."""

    name: str
    terminal: bool = False
    bytes_max: int = QUEUE_BYTES_MAX

    @property
    def arguments(self) -> Mapping[str, str]:
        """The arguments of the declaration."""
        return {"x-queue-type": "quorum"}


@dataclass(frozen=True, slots=True, order=True)
class Binding:
    """Sends the messages of an exchange with a fitting routing key to a queue."""

    exchange: str
    queue: str
    routing_key: str


@dataclass(frozen=True, slots=True)
class Setting:
    """One key of a policy, and the first version that accepts it. RabbitMQ refuses a policy with an unknown key."""

    key: str
    value: str | int
    since: Version = OLDEST_VERSION


@dataclass(frozen=True, slots=True)
class Policy:
    """The complete policy of one queue or exchange."""

    name: str
    applies_to: Literal["queues", "exchanges"]
    priority: int
    settings: tuple[Setting, ...]

    @property
    def pattern(self) -> str:
        """The pattern that fits only this name."""
        return f"^{re.escape(self.name)}$"

    def definition(self, version: Version) -> dict[str, str | int]:
        """Return the keys that a broker of this version accepts."""
        return {setting.key: setting.value for setting in self.settings if setting.since <= version}

    def body(self, version: Version) -> dict[str, Any]:
        """Return the policy as a broker of this version stores it, without its name."""
        return {
            "pattern": self.pattern,
            "apply-to": self.applies_to,
            "priority": self.priority,
            "definition": self.definition(version),
        }


@dataclass(frozen=True, slots=True)
class Plan:
    """The whole topology. The queues are in the order of their declaration: first those that catch dead letters."""

    exchanges: tuple[Exchange, ...]
    queues: tuple[Queue, ...]
    bindings: tuple[Binding, ...]
    policies: tuple[Policy, ...]

    def policy_for(self, name: str, applies_to: Literal["queues", "exchanges"]) -> Policy | None:
        """Return the policy of a queue or exchange, or None."""
        return next(
            (policy for policy in self.policies if policy.name == name and policy.applies_to == applies_to), None
        )


def journal_bindings(plan: Plan) -> tuple[Binding, ...]:
    """Return the bindings of the journal: the keys of all queues. With ``#``, unknown kinds would not reach pmp.unrouted."""
    return tuple(replace(binding, queue=JOURNAL) for binding in plan.bindings if binding.exchange == INBOUND)


def journal_policy() -> Policy:
    """Return the policy of the journal. It repeats the arguments, which any general policy of the site would override."""
    retention = tuple(Setting(key, JOURNAL_ARGUMENTS[f"x-{key}"]) for key in ("max-age", "max-length-bytes"))
    return Policy(JOURNAL, "queues", PRIORITY_FIRST - 1, retention)


def plan_topology(families: Sequence[str] = ()) -> Plan:
    """Return the topology for some families, or for all if none are given. Each family gets its queues, bindings and policies."""
    keys_by_queue: dict[str, tuple[str, ...]] = {}
    for family in families or all_families():
        keys_by_queue.update(map_family_queues(family))

    queues = []
    bindings = []
    for name in (DEAD, UNROUTED):  # Each is a fanout exchange and a queue of the same name.
        queues.append(Queue(name, terminal=True, bytes_max=TERMINAL_BYTES_MAX))
        bindings.append(Binding(exchange=name, queue=name, routing_key=""))
    for name, routing_keys in keys_by_queue.items():
        queues.append(Queue(name, bytes_max=FILES_BYTES_MAX if name == FILES else QUEUE_BYTES_MAX))
        bindings += [Binding(INBOUND, name, routing_key) for routing_key in routing_keys]

    policies = [Policy(INBOUND, "exchanges", PRIORITY_FIRST, (Setting("alternate-exchange", UNROUTED),))]
    for priority, queue in enumerate(queues, start=PRIORITY_FIRST + 1):
        policies.append(Policy(queue.name, "queues", priority, _build_queue_settings(queue)))

    exchanges = (
        Exchange(DEAD, "fanout"),
        Exchange(UNROUTED, "fanout"),
        Exchange(EVENTS, "topic"),
        Exchange(INBOUND, "topic"),
    )
    return Plan(exchanges, tuple(queues), tuple(bindings), tuple(policies))


def map_family_queues(family: str) -> Mapping[str, tuple[str, ...]]:
    """Return the queues of a family, each with its routing keys.

    If some kinds have their own queue, the family's queue names each other kind. ``family.#`` would deliver some twice.
    """
    family_kinds = [kind for kind, model in kinds().items() if model.family == family]
    dedicated_queues = {queue: keys for queue, keys in DEDICATED_QUEUES.items() if set(keys) <= set(family_kinds)}
    if not dedicated_queues:
        return {f"pmp.{family}": (f"{family}.#",)}
    dedicated_kinds = {kind for keys in dedicated_queues.values() for kind in keys}
    remaining_kinds = tuple(kind for kind in family_kinds if kind not in dedicated_kinds)
    return {f"pmp.{family}": remaining_kinds} | dedicated_queues


def find_queue(routing_key: str) -> str:
    """Return the queue that gets a message with this routing key."""
    routes = _map_keys_to_queues()
    family, _, _ = routing_key.partition(".")
    return routes.get(routing_key) or routes.get(f"{family}.#", UNROUTED)


@cache
def _map_keys_to_queues() -> Mapping[str, str]:
    return {binding.routing_key: binding.queue for binding in plan_topology().bindings if binding.exchange == INBOUND}


def _build_queue_settings(queue: Queue) -> tuple[Setting, ...]:
    """Return the keys of a policy. Dead letters are safe only with exchange, strategy and overflow together."""
    bounds = (
        Setting("overflow", "reject-publish"),
        Setting("max-length-bytes", queue.bytes_max),
        Setting("delivery-limit", DELIVERY_LIMIT_TERMINAL if queue.terminal else DELIVERY_LIMIT),
        Setting("consumer-timeout", CONSUMER_TIMEOUT_MS, since=(3, 12)),
        Setting("consumer-disconnected-timeout", _CONSUMER_DISCONNECTED_TIMEOUT_MS, since=(4, 3)),
    )
    if queue.terminal:
        return bounds
    return (
        Setting("dead-letter-exchange", DEAD),
        Setting("dead-letter-strategy", "at-least-once"),
        *bounds,
    )
