"""Compare the planned topology with the broker's. The differences come as findings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from workers.broker.definitions import CANARY_KEY_PREFIX
from workers.broker.findings import Finding, Severity, finding
from workers.broker.snapshot import BrokerState, PolicyState, QueueState
from workers.broker.topology import (
    DEAD,
    INBOUND,
    JOURNAL,
    OLDEST,
    UNROUTED,
    Plan,
    Policy,
    Queue,
    Version,
    journal_bindings,
)

_ESSENTIAL = frozenset(
    {"dead-letter-exchange", "dead-letter-strategy", "overflow", "alternate-exchange", "delivery-limit"}
)
"""Keys of policies that keep messages from being lost."""
_REPLICAS = 3
"""Enough to survive the loss of one node."""


def compare(plan: Plan, broker: BrokerState, handler_seconds: float) -> Iterator[Finding]:
    """Yield each difference between the plan and one snapshot of the broker. Nothing is asked and nothing is changed."""
    yield from _compare_broker(broker)
    if broker.version < OLDEST:
        return  # no planned policy works there, so the rest would say nothing new
    yield from _compare_routing(plan, broker)
    for queue in plan.queues:
        if state := broker.queues.get(queue.name):
            yield from _compare_queue(queue, state)
            if state.is_policy_known:
                yield from _compare_dead_letters(queue, state)
                yield from _compare_limits(queue, state, plan, broker.version, handler_seconds)
            else:
                yield finding("queue.policy_unseen", queue.name)
        else:
            yield finding("queue.missing", queue.name)
    if not broker.has_statistics and not all(one.is_counted for one in broker.queues.values()):
        yield finding("queue.counts_unseen", "broker")
    if broker.policies is None or (broker.operator_policies is None and not broker.has_statistics):
        yield finding("policy.unseen", "policies")
    for policy in plan.policies:
        yield from _compare_policy(policy, broker)
    yield from missing_replicas(plan, broker.queues, broker.nodes or ())


def missing_replicas(plan: Plan, queues: Mapping[str, QueueState], nodes: Sequence[str]) -> Iterator[Finding]:
    """Yield the queues with too few replicas. The journal needs one on every node, because it is read through any."""
    wanted = {queue.name: min(len(nodes), _REPLICAS) for queue in plan.queues} | {JOURNAL: len(nodes)}
    for name, count in wanted.items():
        members = queues[name].members if name in queues else ()
        without = sorted(set(nodes) - set(members))
        if members and len(nodes) - len(without) < count:
            yield finding("journal.replicas" if name == JOURNAL else "queue.replicas", name, nodes=", ".join(without))


def missing_exchange(name: str) -> Finding:
    """Return the finding for an exchange that does not exist."""
    return finding("dead_letter.exchange_missing" if name == DEAD else "exchange.missing", name)


def _compare_broker(broker: BrokerState) -> Iterator[Finding]:
    if broker.version < OLDEST:
        yield finding("broker.version", "broker")
    if broker.feature_flags is None and broker.version < (3, 12):  # a broker upgraded from 3.9 may have it off
        yield finding("broker.feature_flag_unseen", "broker")
    is_off = any(flag.name == "stream_queue" and flag.state != "enabled" for flag in broker.feature_flags or ())
    if is_off and broker.version < (4, 0):
        yield finding("broker.feature_flag", "broker")
    for node in broker.stopped_nodes:
        yield finding("node.down", node)
    if broker.alarms is None:
        yield finding("alarm.unseen", "broker")
    for alarm in broker.alarms or ():
        yield finding("alarm.raised", alarm.node, resource=alarm.resource)


def _compare_routing(plan: Plan, broker: BrokerState) -> Iterator[Finding]:
    for exchange in plan.exchanges:
        state = broker.exchanges.get(exchange.name)
        if state is None:
            yield missing_exchange(exchange.name)
        elif (state.type, state.durable, state.internal) != (exchange.kind, True, False):
            yield finding("exchange.type", exchange.name, type=exchange.kind)
    actual = broker.queue_bindings
    for binding in plan.bindings:
        if binding not in actual and binding.queue in broker.queues and binding.exchange in broker.exchanges:
            check = {DEAD: "dead_letter.unbound", UNROUTED: "alternate.unbound"}.get(
                binding.exchange, "binding.missing"
            )
            yield finding(check, binding.queue, exchange=binding.exchange, key=binding.routing_key)
    journal = frozenset(journal_bindings(plan))
    if JOURNAL in broker.queues and (missed := journal - actual):
        yield finding("journal.binding", JOURNAL, keys=", ".join(sorted(one.routing_key for one in missed)))
    ours = {queue.name for queue in plan.queues}
    for binding in sorted(actual - set(plan.bindings) - journal):
        if not binding.exchange or binding.routing_key.startswith(CANARY_KEY_PREFIX):
            continue
        if binding.queue in ours or binding.exchange == INBOUND:
            check = "binding.extra" if binding.queue in ours else "binding.foreign"
            yield finding(check, binding.queue, exchange=binding.exchange, key=binding.routing_key)
    yield from _compare_alternate(broker)


def _compare_alternate(broker: BrokerState) -> Iterator[Finding]:
    inbound = broker.exchanges.get(INBOUND)
    if inbound is None:
        return
    target = inbound.arguments.get("alternate-exchange")
    if target is None and inbound.policy:
        if broker.policies is None:
            return  # the finding policy.unseen tells this
        target = next(
            (p.definition.get("alternate-exchange") for p in broker.policies if p.name == inbound.policy), None
        )
    if target is None:
        yield finding("alternate.absent", INBOUND)
    elif target != UNROUTED:
        yield finding("alternate.target", INBOUND, target=target)


def _compare_queue(queue: Queue, state: QueueState) -> Iterator[Finding]:
    """Yield a wrong type, wrong arguments, and dead letters that are stuck."""
    name, argument = queue.name, "x-dead-letter-exchange"
    if state.type != "quorum":
        yield finding("queue.type", name, type=state.type)
    if extra := sorted(set(state.arguments) - set(queue.arguments) - {argument}):
        yield finding("queue.argument", name, keys=", ".join(extra))
    if state.hidden:
        yield finding("queue.hidden", name, count=state.hidden)


def _compare_dead_letters(queue: Queue, state: QueueState) -> Iterator[Finding]:
    """Yield wrong dead-lettering. Strategy, overflow and exchange must all be right to lose nothing."""
    name, target, argument = queue.name, state.applied("dead-letter-exchange"), "x-dead-letter-exchange"
    if state.applied("overflow") != "reject-publish":
        yield finding("dead_letter.overflow", name)
    if queue.terminal:
        if target is not None:
            is_cycle = target in (name, INBOUND)  # the exchange of the same name, or the way of all messages
            yield finding("dead_letter.cycle" if is_cycle else "dead_letter.unexpected", name, target=target)
        return
    if argument in state.arguments:
        yield finding("dead_letter.argument", name, "warning" if target == DEAD else None, target=target)
    elif target is None:
        yield finding("dead_letter.absent", name)
    elif target != DEAD:
        yield finding("dead_letter.target", name, target=target)
    if state.applied("dead-letter-strategy") != "at-least-once":
        yield finding("dead_letter.strategy", name)


def _compare_limits(
    queue: Queue, state: QueueState, plan: Plan, version: Version, handler_seconds: float
) -> Iterator[Finding]:
    name, policy = queue.name, plan.policy_for(queue.name, "queues")
    planned = policy.definition(version) if policy else {}
    limit, limit_planned = state.applied("delivery-limit"), planned.get("delivery-limit")
    is_unlimited = isinstance(limit, int) and limit < 0
    if limit is None or (is_unlimited and not queue.terminal):
        is_deleted = queue.terminal and version >= (4, 0)  # by the default of RabbitMQ 4, after 20 deliveries
        yield finding("delivery_limit.absent", name, "loses_messages" if is_deleted else None)
    elif isinstance(limit, int) and isinstance(limit_planned, int) and not is_unlimited and limit < limit_planned:
        yield finding("delivery_limit.low", name, limit=limit, planned=limit_planned)
    if state.applied("max-length-bytes") is None:
        yield finding("length.unbounded", name)
    if state.applied("expires") is not None:
        yield finding("expiry.queue", name)
    if state.applied("message-ttl") is not None:
        yield finding("expiry.messages", name)
    timeout = state.applied("consumer-timeout")
    if isinstance(timeout, int) and timeout <= handler_seconds * 1000:
        yield finding("consumer_timeout.short", name, seconds=timeout / 1000, handler_seconds=handler_seconds)
    elif timeout is None and "consumer-timeout" in planned:
        yield finding("consumer_timeout.unseen", name)


def _compare_policy(policy: Policy, broker: BrokerState) -> Iterator[Finding]:
    """Yield what keeps a planned policy from working. RabbitMQ applies one policy to a queue: the one of highest priority."""
    name, is_queue = policy.name, policy.applies_to == "queues"
    state = (broker.queues if is_queue else broker.exchanges).get(name)
    if state is None or (isinstance(state, QueueState) and not state.is_policy_known):
        return
    policies = {one.name: one for one in broker.policies or ()}
    if not state.policy:
        yield finding("policy.missing", name)
    elif state.policy != name:
        other = policies.get(state.policy)
        severity = _severity(policy, other, broker.version) if other else None
        yield finding("policy.overridden", name, severity, other=state.policy)
    if own := policies.get(name):
        planned = policy.definition(broker.version)
        keys = sorted(k for k in planned.keys() | own.definition.keys() if planned.get(k) != own.definition.get(k))
        if keys:
            yield finding("policy.changed", name, "fault" if _ESSENTIAL & set(keys) else None, keys=", ".join(keys))
        for other in policies.values():
            if other is not own and other.priority == own.priority and other.fits(name, policy.applies_to):
                yield finding("policy.tie", name, _severity(policy, other, broker.version), other=other.name)
    if isinstance(state, QueueState) and state.operator_policy:
        operator = next((one for one in broker.operator_policies or () if one.name == state.operator_policy), None)
        keys = sorted(operator.definition) if operator else ["settings"]
        yield finding("operator_policy.tightens", name, other=state.operator_policy, keys=", ".join(keys))


def _severity(policy: Policy, other: PolicyState, version: Version) -> Severity:
    """Return how bad it is when another policy applies instead."""
    planned = policy.definition(version)
    keeps = all(other.definition.get(key) == value for key, value in planned.items() if key in _ESSENTIAL)
    return "fault" if keeps else "loses_messages"
