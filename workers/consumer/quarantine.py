"""Isolate suspect messages by giving each its own attempt (its own transaction).

Most crashes are not the fault of any message, so messages still share an attempt at their first redelivery. From the second one,
or if the broker does not count deliveries, a message is suspect. Its attempts are counted in the store, so that it becomes a dead
letter if it keeps crashing the process. The messages of a batch that timed out are also retried one by one.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import groupby
from operator import attrgetter

from messages.envelope import Envelope, Key
from messages.errors import StoreTooSlow
from store.contract import Transaction
from store.messaging import inbox
from store.operations import attempt_log
from workers.broker.connection import to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.topology import DELIVERY_LIMIT
from workers.consumer.attempt import LOST_ATTEMPTS_MAX, Attempt, decide_after_crashes
from workers.consumer.processor import Processor
from workers.consumer.time_outs import process_or_record_timeout
from workers.consumer.unrecorded import is_unrecorded


@dataclass(frozen=True, slots=True)
class Delivery:
    """One message as the broker delivered it."""

    envelope: Envelope
    is_redelivered: bool = False
    earlier_deliveries: int | None = None
    """The broker's count for a redelivered message, if it has one."""

    @property
    def is_suspect(self) -> bool:
        """Return whether the message was delivered at least twice before, or an unknown number of times."""
        return self.is_redelivered and self.earlier_deliveries != 1

    @property
    def is_last(self) -> bool:
        """Return whether the broker gives up on the message if this delivery is not acknowledged."""
        return self.earlier_deliveries == DELIVERY_LIMIT


def to_deliveries(batch: Sequence[Delivered]) -> list[Delivery]:
    """Return a consumer's batch with an envelope for each message."""
    return [Delivery(to_envelope(delivered), delivered.redelivered, _read_count(delivered)) for delivered in batch]


def _read_count(delivered: Delivered) -> int | None:
    if not delivered.redelivered:  # The header can then only be the sender's.
        return None
    count = (delivered.properties.get("headers") or {}).get("x-delivery-count")
    return count if isinstance(count, int) else None


@dataclass(slots=True)
class Quarantine:
    """Turns deliveries into attempts. It stores the number of a redelivery's attempt before the attempt begins."""

    processor: Processor
    _running_attempts: dict[Key, int] = field(default_factory=dict)
    """The number of each running attempt, by message, so that a retry during a store outage is not counted again."""
    limit: Callable[[], AbstractContextManager[None]] = field(default=nullcontext, kw_only=True)
    """The time limit of one attempt (``workers.infrastructure.process.Watchdog``)."""

    async def process(self, deliveries: Sequence[Delivery]) -> None:
        """Process deliveries in their order: suspect ones alone, and the others together.

        Raises:
            StoreAway: not all messages are committed. Call this again with the same deliveries when the store is back.
        """
        for _, group in groupby(deliveries, attrgetter("is_redelivered", "earlier_deliveries")):
            first, *others = group
            envelopes = [delivery.envelope for delivery in (first, *others)]
            if not first.is_suspect:
                await self.run(Attempt(envelopes, self.processor.clock(), is_first_redelivery=first.is_redelivered))
                continue
            run_alone = self._run_last_delivery if first.is_last else self.run_counted
            for envelope in envelopes:
                await run_alone(Attempt([envelope], received_at=self.processor.clock()))

    async def _run_last_delivery(self, attempt: Attempt) -> None:
        """Deny a message its last attempt, because after another crash the broker would give up on its neighbors too."""
        (envelope,) = attempt.envelopes
        with self.limit():
            crashes = await self.processor.store.read(lambda tx: inbox.count_attempts(tx, envelope))
        has_one_attempt_left = crashes == LOST_ATTEMPTS_MAX - 1
        is_retry_after_outage = envelope.key in self._running_attempts  # The count then includes this very attempt.
        if has_one_attempt_left and not is_retry_after_outage:
            dead_letter = decide_after_crashes(crashes, self.processor.limit_seconds)
            await self.processor.store_decision(replace(attempt, is_counted=True), dead_letter)
        else:
            await self.run_counted(attempt)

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
            # A duplicate only gets its reply again, so it is not counted. Its outcome still deletes any old counter.
            number = 1 if is_duplicate else await self._count_attempt(envelope)
        await self.run(replace(attempt, number=number, is_counted=True))
        self._running_attempts.pop(envelope.key, None)

    async def _count_attempt(self, envelope: Envelope) -> int:
        """Store that another attempt of this message begins, and return its number."""
        store = self.processor.store
        if envelope.key not in self._running_attempts:
            self._running_attempts[envelope.key] = 1 + await store.read(lambda tx: inbox.count_attempts(tx, envelope))
        number = self._running_attempts[envelope.key]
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
