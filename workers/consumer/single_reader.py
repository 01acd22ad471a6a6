"""Let one worker at a time read a queue, so that its messages take effect in order. The other workers stand by.

For example, worker A has received messages 1 and 2 and freezes. RabbitMQ ends its connection, which returns both messages to the
head of the queue and frees the lock. Worker B takes the lock, and processes 1, 2 and 3. When A wakes up, it finds 1 and 2 in the
inbox. A former reader therefore needs no fencing: it too begins a message only after all earlier ones are committed.

A former reader stays subscribed if its lock is deleted, or if its node is cut off from the other nodes. It gives way within
seconds of the deletion, or of the partition's end. Until then, RabbitMQ prefers the new reader, which subscribes with a higher
priority, as long as that reader's prefetch has room.
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

from aio_pika.abc import AbstractChannel
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError
from aiormq.exceptions import ChannelLockedResource, ChannelNotFoundEntity

from messages.errors import BrokerAway, Misconfigured, StoreAway
from store.contract import Store
from store.operations import paused
from workers.broker.connection import keep_cancellation
from workers.broker.reader_lock import ReaderLock
from workers.infrastructure.service_loop import wait_for_any

_LOOK_SECONDS: Final = 2.0
"""How often a standby asks the broker whether the queue has a reader, and a reader whether it is still the only one."""
_SUSPICION_SECONDS: Final = 10.0
"""How long messages wait before a standby tries the lock although the queue has a consumer, which may be on a lost node."""
_RETURN_SECONDS: Final = 10.0
"""How long a new reader waits for the former one's messages to return. A lost node's take five seconds. A consumer that stays
longer is on such a node, or ignores the lock."""
_PROBE_SECONDS: Final = 10.0
"""A database that answers no query in this time counts as unreachable."""
_YIELD_SECONDS: Final = 30.0
"""How long a reader keeps its messages without a database. Giving them back costs a delivery, and a failover takes less time."""
_BROKER_ERRORS: Final = (BrokerAway, Misconfigured, AMQPError, ChannelInvalidStateError, OSError)


class QueueCounts(NamedTuple):
    """What the broker says about a queue."""

    messages: int
    """The messages that no consumer has received."""
    consumers: int

    @property
    def may_be_unanswered(self) -> bool:
        """Return whether these are the zeros that RabbitMQ also gives if a quorum queue's leader is absent or slow."""
        return not self.messages and not self.consumers


async def count_queue(channel: AbstractChannel, queue: str, timeout_seconds: float) -> QueueCounts:
    """Ask the broker for a queue's counts."""
    async with asyncio.timeout(timeout_seconds):
        with keep_cancellation():
            state = (await channel.declare_queue(queue, passive=True)).declaration_result
    return QueueCounts(state.message_count or 0, state.consumer_count or 0)


@dataclass(frozen=True, slots=True)
class SingleReader:
    """Decides when one connection begins to read a queue, and when it must give way."""

    lock: ReaderLock
    store: Store
    halted: asyncio.Event
    watch_seconds: float
    """The time limit of a request to the broker, and the time between two searches for a rival."""

    async def stand_by(self, report: Callable[[QueueCounts], None]) -> bool:
        """Wait until the connection may consume. Return False if halted first. ``report`` gets the counts meanwhile."""
        channel = await self.lock.connection.channel(publisher_confirms=False)  # It ends with the connection.
        suspect_at = None
        while not self.halted.is_set():
            counts = await count_queue(channel, self.lock.queue, self.watch_seconds)
            if suspect_at is None or not counts.consumers or (counts.messages and time.monotonic() >= suspect_at):
                if await self._probe_store() == "ready" and await self.lock.acquire():
                    await self._wait_for_returns(channel, report)
                    return not self.halted.is_set()
                suspect_at = time.monotonic() + _SUSPICION_SECONDS
            elif not counts.messages:
                suspect_at = time.monotonic() + _SUSPICION_SECONDS
            report(counts)
            await wait_for_any(self.halted, seconds=_LOOK_SECONDS)
        return False

    async def _wait_for_returns(self, channel: AbstractChannel, report: Callable[[QueueCounts], None]) -> None:
        """Wait until the former consumer is gone. RabbitMQ can free its lock before it has taken its messages back."""
        gives_up_at = time.monotonic() + _RETURN_SECONDS
        while not self.halted.is_set() and time.monotonic() < gives_up_at:
            counts = await count_queue(channel, self.lock.queue, self.watch_seconds)
            if not counts.consumers:
                return
            report(counts._replace(consumers=counts.consumers + 1))  # This connection now counts as the reader.
            await wait_for_any(self.halted, seconds=_LOOK_SECONDS)

    async def until_store_is_lost(self, is_idle: Callable[[], bool]) -> None:
        """Return when the reader has held messages for too long without reaching the database.

        A full or locked database still answers. The reader then keeps its messages, because a standby would do no better.
        """
        reached_at = time.monotonic()
        while time.monotonic() - reached_at < _YIELD_SECONDS:
            await asyncio.sleep(_LOOK_SECONDS)
            if is_idle() or await self._probe_store() != "unreachable":
                reached_at = time.monotonic()

    async def until_rivaled(self, has_other_readers: Callable[[], bool]) -> None:
        """Return when a second worker holds the lock, too. That can happen when a partition of the cluster ends."""
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            if has_other_readers():
                with suppress(*_BROKER_ERRORS), keep_cancellation():
                    if await self.lock.has_rival():
                        return
                await asyncio.sleep(self.watch_seconds)  # The other consumer ignores the lock, and may stay for long.

    async def until_lock_is_lost(self, report: Callable[[QueueCounts], None]) -> None:
        """Return when somebody has deleted the lock. ``report`` gets the queue's counts meanwhile.

        The next reader waits longer than this takes (``_wait_for_returns``). Asking also keeps a policy from expiring the lock.
        """
        channel = None
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            with suppress(*_BROKER_ERRORS), keep_cancellation():
                if channel is None or channel.is_closed:
                    channel = await self.lock.connection.channel(publisher_confirms=False)
                try:
                    if self.lock.own_name is not None:
                        await count_queue(channel, self.lock.own_name, self.watch_seconds)
                except ChannelNotFoundEntity, ChannelLockedResource:
                    return
                report(await count_queue(channel, self.lock.queue, self.watch_seconds))

    async def _probe_store(self) -> Literal["ready", "paused", "unreachable"]:
        """Read the pauses, because the former reader may have left for one that this process has not noticed yet."""
        try:
            async with asyncio.timeout(_PROBE_SECONDS):
                pauses = await self.store.read(paused.pauses)
        except StoreAway, TimeoutError:
            return "unreachable"
        return "paused" if any(pause.part == self.lock.queue for pause in pauses) else "ready"
