"""Isolate suspect messages by giving each its own attempt (its own transaction).

A redelivered message is suspect because it may have crashed the previous process. Its attempts are counted in the store, so that
it becomes a dead letter if it keeps doing so. The messages of a batch that timed out are also retried one by one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import groupby

from messages.envelope import Envelope, Key
from messages.errors import StoreTooSlow
from store.contract import Transaction
from store.messaging import inbox
from store.operations import attempt_log
from workers.broker.connection import to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.consumer.time_outs import process_or_record_timeout
from workers.consumer.unrecorded import is_unrecorded


@dataclass(frozen=True, slots=True)
class Delivery:
    """One message as the broker delivered it."""

    envelope: Envelope
    is_redelivered: bool = False


def to_deliveries(batch: Sequence[Delivered]) -> list[Delivery]:
    """Return a consumer's batch with an envelope for each message."""
    return [Delivery(to_envelope(delivered), delivered.redelivered) for delivered in batch]


@dataclass(slots=True)
class Quarantine:
    """Turns deliveries into attempts. It stores the number of a redelivery's attempt before the attempt begins."""

    processor: Processor
    _numbers: dict[Key, int] = field(default_factory=dict)
    """The number of each running attempt, by message, so that a retry during a store outage is not counted again."""
    limit: Callable[[], AbstractContextManager[None]] = field(default=nullcontext, kw_only=True)
    """The time limit of one attempt (``workers.infrastructure.process.Watchdog``)."""

    async def process(self, deliveries: Sequence[Delivery]) -> None:
        """Process deliveries in their order: new ones together, redelivered ones alone.

        Raises:
            StoreAway: not all messages are committed. Call this again with the same deliveries when the store is back.
        """
        for is_redelivered, group in groupby(deliveries, lambda delivery: delivery.is_redelivered):
            envelopes = [delivery.envelope for delivery in group]
            if not is_redelivered:
                await self.run(Attempt(envelopes, received_at=self.processor.clock()))
                continue
            for envelope in envelopes:
                await self.run_counted(Attempt([envelope], received_at=self.processor.clock()))

    async def run(self, attempt: Attempt) -> None:
        """Process the messages together. After a timeout each runs alone, and only a second timeout counts against it."""
        try:
            with self.limit():
                await self.processor.process(attempt)
        except StoreTooSlow:
            for envelope in attempt.envelopes:
                with self.limit():
                    # This stores another timeout as a failure of the message, instead of raising it.
                    await process_or_record_timeout(self.processor, replace(attempt, envelopes=[envelope]))

    async def run_counted(self, attempt: Attempt) -> None:
        """Process a single message that may have crashed a process, and count the attempt first."""
        (envelope,) = attempt.envelopes
        with self.limit():
            inbox_row = await self.processor.store.read(lambda tx: inbox.find_message(tx, *envelope.key))
            is_duplicate = inbox_row is not None
            number = 1 if is_duplicate else await self._count_attempt(envelope)
        await self.run(replace(attempt, number=number, is_counted=True))
        self._numbers.pop(envelope.key, None)

    async def _count_attempt(self, envelope: Envelope) -> int:
        """Store that another attempt of this message begins, and return its number."""
        store = self.processor.store
        if envelope.key not in self._numbers:
            self._numbers[envelope.key] = 1 + await store.read(lambda tx: inbox.count_attempts(tx, envelope))
        number = self._numbers[envelope.key]
        now = self.processor.clock()
        await store.write(lambda tx: _record_attempt_start(tx, envelope, number, now))
        return number


async def _record_attempt_start(tx: Transaction, envelope: Envelope, number: int, now: datetime) -> None:
    """Store that an attempt begins. Repeating this after a commit that may have failed adds nothing."""
    is_new_attempt = await inbox.count_attempts(tx, envelope) < number
    # An unrecorded kind of message leaves no row in the inbox, so it gets none in the attempt log either.
    if is_new_attempt and not is_unrecorded(envelope.kind):
        if number == 1:  # The first delivery was not counted, so log that there was one.
            await attempt_log.add(tx, envelope.key, "redelivered", now)
        await attempt_log.begin(tx, envelope.key, now)
    await inbox.set_attempts(tx, envelope, number)
