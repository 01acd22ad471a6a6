"""Compare the planned RabbitMQ topology with a snapshot of the broker, and report each difference as a finding.

The first argument of ``finding`` names a check in ``findings.toml``, which has its text and default severity. Checks that end in
``unseen`` mean that the management API did not reveal something. A *terminal* queue (``DEAD`` or ``UNROUTED``) has no dead-letter
exchange of its own. ``INBOUND`` is the exchange that receives all messages, and ``JOURNAL`` is an optional stream that copies
them.
"""

from collections.abc import Iterator, Mapping, Sequence

from workers.broker.definitions import CANARY_KEY_PREFIX
from workers.broker.findings import Finding, Severity, as_journal_only, finding
from workers.broker.routing import list_journal_only_bindings, list_missing_bindings
from workers.broker.snapshot import BrokerState, PolicyState, QueueState, Scalar
from workers.broker.topology import (
    DEAD,
    INBOUND,
    JOURNAL,
    OLDEST_VERSION,
    UNROUTED,
    Plan,
    Policy,
    Queue,
    Version,
    journal_bindings,
    journal_policy,
)

_ESSENTIAL_KEYS = frozenset(
    {"dead-letter-exchange", "dead-letter-strategy", "overflow", "alternate-exchange", "delivery-limit"}
)
"""Keys of policies that keep messages from being lost."""
_STORAGE_KEYS = frozenset(
    "target-group-size max-in-memory-length max-in-memory-bytes queue-version ha-mode ha-params ha-sync-mode".split()
)
"""Keys of operator policies that change only where and how messages are stored. Managed brokers set them for all queues."""
_REPLICAS = 3
"""Enough to survive the loss of one node."""
_DEAD_LETTER_ARGUMENT = "x-dead-letter-exchange"
_SECONDS_BY_AGE_UNIT = {"s": 1, "m": 60, "h": 3600, "D": 86_400, "M": 30 * 86_400, "Y": 365 * 86_400}
_MISSING_BINDING_CHECKS = {DEAD: "dead_letter.unbound", UNROUTED: "alternate.unbound"}


def compare(plan: Plan, broker: BrokerState, handler_seconds: float) -> Iterator[Finding]:
    """Yield each difference between the plan and the snapshot. ``handler_seconds`` is the time limit of a handler."""
    yield from _compare_broker(broker)
    if broker.version < OLDEST_VERSION:
        return  # No planned policy works on this version, so the other checks would add nothing.
    yield from _compare_exchanges(plan, broker)
    yield from _find_missing_bindings(plan, broker)
    yield from _find_extra_bindings(plan, broker)
    yield from _compare_alternate(broker)
    yield from _compare_queues(plan, broker, handler_seconds)
    yield from _find_blind_spots(broker)
    for policy in plan.policies:
        yield from _compare_policy(policy, broker)
    yield from _compare_retention(broker)
    yield from missing_replicas(plan, broker.queues, broker.nodes or ())


def missing_replicas(plan: Plan, queues: Mapping[str, QueueState], nodes: Sequence[str]) -> Iterator[Finding]:
    """Yield the queues with too few replicas. The journal needs one on every node, because it is read through any."""
    required_replicas = {queue.name: min(len(nodes), _REPLICAS) for queue in plan.queues}
    required_replicas[JOURNAL] = len(nodes)
    for name, required in required_replicas.items():
        members = queues[name].members if name in queues else ()
        nodes_without_replica = sorted(set(nodes) - set(members))
        replicas = len(nodes) - len(nodes_without_replica)
        # A queue without members is missing, or its members are unknown, so its replicas cannot be counted.
        if members and replicas < required:
            check = "journal.replicas" if name == JOURNAL else "queue.replicas"
            yield finding(check, name, nodes=", ".join(nodes_without_replica))


def missing_exchange(name: str) -> Finding:
    """Return the finding for an exchange that does not exist."""
    return finding("dead_letter.exchange_missing" if name == DEAD else "exchange.missing", name)


