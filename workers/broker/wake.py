"""Tell the relays of other processes that the outbox has new work, so that nobody waits for their poll.

A call carries nothing and may be lost. The outbox alone says what is sent, and the poll finds it within a second.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress

from aio_pika.abc import AbstractChannel, AbstractIncomingMessage
from aio_pika.exceptions import AMQPError

from messages.errors import BrokerAway, Misconfigured
from workers.broker.channel import PublishingChannel
from workers.broker.connection import as_broker_away

_EXCHANGE = "amq.direct"  # Every virtual host has it, and no publisher's permissions reach it.
_KEY = "pmp.wake"
_BETWEEN_CALLS_SECONDS = 0.02  # Nobody feels this, and a stream of messages does not pay for a call with each.
_PUBLISH_SECONDS, _RETRY_SECONDS = 5.0, 1.0


async def call_relays(amqp_url: str, has_new_work: asyncio.Event) -> None:
    """Call whenever the event is set, until cancelled. Commits that closely follow a call share the next one."""
    line = PublishingChannel(amqp_url, name="pmp wakes relays", confirms=False)
    try:
        while await has_new_work.wait():
            has_new_work.clear()
            try:
                channel = await (await line.open()).get_underlay_channel()
                with as_broker_away():
                    await channel.basic_publish(b"", exchange=_EXCHANGE, routing_key=_KEY, timeout=_PUBLISH_SECONDS)
                await asyncio.sleep(_BETWEEN_CALLS_SECONDS)
            except (BrokerAway, Misconfigured, AMQPError, OSError, RuntimeError):  # the relays report an outage
                await line.close()
                await asyncio.sleep(_RETRY_SECONDS)
    finally:
        await line.close()


class WakeListener:
    """Hears the calls in a queue that ends with its connection."""

    def __init__(self, amqp_url: str, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._line = PublishingChannel(amqp_url, name="pmp relay is woken", confirms=False, prepare=self._subscribe)

    async def run_once(self) -> int:
        """Listen again if the connection was lost. Return 0, so that the service loop rests.

        Raises:
            BrokerAway: RabbitMQ does not answer, or refuses the queue.
        """
        with suppress(Misconfigured):  # the login worked before, so the broker may be restarting
            await self._line.open()
        return 0

    async def _subscribe(self, channel: AbstractChannel) -> None:
        async def woken(_: AbstractIncomingMessage) -> None:
            self._wake()

        queue = await channel.declare_queue(exclusive=True, arguments={"x-max-length": 1})
        await queue.bind(_EXCHANGE, _KEY)
        await queue.consume(woken, no_ack=True)
        self._wake()  # for the calls that nobody heard

    async def close(self) -> None:
        """Close the connection."""
        await self._line.close()
