"""The state of a broker at one moment, read from the management API."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Annotated, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, model_validator

from workers.broker.topology import Binding, Plan, Version


def _table(value: object) -> object:
    """Return an empty table where RabbitMQ writes ``[]`` or ``""`` for it."""
    return value or {}


Scalar = str | int | bool | float | None | list[object] | dict[str, object]
Table = Annotated[Mapping[str, Scalar], BeforeValidator(_table)]

COUNTS = frozenset({"messages", "messages_ready", "messages_unacknowledged"})
_ARGUMENT_WINS = frozenset({"dead-letter-exchange", "dead-letter-routing-key", "dead-letter-strategy"})
"""For these keys a queue's argument beats its policy. Of two numbers the smaller one applies. Otherwise the policy wins."""
_POLICY_KINDS = {
    "queues": frozenset({"queues", "quorum_queues", "all"}),
    "exchanges": frozenset({"exchanges", "all"}),
}


class State(BaseModel):
    """A part of an answer of the management API. Other fields are ignored."""

    model_config = ConfigDict(frozen=True, extra="ignore", populate_by_name=True)


class QueueState(State):
    """A queue. Its counts and its applied policy can be five seconds old.

    Both are statistics, which a new queue lacks and a broker can turn off. Ask ``is_counted`` and ``is_policy_known`` first.
    """

    name: str
    type: str = "classic"
    arguments: Table = Field(default_factory=dict)
    policy: str | None = None
    operator_policy: str | None = None
    effective_policy_definition: Table = Field(default_factory=dict)
    messages: int = 0
    messages_ready: int = 0
    messages_unacknowledged: int = 0
    members: tuple[str, ...] = ()
    """The nodes with a replica. Empty if RabbitMQ does not tell."""

    @model_validator(mode="before")
    @classmethod
    def _null_is_missing(cls, given: object) -> object:
        return {key: value for key, value in given.items() if value is not None} if isinstance(given, dict) else given

    @property
    def is_counted(self) -> bool:
        """Tell whether RabbitMQ gave the counts."""
        return self.model_fields_set >= COUNTS

    @property
    def is_policy_known(self) -> bool:
        """Tell whether ``applied`` knows the policies."""
        return "effective_policy_definition" in self.model_fields_set

    @property
    def hidden(self) -> int:
        """Count the messages that are neither ready nor unacknowledged: dead letters that RabbitMQ cannot deliver."""
        return max(0, self.messages - self.messages_ready - self.messages_unacknowledged)

    def applied(self, key: str) -> Scalar:
        """Return the value that RabbitMQ applies, from the queue's arguments and its policies."""
        argument, policy = self.arguments.get(f"x-{key}"), self.effective_policy_definition.get(key)
        if argument is None or policy is None:
            return policy if argument is None else argument
        if key in _ARGUMENT_WINS:
            return argument
        if isinstance(argument, int) and isinstance(policy, int):
            return min(argument, policy)
        return policy


class ExchangeState(State):
    """An exchange."""

    name: str
    type: str
    durable: bool = True
    internal: bool = False
    arguments: Table = Field(default_factory=dict)
    policy: str | None = None


class BindingState(State):
    """A binding. ``source`` is empty for the default exchange."""

    source: str
    destination: str
    destination_type: str
    routing_key: str
    arguments: Table = Field(default_factory=dict)


class PolicyState(State):
    """A policy or an operator policy."""

    name: str
    pattern: str
    applies_to: str = Field("all", alias="apply-to")
    priority: int = 0
    definition: Table = Field(default_factory=dict)

    def fits(self, name: str, applies_to: Literal["queues", "exchanges"]) -> bool:
        """Tell whether the policy fits a queue or exchange. A pattern that Python cannot read counts as fitting."""
        try:
            return self.applies_to in _POLICY_KINDS[applies_to] and re.search(self.pattern, name) is not None
        except re.error:
            return True


class FeatureFlag(State):
    """A feature flag of the broker."""

    name: str
    state: str


