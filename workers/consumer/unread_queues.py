"""Decide whether to believe RabbitMQ when it says that a queue without a reader is empty."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from store.contract import Store
from store.operations import paused, queue_samples
from workers.consumer.single_reader import QueueCounts

_READERS_LEAVE_WITHIN: Final = timedelta(seconds=30)
"""Workers notice a pause within five seconds. A sample from before that may count messages that they still finished."""


@dataclass(slots=True)
class UnreadQueues:
    """Remembers which queues had messages that nobody can have taken since. A purge shows only when reading resumes."""

    _had_messages_at: dict[str, datetime] = field(default_factory=dict)

    def forget(self, queue: str) -> None:
        """Record that the queue is being read."""
        self._had_messages_at.pop(queue, None)

    async def accept_count(self, store: Store, queue: str, counts: QueueCounts, counted_at: datetime) -> bool:
        """Take note of a count, and return False if the queue's length is in fact unknown."""
        if counts.may_be_unanswered:
            return not await self._had_messages(store, queue, counted_at)
        if counts.consumers:
            self.forget(queue)
        else:
            self._had_messages_at[queue] = counted_at
        return True

    async def _had_messages(self, store: Store, queue: str, now: datetime) -> bool:
        paused_at = next((pause.since_at for pause in await store.read(paused.pauses) if pause.part == queue), None)
        seen_at = self._had_messages_at.get(queue)
        if seen_at is not None and (paused_at is None or seen_at >= paused_at):
            return True
        # This process may just have started, or just have stopped reading.
        sample = (await store.read(queue_samples.load)).get(queue)
        if sample is None or not sample.message_count:
            return False
        was_unread = paused_at is not None and sample.sampled_at - paused_at > _READERS_LEAVE_WITHIN
        return was_unread or sample.assess(now) == "behind"
