"""Decide whether each pharmacy submission is processed immediately or stored in the backlog, and when it counts as received.

The *backlog* is a table from which messages are later processed fairly by sender. Storing a message there does not decode it, so
a queue is emptied much faster than its files are processed.

A message that waited in the broker is backdated, so that our delay does not make a pharmacy late. Only the sender's timestamp
shows how long it waited, so that is checked against the queue's *checkpoint*: the last time at which the queue was found empty.

The database calls a checkpoint a *watermark*.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cache
from typing import Final

from handlers.registry import handlers
from messages.codec import unpacked_size
from messages.envelope import Envelope, Key
from messages.errors import NotAuthorised
from messages.message import has_encrypted_reply, kinds, sealed_fields
from store.contract import Transaction
from store.messaging import backlog, receipts
from store.messaging.backlog import Arrival
from store.operations import unprocessed
from workers.broker.topology import DEDICATED_QUEUES, FILES, GIB, find_queue
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery

BULK_KINDS: Final = frozenset({*DEDICATED_QUEUES[FILES], "dispensation.records_submitted"})
"""The kinds that carry many records: files and lists."""
_RECORD_KINDS: Final = BULK_KINDS | {"dispensation.record_submitted"}
_AT_ONCE_BYTES = 768 * 1024  # A lone file of this size keeps the queue waiting for a fraction of a second.
_CACHE_SECONDS = 1.0
_CLOCK_SKEW_MAX = timedelta(minutes=5)
_TIMESTAMP_TOLERANCE = timedelta(seconds=2)
"""A timestamp has whole seconds, so a younger one does not show that its message waited."""
_WAIT_MAX_WITHOUT_CHECKPOINT = timedelta(days=1)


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
        receipt_times = await self._compute_receipt_times(envelopes, now)
        arrival_times = await self._compute_arrival_times(envelopes, now)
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

    async def _compute_receipt_times(self, envelopes: Sequence[Envelope], now: datetime) -> list[datetime]:
        """Return when each message counts as received, for reporting deadlines (rule 40).

        That is ``now``, unless the message has waited in the broker since an earlier day. Its timestamp is trusted only if the
        queue has not been empty since then.
        """
        policy = self.processor.programme.policy
        midnight = policy.day_begins(policy.local_date(now))
        claimed_times = [
            envelope.sent_at if envelope.sent_at is not None and envelope.sent_at < midnight else now
            for envelope in envelopes
        ]
        if min(claimed_times) == now:
            return [now] * len(envelopes)
        checkpoints = await self.processor.store.read(unprocessed.load_watermarks)
        last_empty_at = checkpoints.get(self.queue, now)
        if last_empty_at >= midnight:
            return [now] * len(envelopes)
        earliest_plausible = last_empty_at - _CLOCK_SKEW_MAX
        return [max(sent_at, last_empty_at) if sent_at >= earliest_plausible else now for sent_at in claimed_times]

    async def _compute_arrival_times(self, envelopes: Sequence[Envelope], now: datetime) -> dict[Key, datetime]:
        """Return when each file or list reached the broker, for those that have waited there.

        This time caps the time by which versions of a record are ordered (rule 49). It is the message's timestamp, unless the
        queue was empty later than that, or an earlier message of the same sender arrived later.
        """
        sent_times = {
            envelope.key: envelope.sent_at
            for envelope in envelopes
            if envelope.kind in BULK_KINDS and envelope.sent_at and envelope.sent_at < now - _TIMESTAMP_TOLERANCE
        }
        if not sent_times:
            return {}
        checkpoints = await self.processor.store.read(unprocessed.load_watermarks)
        last_empty_at = self._choose_checkpoint(checkpoints.get(self.queue), now)
        last_arrivals = await self._load_last_arrivals({sender for sender, _ in sent_times}, now)
        arrival_times = {}
        for envelope in envelopes:
            sent_at = sent_times.get(envelope.key, now)
            arrived_at = sent_at if sent_at >= last_empty_at - _TIMESTAMP_TOLERANCE else now
            arrived_at = max(arrived_at, last_arrivals.get(envelope.sender, arrived_at))
            last_arrivals[envelope.sender] = arrived_at
            if arrived_at < now:
                arrival_times[envelope.key] = arrived_at
        return arrival_times

    async def _load_last_arrivals(self, senders: Collection[str], now: datetime) -> dict[str, datetime]:
        """Return when each sender's last submission arrived, which another worker may have read. Future times are ignored."""
        queue_kinds = [kind for kind in _RECORD_KINDS if find_queue(kind) == self.queue]

        async def load(tx: Transaction) -> dict[str, datetime]:
            last_arrivals = {}
            for sender in senders:
                arrivals = await receipts.list_last_arrivals(tx, sender, self.queue, queue_kinds)
                if past_arrivals := [arrived_at for arrived_at in arrivals if arrived_at <= now]:
                    last_arrivals[sender] = max(past_arrivals)
            return last_arrivals

        return await self.processor.store.read(load)

    def _choose_checkpoint(self, stored: datetime | None, now: datetime) -> datetime:
        """Return the later of the stored checkpoint and this process's own. One in the future is ignored."""
        candidates = [empty_at for empty_at in (stored, self.read_to) if empty_at is not None and empty_at <= now]
        return max(candidates, default=now - _WAIT_MAX_WITHOUT_CHECKPOINT)

    def _may_be_stored(self, envelope: Envelope) -> bool:
        """Return whether the body may be kept in the backlog. Any other message is refused or answered quickly."""
        is_truncated = envelope.whole is not None  # The body was too large, and only its beginning was kept.
        is_encrypted = bool(envelope.sealed_with)
        if envelope.kind not in _list_storable_kinds() or is_truncated or is_encrypted:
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


@cache
def _list_storable_kinds() -> frozenset[str]:
    """Return the kinds of pharmacy submissions. Queries and messages with secrets never wait in the backlog (rules 38, 111)."""
    return frozenset(
        kind
        for kind, model in kinds().items()
        if model.family == "dispensation"
        and not (handlers()[kind].reply.is_read_only or has_encrypted_reply(kind) or sealed_fields(model))
    )
