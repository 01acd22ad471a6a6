"""Decide whether to believe RabbitMQ when it says that a queue without a reader is empty.

RabbitMQ also answers "no messages, no consumers" when the queue's leader is absent or slow. For example, a paused queue had 40
messages a minute ago, and is now reported as empty. Nobody has read it since, so the report is not believed. If the queue really
was purged, its length stays unknown until it is read again.
"""

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from store.contract import Store
from store.operations import paused, queue_samples
from store.operations.queue_samples import QueueSample
from workers.consumer.single_reader import QueueCounts

_READERS_LEAVE_WITHIN: Final = timedelta(seconds=30)
"""Workers notice a pause within five seconds. A sample from before that may count messages that they still finished."""


@dataclass(slots=True)
class UnreadQueues:
    """Remembers when each queue was last seen with messages and without a reader."""

    _had_messages_at: dict[str, datetime] = field(default_factory=dict)

    def forget(self, queue: str) -> None:
        """Record that the queue is being read."""
        self._had_messages_at.pop(queue, None)

    async def accept_count(self, store: Store, queue: str, counts: QueueCounts, counted_at: datetime) -> bool:
        """Remember a count, and return whether it can be believed."""
        if counts.consumers:
            self.forget(queue)
            return True
        if counts.messages:
            self._had_messages_at[queue] = counted_at
            return True
        return not await self._must_have_messages(store, queue, counted_at)

    async def _must_have_messages(self, store: Store, queue: str, now: datetime) -> bool:
        paused_at = await _find_pause_time(store, queue)
        if self._was_seen_since_pause(queue, paused_at):
            return True
        # This process remembers nothing if it has just started or just stopped reading, so it asks what any worker has stored.
        sample = (await store.read(queue_samples.load)).get(queue)
        return sample is not None and _shows_unread_messages(sample, paused_at, now)

    def _was_seen_since_pause(self, queue: str, paused_at: datetime | None) -> bool:
        """Return whether this process has seen messages. Before the present pause, another worker may have read them."""
        seen_at = self._had_messages_at.get(queue)
        return seen_at is not None and (paused_at is None or seen_at >= paused_at)


async def _find_pause_time(store: Store, queue: str) -> datetime | None:
    """Return when an operator paused the queue, or None if it is not paused."""
    return next((pause.since_at for pause in await store.read(paused.pauses) if pause.part == queue), None)


def _shows_unread_messages(sample: QueueSample, paused_at: datetime | None, now: datetime) -> bool:
    """Return whether a sample has messages that were left after the readers had gone, or with which they did not keep up."""
    if not sample.message_count:
        return False
    had_readers_left = paused_at is not None and sample.sampled_at - paused_at > _READERS_LEAVE_WITHIN
    return had_readers_left or sample.assess(now) == "behind"
