"""Probe the broker over AMQP for `pmp doctor`: what exists, what the user may read, and whether a test message (canary) arrives.

The parameter ``seconds`` is the timeout of each request.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable
from functools import partial
from operator import methodcaller

from aio_pika import DeliveryMode, Message
from aio_pika.abc import AbstractChannel, AbstractConnection, AbstractIncomingMessage
from aio_pika.exceptions import (
    ChannelClosed,
    ChannelNotFoundEntity,
    ChannelPreconditionFailed,
    DeliveryError,
    PublishError,
)
from aiormq.exceptions import ChannelAccessRefused

from workers.broker.comparison import missing_exchange
from workers.broker.definitions import CANARY_KEY_PREFIX, CANARY_PREFIX
from workers.broker.findings import Finding, as_journal_only, finding
from workers.broker.routing import is_queue_missing
from workers.broker.topology import JOURNAL, MESSAGE_PRIORITY, SHARED_QUEUES, Plan

type Question = Callable[[AbstractChannel], Awaitable[object]]

_CANARY_ERRORS: tuple[tuple[type[Exception], str], ...] = (
    (TimeoutError, "canary.silent"),
    (PublishError, "canary.returned"),
    (ChannelAccessRefused, "canary.permission"),
    (ChannelNotFoundEntity, "canary.no_exchange"),
    (ChannelPreconditionFailed, "message_size.short"),  # The broker's size limit is lower than the workers'.
)


async def find_missing(connection: AbstractConnection, plan: Plan, seconds: float) -> list[Finding]:
    """Return the planned exchanges and queues that do not exist, and the queues that are unavailable."""
    findings = []
    for exchange in plan.exchanges:
        error = await _try_request(connection, seconds, methodcaller("get_exchange", exchange.name))
        if isinstance(error, ChannelNotFoundEntity):
            findings.append(missing_exchange(exchange.name))
    for queue in plan.queues:
        error = await _try_request(connection, seconds, methodcaller("get_queue", queue.name))
        if is_queue_missing(error):
            missing = finding("queue.missing", queue.name)
            is_journaled = not queue.terminal and await _has_journal(connection, seconds)
            findings.append(as_journal_only(missing) if is_journaled else missing)
        elif isinstance(error, ChannelNotFoundEntity):
            findings.append(finding("queue.unavailable", queue.name))
    return findings


async def _has_journal(connection: AbstractConnection, seconds: float) -> bool:
    return not is_queue_missing(await _try_request(connection, seconds, methodcaller("get_queue", JOURNAL)))


async def find_unreadable(connection: AbstractConnection, plan: Plan, seconds: float) -> list[Finding]:
    """Return the planned queues that this user may not read.

    The consumer has an impossible priority. RabbitMQ refuses that, but only after it has checked the permission. So no message is
    delivered. Each request writes a line into the broker's log.
    """
    findings = []
    for queue in plan.queues:

        async def consume(channel: AbstractChannel, name: str = queue.name) -> None:
            await channel.set_qos(prefetch_count=1)
            amqp_queue = await channel.get_queue(name, ensure=False)
            await amqp_queue.consume(_ignore, arguments={"x-priority": "not a number"})

        error = await _try_request(connection, seconds, consume)
        if isinstance(error, ChannelAccessRefused):
            findings.append(finding("permission.read", queue.name, error=error))
    return findings


async def find_competing_readers(connection: AbstractConnection, plan: Plan, seconds: float) -> list[Finding]:
    """Return the queues that need one reader for their order, but have several."""
    findings = []

    async def count_consumers(channel: AbstractChannel, name: str) -> None:
        count = (await channel.declare_queue(name, passive=True)).declaration_result.consumer_count or 0
        if count > 1:
            findings.append(finding("order.unprotected", name, count=count))

    for queue in plan.queues:
        if queue.name not in SHARED_QUEUES:
            await _try_request(connection, seconds, partial(count_consumers, name=queue.name))
    return findings


async def _try_request(connection: AbstractConnection, seconds: float, request: Question) -> ChannelClosed | None:
    """Return the broker's refusal of a request, or None. Each request needs its own channel, because a refusal closes it."""
    async with asyncio.timeout(seconds), connection.channel() as channel:
        try:
            await request(channel)
        except ChannelClosed as refusal:
            return refusal
    return None


async def _ignore(message: AbstractIncomingMessage) -> None:
    """Leave the message unacknowledged. It returns to its queue when the channel closes."""


async def send_canary(connection: AbstractConnection, exchange: str, size: int, seconds: float) -> Finding:
    """Send a test message through an exchange into a queue of its own, which no worker reads. Tell whether it arrived."""
    try:
        async with asyncio.timeout(seconds), connection.channel(on_return_raises=True) as channel:
            await _send_and_receive(channel, exchange, size)
    except (TimeoutError, DeliveryError, ChannelClosed) as error:
        return finding(_classify_canary_error(error), exchange, size=size, seconds=seconds, error=error)
    return finding("canary", exchange, size=size)


def _classify_canary_error(error: Exception) -> str:
    for error_type, check in _CANARY_ERRORS:
        if isinstance(error, error_type):
            return check
    return "canary.refused"


async def _send_and_receive(channel: AbstractChannel, exchange: str, size: int) -> None:
    name = secrets.token_hex(8)
    queue = await channel.declare_queue(CANARY_PREFIX + name, exclusive=True, auto_delete=True)
    await queue.bind(exchange, CANARY_KEY_PREFIX + name)
    arrived = asyncio.Event()

    async def receive(message: AbstractIncomingMessage) -> None:
        await message.ack()
        arrived.set()

    await queue.consume(receive)
    # The type only labels this as a test message of `pmp doctor`.
    message = Message(
        bytes(size),
        message_id=name,
        type="doctor.canary",
        delivery_mode=DeliveryMode.NOT_PERSISTENT,
        priority=MESSAGE_PRIORITY,
    )
    target = await channel.get_exchange(exchange, ensure=False)
    await target.publish(message, CANARY_KEY_PREFIX + name, mandatory=True)
    await arrived.wait()
