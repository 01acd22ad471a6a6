"""Lock a queue for one reader. RabbitMQ releases the lock when the reader's connection ends, for whatever reason.

The lock is an empty exclusive queue, which only one connection can declare. RabbitMQ's "single active consumer" would do the same
job, but cannot be enabled on an existing queue.

Since RabbitMQ 4.2, an exclusive queue outlives its node until that node returns. So the lock has spare names. For example, while
``pmp.doctor.reader.ticket.0`` is stranded on a lost node, whoever declares ``pmp.doctor.reader.ticket.1`` reads ``pmp.ticket``.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

import structlog
from aio_pika.abc import AbstractConnection
from aiormq.exceptions import ChannelClosed, ChannelLockedResource, ChannelNotFoundEntity

from messages.errors import BrokerAway
from workers.broker.definitions import CANARY_PREFIX
from workers.broker.routing import is_queue_missing

log = structlog.get_logger("pmp.consumer")

_NAMES: Final = 3  # A cluster of five nodes survives the loss of two.
_ARGUMENTS: Final = {"x-queue-type": "classic", "x-max-length": 0}
_ANSWER_SECONDS: Final = 30.0  # A request for a queue on a lost node waits until the cluster has noticed the loss.


async def try_reader_lock(connection: AbstractConnection, queue: str, *, has_consumers: bool) -> bool:
    """Lock the queue until the connection ends. Return False if another connection holds the lock.

    RabbitMQ logs each refused request as an error, so do not poll with this.
    """
    names = [f"{CANARY_PREFIX}reader.{queue.removeprefix('pmp.')}.{number}" for number in range(_NAMES)]
    if has_consumers:  # The reader may hold a spare name, although the first one is free again.
        for name in names:
            if await _is_held(connection, name):
                return False
    for name in names:
        refusal = await _declare(connection, name, exclusive=True, arguments=_ARGUMENTS)
        if refusal is None:
            return True
        if not isinstance(refusal, ChannelLockedResource | ChannelNotFoundEntity):
            # The broker allows no lock, as when a limit of queues is reached. Processing matters more than order.
            log.error("order_not_protected", queue=queue, error=type(refusal).__name__)
            return True
        if not await _is_stranded(connection, name):
            return False
    return False


async def _is_held(connection: AbstractConnection, name: str) -> bool:
    return isinstance(await _declare(connection, name, passive=True), ChannelLockedResource)


async def _is_stranded(connection: AbstractConnection, name: str) -> bool:
    refusal = await _declare(connection, name, passive=True)
    return isinstance(refusal, ChannelNotFoundEntity) and not is_queue_missing(refusal)


async def _declare(connection: AbstractConnection, name: str, **options: Any) -> ChannelClosed | None:
    """Return the broker's refusal, or None. A refusal closes the channel, and aio-pika would keep a closed one in memory."""
    if connection.transport is None or connection.transport.connection.is_closed:
        raise BrokerAway("The connection to RabbitMQ was lost.")
    async with asyncio.timeout(_ANSWER_SECONDS):
        channel = await connection.transport.connection.channel(publisher_confirms=False)
        try:
            await channel.queue_declare(name, **options)
        except ChannelClosed as refusal:
            return refusal
        await channel.close()
    return None
