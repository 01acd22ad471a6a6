"""Mark a RabbitMQ virtual host with the id of its database, so that two databases never share one virtual host.

The marker is an exchange that routes nothing. RabbitMQ keeps it on every node and in exported definitions. The id is in its
argument ``alternate-exchange``, the only one that RabbitMQ compares: the first declaration wins, and the error for any different
declaration quotes the winner's value. So claiming is atomic. It needs neither the management API nor a publish, which a resource
alarm would block.

``CANARY_PREFIX`` begins the names that the workers' user may declare.
"""

import asyncio
import re
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from aio_pika.abc import AbstractChannel
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, ChannelNotFoundEntity, ChannelPreconditionFailed
from aiormq.exceptions import ChannelAccessRefused

from messages.errors import BrokerAway, Misconfigured
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.definitions import CANARY_PREFIX

MARKER_EXCHANGE: Final = f"{CANARY_PREFIX}database"
"""The name has this prefix because a restricted user of the workers may declare no other."""
_ID_BYTES = 8  # RabbitMQ cuts its refusal at 255 bytes. This leaves 60 for the name of the virtual host.
_READERS_ID = "00" * _ID_BYTES
"""No database has this ID. A read claims the host with it, in order to be refused."""
_QUOTED_ID = re.compile(rf"{re.escape(CANARY_PREFIX)}([0-9a-f]{{{2 * _ID_BYTES}}})")
_ANSWER_SECONDS = 10.0


class MarkRefused(Misconfigured):
    """The mark keeps this database off the virtual host. Unlike a refused login, this is no sign of a restarting broker."""


def new_id() -> str:
    """Return an id for a database."""
    return secrets.token_hex(_ID_BYTES)


class DatabaseMarker:
    """The mark of one virtual host. Each method raises ``BrokerAway`` or ``Misconfigured`` if the broker cannot be asked."""

    def __init__(self, amqp_url: str) -> None:
        self._channel = PublishingChannel(amqp_url, name="pmp mark", confirms=False)

    async def read(self) -> str | None:
        """Return the id of the host's database, or None if the host has no mark."""
        try:
            async with self._open_channel() as channel:
                await channel.get_exchange(MARKER_EXCHANGE)
        except ChannelNotFoundEntity:
            return None
        # AMQP cannot read an exchange's arguments. A claim with another id fails, and the error reveals the real id.
        return await self.claim(_READERS_ID)

    async def replace(self, store_id: str) -> str:
        """Mark the host with this id, whatever mark it has. Return its id then, which differs if another claim was faster."""
        while True:
            await self.remove()
            host_id = await self.claim(store_id)
            # A read that had seen the former mark may have claimed the host by accident.
            if host_id != _READERS_ID:
                return host_id

    async def claim(self, store_id: str) -> str:
        """Mark the host with this id, unless it has a mark. Return the id that it has now."""
        try:
            async with self._open_channel() as channel:
                await channel.declare_exchange(
                    MARKER_EXCHANGE,
                    "fanout",
                    durable=True,
                    internal=True,
                    arguments={"alternate-exchange": CANARY_PREFIX + store_id},
                )
        except ChannelPreconditionFailed as refusal:
            for quoted_id in _QUOTED_ID.findall(str(refusal)):
                if quoted_id != store_id:
                    return str(quoted_id)
            raise MarkRefused(
                f"The exchange {MARKER_EXCHANGE} does not identify this database as its owner. Check PMP_STORE. "
                "If the setting is correct, run `pmp topology claim`."
            ) from refusal
        return store_id

    async def remove(self) -> None:
        """Leave the host without a mark."""
        async with self._open_channel() as channel:
            await channel.exchange_delete(MARKER_EXCHANGE)

    async def aclose(self) -> None:
        """Close the connection."""
        await self._channel.close()

    @asynccontextmanager
    async def _open_channel(self) -> AsyncIterator[AbstractChannel]:
        """Provide the channel with a timeout. Translate its errors, except for the two that the callers expect."""
        try:
            channel = await self._channel.open()
            async with asyncio.timeout(_ANSWER_SECONDS):
                with cancellation_as_broker_away():
                    yield channel
        except (AMQPError, ChannelInvalidStateError, OSError) as error:
            await self.aclose()  # A refusal has closed the channel.
            if isinstance(error, ChannelNotFoundEntity | ChannelPreconditionFailed):
                raise
            if isinstance(error, ChannelAccessRefused):
                raise MarkRefused(
                    f"The workers' RabbitMQ user must be allowed to configure, write and read {CANARY_PREFIX}*. "
                    f"RabbitMQ reported: {error}"
                ) from error
            raise BrokerAway(
                f"RabbitMQ did not respond to a request for {MARKER_EXCHANGE} ({type(error).__name__})."
            ) from error
