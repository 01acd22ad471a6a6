"""Lock a queue for one reader. RabbitMQ releases the lock when the reader's connection ends, for whatever reason.

The lock is an empty exclusive queue, which only one connection can declare. RabbitMQ's "single active consumer" would do the same
job, but cannot be enabled on an existing queue.

Since RabbitMQ 4.2, an exclusive queue outlives its node until that node returns. So the lock has spare names. For example, while
``pmp.doctor.reader.ticket.0`` is stranded on a lost node, whoever declares ``pmp.doctor.reader.ticket.1`` reads ``pmp.ticket``.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final, Literal

import structlog
from aio_pika.abc import AbstractConnection
from aiormq.exceptions import ChannelClosed, ChannelLockedResource, ChannelNotFoundEntity

from messages.errors import BrokerAway
from workers.broker.connection import close_connection, open_connection
from workers.broker.definitions import CANARY_PREFIX
from workers.broker.routing import is_queue_missing

log = structlog.get_logger("pmp.consumer")

_NAMES: Final = 3  # A cluster of five nodes survives the loss of two.
_ARGUMENTS: Final = {"x-queue-type": "classic", "x-max-length": 0}
_SILENT_SECONDS: Final = 20.0
"""RabbitMQ does not answer a question about a queue on a lost node. With the documented ``net_ticktime``, the cluster has noticed
the loss after this time, too."""


async def try_reader_lock(connection: AbstractConnection, amqp_url: str, queue: str, *, has_consumers: bool) -> bool:
    """Lock the queue until the connection ends. Return False if another connection holds the lock.

    RabbitMQ logs each refused request as an error, so do not poll with this.
    """
    names = [f"{CANARY_PREFIX}reader.{queue.removeprefix('pmp.')}.{number}" for number in range(_NAMES)]
    if has_consumers:  # The reader may hold a spare name, although the first one is free again.
        for name in tuple(names):
            state = await _inspect(amqp_url, name)
            if state == "held":
                return False
            if state == "stranded":
                names.remove(name)
    for name in names:
        refusal = await _declare(connection, name, exclusive=True, arguments=_ARGUMENTS)
        if refusal is None:
            return True
        if not isinstance(refusal, ChannelLockedResource | ChannelNotFoundEntity):
            # The broker allows no lock, as when a limit of queues is reached. Processing matters more than order.
            log.error("order_not_protected", queue=queue, error=type(refusal).__name__)
            return True
        if await _inspect(amqp_url, name) != "stranded":
            return False
    return False


async def _inspect(amqp_url: str, name: str) -> Literal["free", "held", "stranded"]:
    """Ask on a separate connection, because a request that gets no answer delays the end of its connection by a minute."""
    connection = await open_connection(amqp_url, name="pmp reader check")
    try:
        refusal = await _declare(connection, name, passive=True)
    except TimeoutError:
        return "stranded"
    finally:
        await close_connection(connection)
    if isinstance(refusal, ChannelLockedResource):
        return "held"
    is_unavailable = isinstance(refusal, ChannelNotFoundEntity) and not is_queue_missing(refusal)
    return "stranded" if is_unavailable else "free"


async def _declare(connection: AbstractConnection, name: str, **options: Any) -> ChannelClosed | None:
    """Return the broker's refusal, or None. A refusal closes the channel, and aio-pika would keep a closed one in memory."""
    if connection.transport is None or connection.transport.connection.is_closed:
        raise BrokerAway("The connection to RabbitMQ was lost.")
    async with asyncio.timeout(_SILENT_SECONDS):
        channel = await connection.transport.connection.channel(publisher_confirms=False)
        try:
            await channel.queue_declare(name, **options)
        except ChannelClosed as refusal:
            return refusal
        await channel.close()
    return None