class Alarm(State):
    """A node that is short of memory or disk space. Publishers must wait."""

    node: str = "?"
    resource: str = "?"


@dataclass(frozen=True, slots=True)
class BrokerState:
    """One virtual host. None stands for what the management user may not read."""

    version: Version
    queues: Mapping[str, QueueState]
    exchanges: Mapping[str, ExchangeState]
    bindings: tuple[BindingState, ...]
    policies: tuple[PolicyState, ...] | None
    operator_policies: tuple[PolicyState, ...] | None
    feature_flags: tuple[FeatureFlag, ...] | None
    alarms: tuple[Alarm, ...] | None
    has_statistics: bool = True
    nodes: tuple[str, ...] | None = ()
    stopped_nodes: tuple[str, ...] = ()
    """The nodes of the cluster that are down or unreachable."""

    @property
    def queue_bindings(self) -> frozenset[Binding]:
        """The bindings that lead to queues."""
        return frozenset(
            Binding(one.source, one.destination, one.routing_key)
            for one in self.bindings
            if one.destination_type == "queue"
        )


def with_computed_policies(broker: BrokerState) -> BrokerState:
    """Return the state in which each queue without statistics has what the lists of policies say about it."""
    if broker.policies is None:
        return broker
    queues = {
        name: queue if queue.is_policy_known else _computed(queue, broker.policies, broker.operator_policies or ())
        for name, queue in broker.queues.items()
    }
    return replace(broker, queues=queues)


def _computed(queue: QueueState, policies: Sequence[PolicyState], operators: Sequence[PolicyState]) -> QueueState:
    """Apply one policy and one operator policy. Of two numbers the smaller one applies. Otherwise the operator's wins."""
    policy = _chosen(queue.name, queue.policy, policies)
    operator = _chosen(queue.name, queue.operator_policy, operators)
    definition = dict(policy.definition) if policy else {}
    for key, value in operator.definition.items() if operator else ():
        own = definition.get(key)
        definition[key] = min(own, value) if isinstance(own, int) and isinstance(value, int) else value
    return queue.model_copy(
        update={
            "policy": policy.name if policy else None,
            "operator_policy": operator.name if operator else None,
            "effective_policy_definition": definition,
        }
    )


def _chosen(queue: str, named: str | None, policies: Sequence[PolicyState]) -> PolicyState | None:
    """Return the policy that RabbitMQ names for the queue. Some versions name none."""
    return next(iter([one for one in policies if one.name == named] or _highest(queue, policies)), None)


def is_current(plan: Plan, broker: BrokerState) -> bool:
    """Tell whether the planned queues show their present policies, and no dead letter is on its way.

    RabbitMQ lists policies at once. The queues show them, and their counts, up to five seconds later.
    """
    queues = [state for queue in plan.queues if (state := broker.queues.get(queue.name))]
    return all(queue.hidden == 0 and _shows_its_policies(queue, broker) for queue in queues)


def _shows_its_policies(queue: QueueState, broker: BrokerState) -> bool:
    if not broker.has_statistics:
        return True  # nothing lags
    if broker.policies is None or broker.operator_policies is None:
        return bool(queue.policy) and queue.is_policy_known
    operators, policies = _highest(queue.name, broker.operator_policies), _highest(queue.name, broker.policies)
    if (queue.operator_policy or "") not in ({policy.name for policy in operators} or {""}):
        return False
    changed = {key for policy in operators for key in policy.definition}

    def others(definition: Mapping[str, Scalar]) -> Mapping[str, Scalar]:
        return {key: value for key, value in definition.items() if key not in changed}

    if not policies:
        return not queue.policy
    applied = others(queue.effective_policy_definition)
    return any(policy.name == queue.policy and others(policy.definition) == applied for policy in policies)


def _highest(name: str, policies: Sequence[PolicyState]) -> list[PolicyState]:
    """Return the fitting policy of the highest priority, or several of the same priority."""
    fitting = [policy for policy in policies if policy.fits(name, "queues")]
    highest = max((policy.priority for policy in fitting), default=0)
    return [policy for policy in fitting if policy.priority == highest]
