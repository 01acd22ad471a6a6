"""Check regularly that RabbitMQ accepts messages. What it refuses never reaches the store, so no other check would notice."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Mapping
from contextlib import suppress
from typing import Final
from urllib.parse import quote

from aio_pika import Message
from aio_pika.abc import AbstractChannel
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, ChannelNotFoundEntity
from pydantic import TypeAdapter, ValidationError

from messages.errors import PmpError
from store.operations.intake import Check, part_of
from workers.broker.channel import PublishingChannel
from workers.broker.connection import as_broker_away
from workers.broker.definitions import CANARY_PREFIX
from workers.broker.management import Management
from workers.broker.snapshot import QueueState
from workers.broker.topology import plan
from workers.infrastructure.service_loop import Failures

CHECK_SECONDS: Final = 20.0
_ANSWER_SECONDS = 10.0
_FULL_FROM = 0.8
"""A quorum queue that was full refuses messages until it is back at this share of its limit."""
_MAY_BE_FULL = 500
"""About so many of the largest files fill their queue."""


class _Filling(QueueState):
    message_bytes_ready: int | None = None
    """None if the broker collects no statistics."""

    def is_full(self, waiting: int) -> bool:
        """Tell whether the waiting messages are near a limit of the queue."""
        used = {"max-length": waiting, "max-length-bytes": self.message_bytes_ready or 0}
        return any(isinstance(most := self.applied(key), int) and used[key] >= most * _FULL_FROM for key in used)


_FILLINGS = TypeAdapter(tuple[_Filling, ...])


class IntakeCheck:
    """Publishes a test message and looks for full queues. ``failures`` takes the results to the store."""

    def __init__(self, amqp_url: str, management: Management | None, failures: Failures) -> None:
        self._management, self._failures = management, failures
        self._channel = PublishingChannel(amqp_url, name="pmp intake check", prepare=self._declare_sink)
        self._sink = ""
        self._asking: asyncio.Task[Mapping[str, int] | str] | None = None
        """An open question is not asked again: RabbitMQ does not even notice that a blocked connection closes."""

    async def run_once(self) -> int:
        """Check once. Return 0, because there is never more to do."""
        asking = self._asking = self._asking or asyncio.create_task(self._ask())
        await asyncio.wait([asking], timeout=_ANSWER_SECONDS)
        if not asking.done():
            await self._report("broker", "RabbitMQ confirms no message, as in a disk or memory alarm")
            return 0
        self._asking = None
        found = asking.result()
        if isinstance(found, str):
            await self._report("broker", found)
        else:
            await self._report("broker", None)
            await self._check_queues(found)
        return 0

    async def close(self) -> None:
        """Give up an open question, and close the connection."""
        if self._asking is not None:
            self._asking.cancel()
            await asyncio.wait([self._asking])
        await self._channel.close()

    async def _declare_sink(self, channel: AbstractChannel) -> None:
        """Declare a queue that keeps nothing. A message without a queue would count as unroutable in RabbitMQ's metrics."""
        self._sink = CANARY_PREFIX + secrets.token_hex(8)
        await channel.declare_queue(self._sink, exclusive=True, arguments={"x-max-length": 0})

    async def _ask(self) -> Mapping[str, int] | str:
        """Return how many messages wait in each queue, or why RabbitMQ takes none."""
        waiting = {}
        try:
            with as_broker_away():
                channel = await self._channel.open()
                await channel.default_exchange.publish(Message(b"?", type="doctor.canary"), self._sink)
                for queue in plan().queues:
                    try:
                        declared = await channel.declare_queue(queue.name, passive=True)
                    except ChannelNotFoundEntity:
                        return f"The queue {queue.name} is missing"
                    waiting[queue.name] = declared.declaration_result.message_count or 0
        except PmpError as error:
            return str(error).removesuffix(".")
        except (AMQPError, ChannelInvalidStateError, OSError) as error:
            await self._channel.close()
            return f"RabbitMQ does not take a test message ({type(error).__name__})"
        return waiting

    async def _check_queues(self, waiting: Mapping[str, int]) -> None:
        known = await self._fillings() if any(waiting.values()) else {}
        full = [name for name, number in waiting.items() if number and name in known and known[name].is_full(number)]
        long = [name for name, number in waiting.items() if number >= _MAY_BE_FULL and name not in known]
        await self._report("queues", f"Full or nearly full: {', '.join(full)}" if full else None)
        await self._report("unchecked", f"Long, and perhaps full: {', '.join(long)}" if long else None)

    async def _fillings(self) -> Mapping[str, _Filling]:
        """Return the queues whose size and limits the management API tells. AMQP tells neither."""
        if self._management is not None:
            with suppress(PmpError, ValidationError):
                answer = await self._management.ask("GET", f"queues/{quote(self._management.vhost, safe='')}")
                return {one.name: one for one in _FILLINGS.validate_json(answer) if one.message_bytes_ready is not None}
        return {}

    async def _report(self, check: Check, fault: str | None) -> None:
        await self._failures.report(part_of(check, self._failures.machine), fault)
