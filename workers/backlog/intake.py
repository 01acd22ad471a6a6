"""Decide whether each pharmacy submission is processed immediately or stored in the backlog, and when it counts as received.

The *backlog* is a table from which messages are later processed fairly by sender. Storing a message there does not decode it, so
a queue is emptied much faster than its files are processed.

A message that waited in the broker is backdated, so that our delay does not make a pharmacy late. It must then be
stored too, because immediate processing would give it the current time.
"""

import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from messages.codec import unpacked_size
from messages.envelope import Envelope, Key
from messages.errors import NotAuthorised
from store.messaging import backlog
from store.messaging.backlog import Arrival
from store.operations import unprocessed
from workers.backlog._backdating import Backdating
from workers.backlog._kinds import BULK_KINDS, list_storable_kinds
from workers.broker.topology import GIB
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery

_AT_ONCE_BYTES = 768 * 1024  # A lone file of this size keeps the queue waiting for a fraction of a second.
_CACHE_SECONDS = 1.0


@dataclass(slots=True)
class Intake:
    """Receives the batches of one queue. The caller acknowledges a batch when ``receive`` returns."""

    processor: Processor
    queue: str
    process: Callable[[Sequence[Delivery]], Awaitable[None]]
    """Processes deliveries immediately."""
    wake: Callable[[], None] = lambda: None
    """Called when messages were stored."""
    bytes_max: int = 2 * GIB
    messages_max: int = 50_000
    """The backlog's limits. Beyond them, messages stay in the broker, whose own limit then rejects publishers."""
    read_to: datetime | None = field(default=None, init=False)
    """When this process last found the queue empty. The stored checkpoint is updated only once a minute."""
    _backlog_senders: frozenset[str] = field(default=frozenset(), init=False)
    _senders_cached_until: float = field(default=0.0, init=False)
    _room_cached_until: float = field(default=0.0, init=False)

    async def receive(self, deliveries: Sequence[Delivery]) -> None:
        """Process or store each delivery. Once a sender has a stored message, its later ones are stored too, to keep their order.

        Raises:
            StoreAway: not all messages are committed. Call this again with the same deliveries when the store is available.
        """
        envelopes = [delivery.envelope for delivery in deliveries]
        now = self.processor.clock()
        bulk = [envelope for envelope in envelopes if envelope.kind in BULK_KINDS]
        is_bulk_slow = _would_block_queue(bulk)
        backlog_senders = set(await self._load_backlog_senders(is_exact=bool(bulk)))
        backdating = Backdating(self.processor, self.queue, lambda: self.read_to)
        receipt_times = await backdating.compute_receipt_times(envelopes, now)
        arrival_times = await backdating.compute_arrival_times(envelopes, now)
        has_backdated = bool(arrival_times) or min(receipt_times) < now
        if not (is_bulk_slow or backlog_senders or has_backdated):  # This is the usual case.
            await self.process(deliveries)
            return

        # Reload the senders' permissions, because only the messages of authorized senders are stored.
        await self.processor.refresh_senders(envelopes)
        slow_kinds = BULK_KINDS if is_bulk_slow else ()
        to_process: list[Delivery] = []
        to_store: list[Arrival] = []
        for delivery, envelope, received_at in zip(deliveries, envelopes, receipt_times, strict=True):
            is_backdated = received_at < now or envelope.key in arrival_times
            belongs_in_backlog = envelope.sender in backlog_senders or is_backdated or envelope.kind in slow_kinds
            if belongs_in_backlog and self._may_be_stored(envelope):
                backlog_senders.add(envelope.sender)
                to_store.append(Arrival(envelope, received_at))
            else:
                to_process.append(delivery)
        if to_process:
            await self.process(to_process)
        if to_store:
            self._backlog_senders = frozenset(backlog_senders)
            await self._store_in_backlog(to_store, arrival_times)

    async def _store_in_backlog(self, messages: Sequence[Arrival], arrival_times: Mapping[Key, datetime]) -> None:
        await self.processor.write_and_journal(
            lambda tx: backlog.put_all(tx, self.queue, messages, now=self.processor.clock(), arrived_at=arrival_times)
        )
        self.wake()

    @property
    def has_several_senders(self) -> bool:
        """Return whether the backlog had more than one sender when the last batch was received."""
        return len(self._backlog_senders) > 1

    async def is_full(self) -> bool:
        """Return whether the backlog has reached a limit. While it has room, it is measured only once a second."""
        if not self._backlog_senders or time.monotonic() < self._room_cached_until:
            return False
        totals_by_sender = await self.processor.store.read(unprocessed.summarize_by_sender)
        queue_totals = [totals for totals in totals_by_sender if totals.queue == self.queue]
        message_count = sum(totals.count for totals in queue_totals)
        byte_count = sum(totals.body_bytes for totals in queue_totals)
        if message_count >= self.messages_max or byte_count >= self.bytes_max:
            return True
        self._room_cached_until = time.monotonic() + _CACHE_SECONDS
        return False

    async def _load_backlog_senders(self, *, is_exact: bool) -> frozenset[str]:
        """Return the senders that have stored messages. An empty result is cached for a second, unless ``is_exact`` is set."""
        if is_exact or self._backlog_senders or time.monotonic() >= self._senders_cached_until:
            first_messages = await self.processor.store.read(lambda tx: backlog.list_heads(tx, self.queue))
            self._backlog_senders = frozenset(first_message.sender for first_message in first_messages)
            self._senders_cached_until = time.monotonic() + _CACHE_SECONDS
        return self._backlog_senders

    def _may_be_stored(self, envelope: Envelope) -> bool:
        """Return whether the body may be kept in the backlog. Any other message is refused or answered quickly."""
        is_truncated = envelope.whole is not None  # The body was too large, and only its beginning was kept.
        is_encrypted = bool(envelope.sealed_with)
        if envelope.kind not in list_storable_kinds() or is_truncated or is_encrypted:
            return False
        try:
            self.processor.programme.publishers.check(envelope)
        except NotAuthorised:
            return False
        return True


def _would_block_queue(bulk: Sequence[Envelope]) -> bool:
    """Return whether these files and lists are too many or too large to be processed immediately."""
    if len(bulk) > 1:
        return True
    return any(unpacked_size(envelope.body, envelope.content_encoding) > _AT_ONCE_BYTES for envelope in bulk)
