"""A snapshot of a broker's state, as the management API reports it.

RabbitMQ applies at most one *policy* and one *operator policy* to a queue: of each type, the matching one with the highest
priority. A queue's *statistics* (its message counts and its effective policy) lag by about five seconds, or longer under load.
They can be turned off.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Annotated, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, model_validator

from workers.broker.topology import JOURNAL, Binding, Plan, Version


def _normalize_empty_table(value: object) -> object:
    """Return an empty table where RabbitMQ writes ``[]`` or ``""`` for it."""
    return value or {}


Scalar = str | int | bool | float | None | list[object] | dict[str, object]
Table = Annotated[Mapping[str, Scalar], BeforeValidator(_normalize_empty_table)]

COUNTS = frozenset({"messages", "messages_ready", "messages_unacknowledged"})
_ARGUMENT_WINS = frozenset({"dead-letter-exchange", "dead-letter-routing-key", "dead-letter-strategy"})
"""For these keys a queue's argument beats its policy. Of two numbers the smaller one applies. Otherwise the policy wins."""
_POLICY_KINDS = {
    "queues": frozenset({"queues", "quorum_queues", "all"}),
    "exchanges": frozenset({"exchanges", "all"}),
    "streams": frozenset({"queues", "streams", "all"}),
}
_STREAM_KEYS = frozenset(
    {"max-age", "max-length-bytes", "queue-leader-locator", "stream-max-segment-size-bytes", "stream-filter-size-bytes"}
)
"""For a stream, RabbitMQ skips a policy with a key that streams do not support, such as ``overflow``."""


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
    consumers: int | None = None
    members: tuple[str, ...] = ()
    """The nodes with a replica. Empty if RabbitMQ does not tell."""

    @model_validator(mode="before")
    @classmethod
    def _null_is_missing(cls, data: object) -> object:
        return {key: value for key, value in data.items() if value is not None} if isinstance(data, dict) else data

    @property
    def is_counted(self) -> bool:
        """Return whether RabbitMQ gave the counts."""
        return self.model_fields_set >= COUNTS

    @property
    def is_policy_known(self) -> bool:
        """Return whether ``applied`` knows the policies."""
        return "effective_policy_definition" in self.model_fields_set

    @property
    def hidden(self) -> int:
        """Count the messages that are neither ready nor unacknowledged: dead letters that RabbitMQ cannot deliver."""
        return max(0, self.messages - self.messages_ready - self.messages_unacknowledged)

    def applied(self, key: str) -> Scalar:
        """Return the value that RabbitMQ applies, from the queue's arguments and its policies."""
        argument = self.arguments.get(f"x-{key}")
        policy = self.effective_policy_definition.get(key)
        if argument is None:
            return policy
        if policy is None or key in _ARGUMENT_WINS:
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

    def matches(self, name: str, applies_to: Literal["queues", "exchanges", "streams"]) -> bool:
        """Return whether the policy fits a quorum queue, exchange or stream. A pattern that Python cannot read fits."""
        if applies_to == "streams" and not self.definition.keys() <= _STREAM_KEYS:
            return False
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
        return select_queue_bindings(self.bindings)


def select_queue_bindings(bindings: Iterable[BindingState]) -> frozenset[Binding]:
    """Return the bindings that lead to queues, in the form of the plan."""
    return frozenset(
        Binding(binding.source, binding.destination, binding.routing_key)
        for binding in bindings
        if binding.destination_type == "queue"
    )


def with_computed_policies(broker: BrokerState) -> BrokerState:
    """Return a copy in which the effective policy of each queue without statistics is computed from the lists of policies."""
    if broker.policies is None:
        return broker
    queues = {
        name: queue
        if queue.is_policy_known
        else _apply_policies(queue, broker.policies, broker.operator_policies or ())
        for name, queue in broker.queues.items()
    }
    return replace(broker, queues=queues)


