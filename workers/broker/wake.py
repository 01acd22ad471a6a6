"""Wake the relays in other processes when the outbox table has new work, so that nobody waits for their next poll.

A wake-up signal carries no data and may be lost. The outbox alone decides what is sent, and the relays poll it every
second.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from aio_pika.abc import AbstractChannel, AbstractIncomingMessage
from aio_pika.exceptions import AMQPError

from messages.errors import BrokerAway, Misconfigured
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away

_EXCHANGE = "amq.direct"  # Every virtual host has it, and no publisher's permissions reach it.
_ROUTING_KEY = "pmp.wake"
_SIGNAL_INTERVAL_SECONDS = 0.02  # Nobody notices this delay, and it spares a stream of messages one signal each.
_PUBLISH_SECONDS = 5.0
_RETRY_SECONDS = 1.0


async def publish_wake_signals(amqp_url: str, has_new_work: asyncio.Event) -> None:
    """Publish a signal whenever the event is set, until canceled. Commits that closely follow a signal share the next one."""
    publishing = PublishingChannel(amqp_url, name="pmp wakes relays", confirms=False)
    try:
        while await has_new_work.wait():
            has_new_work.clear()
            try:
                channel = await publishing.open()
                raw_channel = await channel.get_underlay_channel()
                with cancellation_as_broker_away():
                    await raw_channel.basic_publish(
                        b"", exchange=_EXCHANGE, routing_key=_ROUTING_KEY, timeout=_PUBLISH_SECONDS
                    )
                await asyncio.sleep(_SIGNAL_INTERVAL_SECONDS)
            except BrokerAway, Misconfigured, AMQPError, OSError, RuntimeError:
                # The relays report an outage themselves.
                await publishing.close()
                await asyncio.sleep(_RETRY_SECONDS)
    finally:
        await publishing.close()


class WakeListener:
    """Receives the signals through an exclusive queue, which is deleted with its connection."""

    def __init__(self, amqp_url: str, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._channel = PublishingChannel(amqp_url, name="pmp relay is woken", confirms=False, prepare=self._subscribe)

    async def run_once(self) -> int:
        """Listen again if the connection was lost. Return 0, so that the service loop rests.

        Raises:
            BrokerAway: RabbitMQ does not answer, or refuses the queue.
        """
        with suppress(Misconfigured):  # the login worked before, so the broker may be restarting
            await self._channel.open()
        return 0

    async def _subscribe(self, channel: AbstractChannel) -> None:
        async def woken(_: AbstractIncomingMessage) -> None:
            self._wake()

        queue = await channel.declare_queue(exclusive=True, arguments={"x-max-length": 1})
        await queue.bind(_EXCHANGE, _ROUTING_KEY)
        await queue.consume(woken, no_ack=True)
        self._wake()  # Signals may have been missed while there was no queue.

    async def close(self) -> None:
        """Close the connection."""
        await self._channel.close()
