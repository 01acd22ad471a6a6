"""Declare the planned topology on a broker: exchanges, queues and bindings over AMQP, and policies through the management API."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass
from typing import Literal, override

from aio_pika.abc import AbstractChannel, AbstractConnection
from aio_pika.exceptions import AMQPConnectionError, ChannelClosed, ChannelNotFoundEntity, ChannelPreconditionFailed
from tenacity import stop_after_delay

from messages.errors import BrokerAway, Misconfigured
from workers.broker.connection import connected
from workers.broker.management import Management
from workers.broker.routing import is_queue_missing
from workers.broker.snapshot import BrokerState
from workers.broker.topology import JOURNAL, JOURNAL_ARGUMENTS, Plan, Policy, journal_bindings, journal_policy
from workers.infrastructure.retry import retrying

CONNECT_SECONDS = 10.0
DECLARE_SECONDS = 60.0
"""For all declarations together. A quorum queue needs about 50 ms to elect its leader."""
QUEUE_WAIT_SECONDS = 30.0
"""A broker that has just started accepts connections before its queues are ready."""

NO_MANAGEMENT = (
    "Creating policies requires RabbitMQ's management API. Set PMP_MANAGEMENT_URL, or import "
    "deploy/rabbitmq/definitions-base.json and then the overlays up to your RabbitMQ version into the virtual host."
)


@dataclass(frozen=True, slots=True)
class Change:
    """One change that declaring makes."""

    verb: Literal["create", "change"]
    what: Literal["exchange", "queue", "binding", "policy"]
    name: str

    @override
    def __str__(self) -> str:
        return f"{self.verb} {self.what} {self.name}"


class _QueueUnavailable(BrokerAway):
    """A queue exists, but its process or its node is not running."""


async def declare(
    url_or_connection: str | AbstractConnection,
    management: Management | None,
    plan: Plan,
    *,
    journal: bool | None = False,
) -> tuple[Change, ...]:
    """Create what is missing, correct the policies and return the changes. Nothing is removed.

    With ``journal`` the journal is created, too, and with None only in a virtual host that has none of the planned queues. A
    journal that exists gets the bindings and the policy that it lacks.

    Policies come before their queues, so that no queue is ever without its policy. The queues for dead letters come first.

    Raises:
        Misconfigured: there is no management API, a permission is missing, or something has the name but another type.
        BrokerAway: the broker does not answer, or a queue stays unavailable.
    """
    if management is None:
        raise Misconfigured(NO_MANAGEMENT)
    broker = await management.snapshot()
    has_journal = _needs_journal(plan, broker, journal=journal)
    # The changes are listed first, from the snapshot. Declaring something that already exists has no effect.
    planned_changes = _list_changes(plan, broker, has_journal=has_journal)
    retry = retrying(_QueueUnavailable, stop=stop_after_delay(QUEUE_WAIT_SECONDS), max_seconds=2)
    await retry(_declare_once, url_or_connection, management, plan, broker, has_journal=has_journal)
    return planned_changes


async def _declare_once(
    url_or_connection: str | AbstractConnection,
    management: Management,
    plan: Plan,
    broker: BrokerState,
    *,
    has_journal: bool,
) -> None:
    try:
        async with asyncio.timeout(DECLARE_SECONDS), _open_channel(url_or_connection) as channel:
            for exchange in plan.exchanges:
                await channel.declare_exchange(exchange.name, exchange.kind, durable=True)
            for policy in _list_outdated_policies(plan, broker, has_journal=has_journal):
                await management.put_policy(policy, broker.version)
            if has_journal:  # This precedes the queues, so that a second attempt still finds a new virtual host.
                await channel.declare_queue(JOURNAL, durable=True, arguments=dict(JOURNAL_ARGUMENTS))
            await _declare_queues(channel, plan)
            if has_journal:
                await _bind_journal(channel, plan)
    except ChannelPreconditionFailed as error:
        raise Misconfigured(
            "A queue or exchange with this name already exists with different properties. "
            f"Delete it, then declare the topology again. RabbitMQ reported: {error}"
        ) from error
    except ChannelClosed as error:
        if isinstance(error, ChannelNotFoundEntity) and not is_queue_missing(error):
            raise _QueueUnavailable(f"A queue is unavailable. Try again later. RabbitMQ reported: {error}") from error
        raise Misconfigured(f"RabbitMQ rejected the declaration: {error}") from error
    except (AMQPConnectionError, TimeoutError) as error:
        raise BrokerAway(
            f"The connection to RabbitMQ was lost while declaring the topology ({type(error).__name__})."
        ) from error


async def changes(management: Management | None, plan: Plan, *, journal: bool | None = False) -> tuple[Change, ...]:
    """Return the changes that ``declare`` would make."""
    if management is None:
        raise Misconfigured(NO_MANAGEMENT)
    broker = await management.snapshot()
    return _list_changes(plan, broker, has_journal=_needs_journal(plan, broker, journal=journal))


def _needs_journal(plan: Plan, broker: BrokerState, *, journal: bool | None) -> bool:
    """Return whether the site has or gets a journal. An upgrade must not bring back one that was given up."""
    is_new_site = not any(queue.name in broker.queues for queue in plan.queues)
    return JOURNAL in broker.queues or (is_new_site if journal is None else journal)


async def _declare_queues(channel: AbstractChannel, plan: Plan) -> None:
    for queue in plan.queues:
        declared = await channel.declare_queue(queue.name, durable=True, arguments=dict(queue.arguments))
        for binding in plan.bindings:
            if binding.queue == queue.name:
                await declared.bind(binding.exchange, binding.routing_key)


async def _bind_journal(channel: AbstractChannel, plan: Plan) -> None:
    stream = await channel.get_queue(JOURNAL, ensure=False)
    for binding in journal_bindings(plan):
        await stream.bind(binding.exchange, binding.routing_key)


@asynccontextmanager
async def _open_channel(broker: str | AbstractConnection) -> AsyncIterator[AbstractChannel]:
    """Open a channel. A given connection stays open afterwards."""
    opening = connected(broker, CONNECT_SECONDS) if isinstance(broker, str) else nullcontext(broker)
    async with opening as connection, connection.channel() as channel:
        yield channel


def _list_changes(plan: Plan, broker: BrokerState, *, has_journal: bool) -> tuple[Change, ...]:
    queue_names = [queue.name for queue in plan.queues]
    bindings = list(plan.bindings)
    if has_journal:
        queue_names.append(JOURNAL)
        bindings += journal_bindings(plan)
    existing_policies = {policy.name for policy in broker.policies or ()}
    existing_bindings = broker.queue_bindings

    needed = []
    for exchange in plan.exchanges:
        if exchange.name not in broker.exchanges:
            needed.append(Change("create", "exchange", exchange.name))
    for policy in _list_outdated_policies(plan, broker, has_journal=has_journal):
        needed.append(Change("change" if policy.name in existing_policies else "create", "policy", policy.name))
    for name in queue_names:
        if name not in broker.queues:
            needed.append(Change("create", "queue", name))
    for binding in bindings:
        if binding not in existing_bindings:
            needed.append(Change("create", "binding", f"{binding.exchange} --{binding.routing_key}--> {binding.queue}"))
    return tuple(needed)


def _list_outdated_policies(plan: Plan, broker: BrokerState, *, has_journal: bool) -> list[Policy]:
    policies = (*plan.policies, journal_policy()) if has_journal else plan.policies
    return [policy for policy in policies if not _is_up_to_date(policy, broker)]


def _is_up_to_date(policy: Policy, broker: BrokerState) -> bool:
    """Return whether the broker has the policy exactly as planned."""
    planned = {"name": policy.name} | policy.body(broker.version)
    return any(actual.model_dump(by_alias=True) == planned for actual in broker.policies or ())