def _compare_broker(broker: BrokerState) -> Iterator[Finding]:
    if broker.version < OLDEST_VERSION:
        yield finding("broker.version", "broker")
    if broker.feature_flags is None and broker.version < (3, 12):  # After an upgrade from 3.9, stream_queue may be off.
        yield finding("broker.feature_flag_unseen", "broker")
    are_streams_disabled = any(
        flag.name == "stream_queue" and flag.state != "enabled" for flag in broker.feature_flags or ()
    )
    if are_streams_disabled and broker.version < (4, 0):
        yield finding("broker.feature_flag", "broker")
    for node in broker.stopped_nodes:
        yield finding("node.down", node)
    if broker.alarms is None:
        yield finding("alarm.unseen", "broker")
    for alarm in broker.alarms or ():
        yield finding("alarm.raised", alarm.node, resource=alarm.resource)


def _find_blind_spots(broker: BrokerState) -> Iterator[Finding]:
    """Yield what could not be checked, because statistics are off or the management user lacks a permission."""
    has_all_counts = all(queue.is_counted for queue in broker.queues.values())
    if not broker.has_statistics and not has_all_counts:
        yield finding("queue.counts_unseen", "broker")
    are_operator_policies_unknown = broker.operator_policies is None and not broker.has_statistics
    if broker.policies is None or are_operator_policies_unknown:
        yield finding("policy.unseen", "policies")


def _compare_exchanges(plan: Plan, broker: BrokerState) -> Iterator[Finding]:
    for exchange in plan.exchanges:
        state = broker.exchanges.get(exchange.name)
        if state is None:
            yield missing_exchange(exchange.name)
        elif state.type != exchange.kind or not state.durable or state.internal:
            yield finding("exchange.type", exchange.name, type=exchange.kind)


def _find_missing_bindings(plan: Plan, broker: BrokerState) -> Iterator[Finding]:
    actual_bindings = broker.queue_bindings
    journal_only = list_journal_only_bindings(plan, actual_bindings)
    for binding in list_missing_bindings(plan, actual_bindings):
        both_ends_exist = binding.queue in broker.queues and binding.exchange in broker.exchanges
        if both_ends_exist:
            check = _MISSING_BINDING_CHECKS.get(binding.exchange, "binding.missing")
            missing = finding(check, binding.queue, exchange=binding.exchange, key=binding.routing_key)
            yield as_journal_only(missing) if binding in journal_only else missing
    missing_for_journal = set(journal_bindings(plan)) - actual_bindings
    if JOURNAL in broker.queues and missing_for_journal:
        routing_keys = sorted(binding.routing_key for binding in missing_for_journal)
        yield finding("journal.binding", JOURNAL, keys=", ".join(routing_keys))


def _find_extra_bindings(plan: Plan, broker: BrokerState) -> Iterator[Finding]:
    """Yield the unplanned bindings that feed one of our queues, or that copy our messages to somebody else's."""
    planned_queues = {queue.name for queue in plan.queues}
    planned_bindings = {*plan.bindings, *journal_bindings(plan)}
    for binding in sorted(broker.queue_bindings - planned_bindings):
        is_default_exchange = not binding.exchange
        is_for_test_message = binding.routing_key.startswith(CANARY_KEY_PREFIX)
        if is_default_exchange or is_for_test_message:
            continue
        if binding.queue in planned_queues:
            yield finding("binding.extra", binding.queue, exchange=binding.exchange, key=binding.routing_key)
        elif binding.exchange == INBOUND:
            yield finding("binding.foreign", binding.queue, exchange=binding.exchange, key=binding.routing_key)


def _compare_alternate(broker: BrokerState) -> Iterator[Finding]:
    """Check that unroutable messages go to ``UNROUTED`` instead of being dropped."""
    inbound = broker.exchanges.get(INBOUND)
    if inbound is None:
        return
    target = inbound.arguments.get("alternate-exchange")
    if target is None and inbound.policy:
        if broker.policies is None:
            return  # The finding policy.unseen reports this.
        policy = _find_policy(broker.policies, inbound.policy)
        target = policy.definition.get("alternate-exchange") if policy else None
    if target is None:
        yield finding("alternate.absent", INBOUND)
    elif target != UNROUTED:
        yield finding("alternate.target", INBOUND, target=target)


