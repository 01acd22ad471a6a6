"""Count the messages in the broker's queues."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from aio_pika.exceptions import AMQPError, ChannelNotFoundEntity

from messages.errors import BrokerAway
from workers.broker.connection import connected
from workers.broker.routing import is_queue_missing
from workers.broker.topology import plan_topology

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
        BrokerAway: the broker does not answer, or a queue is unavailable.
        Misconfigured: a URL, password or virtual host is wrong.
    """
    names = [queue.name for queue in plan_topology().queues]
    counts = await _count_over_amqp(amqp_url, names)
    return await add_management_counts(management, counts)


async def add_management_counts(management: Management | None, amqp_counts: Sequence[Depth]) -> tuple[Depth, ...]:
    """Add the management API's counts, for the queues that have statistics. The longest queue comes first."""
    states = () if management is None else await management.queues()
    queues = {queue.name: queue for queue in states if queue.is_counted}
    counts = []
    for count in amqp_counts:
        queue = queues.get(count.name)
        if queue is None:
            counts.append(count)
        else:
            counts.append(replace(count, depth=max(queue.messages, count.depth or 0), hidden=queue.hidden))
    return tuple(sorted(counts, key=lambda depth: (-(depth.depth or 0), depth.name)))


async def _count_over_amqp(url: str, names: list[str]) -> list[Depth]:
    counts = []
    try:
        async with connected(url, timeout_seconds=10.0) as connection:
            for name in names:
                # Each queue needs a new channel, because the broker closes it if the queue does not exist.
                channel = await connection.channel()
                try:
                    declared = (await channel.declare_queue(name, passive=True)).declaration_result
                    counts.append(Depth(name, depth=declared.message_count, consumers=declared.consumer_count))
                except ChannelNotFoundEntity as refusal:
                    if not is_queue_missing(refusal):
                        raise BrokerAway(f"The queue {name} is unavailable.") from refusal
                    counts.append(Depth(name, depth=None, consumers=None))
                else:
                    await channel.close()
    except (AMQPError, TimeoutError) as error:
        raise BrokerAway(f"The connection to RabbitMQ was lost: {type(error).__name__}.") from error
    return counts
