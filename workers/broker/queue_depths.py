"""Count the messages in the broker's queues."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from aio_pika.exceptions import AMQPError, ChannelNotFoundEntity

from messages.errors import BrokerAway
from workers.broker.connection import connected
from workers.broker.topology import plan

if TYPE_CHECKING:
    from workers.broker.management import Management


@dataclass(frozen=True, slots=True)
class Depth:
    """The messages of one queue. ``depth`` is None if the queue does not exist.

    ``hidden`` counts dead letters that RabbitMQ cannot deliver. It is None without the management API's statistics.
    """

    name: str
    depth: int | None
    consumers: int | None
    hidden: int | None = None


async def depths(amqp_url: str, management: Management | None) -> tuple[Depth, ...]:
    """Return every queue of this site, the longest first.

    AMQP counts only messages that no consumer holds. The management API counts all, but its numbers can be five seconds old.

    Raises:
        BrokerAway: the broker does not answer.
        Misconfigured: a URL, password or virtual host is wrong.
    """
    names = [queue.name for queue in plan().queues]
    found = await _by_amqp(amqp_url, names)
    if management is not None:
        found = await _with_management(management, found)
    return tuple(sorted(found, key=lambda depth: (-(depth.depth or 0), depth.name)))


async def _with_management(management: Management, found: list[Depth]) -> list[Depth]:
    queues = {queue.name: queue for queue in await management.queues() if queue.is_counted}
    return [
        replace(depth, depth=max(queue.messages, depth.depth or 0), hidden=queue.hidden)
        if (queue := queues.get(depth.name))
        else depth
        for depth in found
    ]


async def _by_amqp(url: str, names: list[str]) -> list[Depth]:
    found = []
    try:
        async with connected(url, 10.0) as connection:
            for name in names:  # the broker closes the channel if a queue does not exist
                channel = await connection.channel()
                try:
                    declared = (await channel.declare_queue(name, passive=True)).declaration_result
                    found.append(Depth(name, declared.message_count, declared.consumer_count))
                except ChannelNotFoundEntity:
                    found.append(Depth(name, None, None))
                else:
                    await channel.close()
    except (AMQPError, TimeoutError) as error:
        raise BrokerAway(f"The connection to RabbitMQ was lost: {type(error).__name__}.") from error
    return found