def _compare_queues(plan: Plan, broker: BrokerState, handler_seconds: float) -> Iterator[Finding]:
    journal_only = {binding.queue for binding in list_journal_only_bindings(plan, broker.queue_bindings)}
    for queue in plan.queues:
        state = broker.queues.get(queue.name)
        if state is None:
            missing = finding("queue.missing", queue.name)
            yield as_journal_only(missing) if queue.name in journal_only else missing
            continue
        yield from _compare_queue(queue, state)
        if not state.is_policy_known:
            yield finding("queue.policy_unseen", queue.name)
            continue
        policy = plan.policy_for(queue.name, "queues")
        planned = policy.definition(broker.version) if policy else {}
        yield from _compare_dead_letters(queue, state)
        yield from _compare_delivery_limit(queue, state, planned.get("delivery-limit"), broker.version)
        yield from _compare_limits(queue, state, planned, handler_seconds)


def _compare_queue(queue: Queue, state: QueueState) -> Iterator[Finding]:
    """Yield a wrong type, unexpected arguments, and dead letters that are stuck."""
    if state.type != "quorum":
        yield finding("queue.type", queue.name, type=state.type)
    extra_arguments = set(state.arguments) - set(queue.arguments) - {_DEAD_LETTER_ARGUMENT}
    if extra_arguments:
        yield finding("queue.argument", queue.name, keys=", ".join(sorted(extra_arguments)))
    # Hidden messages are neither ready nor unacknowledged. They are dead letters that RabbitMQ cannot deliver.
    if state.hidden:
        yield finding("queue.hidden", queue.name, count=state.hidden)


def _compare_dead_letters(queue: Queue, state: QueueState) -> Iterator[Finding]:
    """Yield wrong dead-lettering. Strategy, overflow and exchange must all be right to lose nothing."""
    name = queue.name
    target = state.applied("dead-letter-exchange")
    if state.applied("overflow") != "reject-publish":
        yield finding("dead_letter.overflow", name)
    if queue.terminal:
        if target is not None:
            is_cycle = target in (name, INBOUND)  # Both exchanges lead back to this queue.
            yield finding("dead_letter.cycle" if is_cycle else "dead_letter.unexpected", name, target=target)
        return
    if _DEAD_LETTER_ARGUMENT in state.arguments:
        yield finding("dead_letter.argument", name, severity="warning" if target == DEAD else None, target=target)
    elif target is None:
        yield finding("dead_letter.absent", name)
    elif target != DEAD:
        yield finding("dead_letter.target", name, target=target)
    if state.applied("dead-letter-strategy") != "at-least-once":
        yield finding("dead_letter.strategy", name)


def _compare_delivery_limit(
    queue: Queue, state: QueueState, planned_limit: str | int | None, version: Version
) -> Iterator[Finding]:
    limit = state.applied("delivery-limit")
    is_unlimited = isinstance(limit, int) and limit < 0
    if limit is None or (is_unlimited and not queue.terminal):
        drops_messages = queue.terminal and version >= (4, 0)  # By default, RabbitMQ 4 does so after 20 deliveries.
        yield finding("delivery_limit.absent", queue.name, severity="loses_messages" if drops_messages else None)
    elif isinstance(limit, int) and isinstance(planned_limit, int) and 0 <= limit < planned_limit:
        yield finding("delivery_limit.low", queue.name, limit=limit, planned=planned_limit)


def _compare_limits(
    queue: Queue, state: QueueState, planned: Mapping[str, str | int], handler_seconds: float
) -> Iterator[Finding]:
    """Yield a missing size limit, any expiry, and a consumer timeout that is too short for a handler."""
    name = queue.name
    if state.applied("max-length-bytes") is None:
        yield finding("length.unbounded", name)
    if state.applied("expires") is not None:
        yield finding("expiry.queue", name)
    if state.applied("message-ttl") is not None:
        yield finding("expiry.messages", name)
    timeout_ms = state.applied("consumer-timeout")
    if isinstance(timeout_ms, int) and timeout_ms <= handler_seconds * 1000:
        yield finding("consumer_timeout.short", name, seconds=timeout_ms / 1000, handler_seconds=handler_seconds)
    elif timeout_ms is None and "consumer-timeout" in planned:
        yield finding("consumer_timeout.unseen", name)