def with_current_policies(broker: BrokerState, policy_names: Mapping[str, str]) -> BrokerState:
    """Return a copy in which each queue with outdated statistics has the current definitions of its policies.

    ``policy_names`` has the current policy of each queue. Priorities are no substitute, because RabbitMQ skips a policy with a
    key that the queue's type does not support. Only the statistics name a queue's operator policy, so a new one stays unseen.
    """
    if broker.policies is None or broker.operator_policies is None:
        return broker
    queues = dict(broker.queues)
    for name, queue in broker.queues.items():
        if not _shows_its_policies(queue, broker):
            queues[name] = _apply_policies(
                queue,
                [policy for policy in broker.policies if policy.name == policy_names.get(name, queue.policy)],
                [policy for policy in broker.operator_policies if policy.name == queue.operator_policy],
            )
    return replace(broker, queues=queues)


def _apply_policies(
    queue: QueueState, policies: Sequence[PolicyState], operator_policies: Sequence[PolicyState]
) -> QueueState:
    """Apply one policy and one operator policy. Of two numbers the smaller one applies. Otherwise the operator's wins."""
    policy = _choose_policy(queue.name, queue.policy, policies)
    operator_policy = _choose_policy(queue.name, queue.operator_policy, operator_policies)
    definition = dict(policy.definition) if policy else {}
    overrides = operator_policy.definition if operator_policy else {}
    for key, operator_value in overrides.items():
        policy_value = definition.get(key)
        if isinstance(policy_value, int) and isinstance(operator_value, int):
            definition[key] = min(policy_value, operator_value)
        else:
            definition[key] = operator_value
    return queue.model_copy(
        update={
            "policy": policy.name if policy else None,
            "operator_policy": operator_policy.name if operator_policy else None,
            "effective_policy_definition": definition,
        }
    )


def _choose_policy(queue: str, reported_name: str | None, policies: Sequence[PolicyState]) -> PolicyState | None:
    """Return the policy that RabbitMQ reports for the queue. Some versions report none, and then the priority decides."""
    for policy in policies:
        if policy.name == reported_name:
            return policy
    candidates = _find_highest_priority(queue, policies)
    return candidates[0] if candidates else None


def is_current(plan: Plan, broker: BrokerState) -> bool:
    """Return whether the planned queues show their present policies, and no dead letter is on its way.

    RabbitMQ lists policies at once. The queues show them, and their counts, up to five seconds later.
    """
    if JOURNAL in broker.queues and not _shows_its_policies(broker.queues[JOURNAL], broker):
        return False
    queues = [broker.queues[queue.name] for queue in plan.queues if queue.name in broker.queues]
    return all(queue.hidden == 0 and _shows_its_policies(queue, broker) for queue in queues)


def _shows_its_policies(queue: QueueState, broker: BrokerState) -> bool:
    """Return whether the queue's statistics have caught up with the lists of policies."""
    if not broker.has_statistics:
        return True  # Without statistics, nothing lags.
    if broker.policies is None or broker.operator_policies is None:
        # The lists cannot be read, so the best sign is that the queue shows any policy.
        return bool(queue.policy) and queue.is_policy_known
    operator_policies = _find_highest_priority(queue.name, broker.operator_policies)
    if not _is_expected(queue.operator_policy, operator_policies):
        return False
    policies = _find_highest_priority(queue.name, broker.policies)
    if not policies:
        return not queue.policy
    overridden_keys = {key for policy in operator_policies for key in policy.definition}

    def without_overrides(definition: Mapping[str, Scalar]) -> Mapping[str, Scalar]:
        return {key: value for key, value in definition.items() if key not in overridden_keys}

    effective = without_overrides(queue.effective_policy_definition)
    return any(policy.name == queue.policy and without_overrides(policy.definition) == effective for policy in policies)


def _is_expected(reported_name: str | None, candidates: Sequence[PolicyState]) -> bool:
    """Return whether a queue reports one of the candidates as its policy, or no policy if there are no candidates."""
    if not candidates:
        return not reported_name
    return any(policy.name == reported_name for policy in candidates)


def _find_highest_priority(name: str, policies: Sequence[PolicyState]) -> list[PolicyState]:
    """Return the fitting policy of the highest priority, or several of the same priority."""
    matching = [policy for policy in policies if policy.matches(name, "streams" if name == JOURNAL else "queues")]
    highest = max((policy.priority for policy in matching), default=0)
    return [policy for policy in matching if policy.priority == highest]