def _compare_policy(policy: Policy, broker: BrokerState) -> Iterator[Finding]:
    """Yield what keeps a planned policy from working. RabbitMQ applies only the matching policy with the highest priority."""
    name = policy.name  # Each policy is named after its queue or exchange.
    state = broker.queues.get(name) if policy.applies_to == "queues" else broker.exchanges.get(name)
    if state is None or (isinstance(state, QueueState) and not state.is_policy_known):
        return
    if not state.policy:
        yield finding("policy.missing", name)
    elif state.policy != name:
        winner = _find_policy(broker.policies, state.policy)
        severity = _rate_override(policy, winner, broker.version) if winner else None
        yield finding("policy.overridden", name, severity=severity, other=state.policy)
    if actual := _find_policy(broker.policies, name):
        yield from _compare_definition(policy, actual, broker.version)
        yield from _find_priority_ties(policy, actual, broker)
    if isinstance(state, QueueState) and state.operator_policy:
        operator_policy = _find_policy(broker.operator_policies, state.operator_policy)
        # If the operator policy cannot be read, the finding says "settings" in place of its keys.
        keys = sorted(operator_policy.definition.keys() - _STORAGE_KEYS) if operator_policy else ["settings"]
        if keys:
            yield finding("operator_policy.tightens", name, other=state.operator_policy, keys=", ".join(keys))


def _compare_retention(broker: BrokerState) -> Iterator[Finding]:
    """Yield each limit by which a policy shortens the journal. For a stream, a policy overrides the arguments."""
    journal = broker.queues.get(JOURNAL)
    if journal is None:
        return
    operator_policy = _find_policy(broker.operator_policies, journal.operator_policy or "")
    for setting in journal_policy().settings:
        limit = journal.effective_policy_definition.get(setting.key, setting.value)
        if _read_limit(limit) < _read_limit(setting.value):
            is_from_operator = operator_policy is None or operator_policy.definition.get(setting.key) == limit
            policy = (is_from_operator and journal.operator_policy) or journal.policy
            yield finding(
                "journal.retention", JOURNAL, other=policy, key=setting.key, limit=limit, planned=setting.value
            )


def _read_limit(limit: Scalar) -> int:
    """Return a size in bytes, or an age such as ``12h`` in seconds."""
    text = str(limit)
    return int(text) if text.isdigit() else int(text[:-1]) * _SECONDS_BY_AGE_UNIT[text[-1]]


def _compare_definition(policy: Policy, actual: PolicyState, version: Version) -> Iterator[Finding]:
    planned = policy.definition(version)
    all_keys = planned.keys() | actual.definition.keys()
    changed_keys = {key for key in all_keys if planned.get(key) != actual.definition.get(key)}
    if changed_keys:
        severity: Severity | None = "fault" if changed_keys & _ESSENTIAL_KEYS else None
        yield finding("policy.changed", policy.name, severity=severity, keys=", ".join(sorted(changed_keys)))


def _find_priority_ties(policy: Policy, actual: PolicyState, broker: BrokerState) -> Iterator[Finding]:
    """Yield the other matching policies with the same priority. RabbitMQ may apply any of them."""
    for other in broker.policies or ():
        if other is not actual and other.priority == actual.priority and other.matches(policy.name, policy.applies_to):
            yield finding(
                "policy.tie", policy.name, severity=_rate_override(policy, other, broker.version), other=other.name
            )


def _find_policy(policies: Sequence[PolicyState] | None, name: str) -> PolicyState | None:
    return next((policy for policy in policies or () if policy.name == name), None)


def _rate_override(policy: Policy, other: PolicyState, version: Version) -> Severity:
    """Return how bad it is when another policy applies instead."""
    planned = policy.definition(version)
    has_essential_keys = all(
        other.definition.get(key) == value for key, value in planned.items() if key in _ESSENTIAL_KEYS
    )
    return "fault" if has_essential_keys else "loses_messages"
