"""Decide for each report whether it is processed at once or stored for its sender's turn, and when it counts as received.

Storing decodes nothing, so a queue is emptied much faster than its files are processed.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cache
from typing import Final

from handlers.registry import handlers
from messages.codec import unpacked_size
from messages.envelope import Envelope, Key
from messages.errors import NotAuthorised
from messages.message import is_private, kinds, sealed_fields
from store.messaging import backlog
from store.messaging.backlog import Arrival
from store.operations import unprocessed
from workers.broker.topology import APART, FILES, GIB
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery

BULK_KINDS: Final = frozenset({*APART[FILES], "dispensation.records_submitted"})
_AT_ONCE_BYTES = 768 * 1024  # A lone file of this size keeps the queue waiting for a fraction of a second.
_LOOK_SECONDS = 1.0
_CLOCKS_DIFFER = timedelta(minutes=5)
_PROMPT = timedelta(seconds=2)  # A timestamp has whole seconds, so a younger one does not show that its message waited.
_WAIT_BELIEVED = timedelta(days=1)  # in a queue that no worker has found empty yet


@dataclass(slots=True)
class Reception:
    """Receives the batches of one queue. The caller acknowledges a batch when ``receive`` returns."""

    processor: Processor
    queue: str
    process: Callable[[Sequence[Delivery]], Awaitable[None]]
    """Processes deliveries at once."""
    wake: Callable[[], None] = lambda: None
    """Called when messages were stored."""
    bytes_max: int = 2 * GIB
    messages_max: int = 50_000
    """With so much in the backlog, further messages stay in the broker, whose own limit then turns publishers away."""
    read_to: datetime | None = field(default=None, init=False)
    """When this process last found the queue empty. The store learns that only once a minute."""
    _arrived_to: dict[str, datetime] = field(default_factory=dict, init=False)
    _senders: frozenset[str] = field(default=frozenset(), init=False)
    _senders_known_until: float = field(default=0.0, init=False)
    _room_known_until: float = field(default=0.0, init=False)

    async def receive(self, deliveries: Sequence[Delivery]) -> None:
        """Process or store each delivery. What follows a stored message of the same sender is stored, too.

        Raises:
            StoreAway: not all messages are committed. Call this again with the same deliveries when the store is back.
        """
        envelopes, now = [one.envelope for one in deliveries], self.processor.clock()
        bulk = [one for one in envelopes if one.kind in BULK_KINDS]
        is_crowded = len(bulk) > 1 or any(
            unpacked_size(one.body, one.content_encoding) > _AT_ONCE_BYTES for one in bulk
        )
        in_line = set(await self._senders_in_line(is_exact=bool(bulk)))
        times = await self._times_of_receipt(envelopes, now)
        arrivals = await self._arrivals(bulk, now)
        if not (is_crowded or in_line or arrivals or min(times) < now):
            await self.process(deliveries)
            return
        await self.processor.learn_senders(envelopes)
        at_once, stored = list[Delivery](), list[Arrival]()
        for delivery, envelope, received_at in zip(deliveries, envelopes, times, strict=True):
            has_waited = received_at < now or envelope.key in arrivals
            waits = envelope.sender in in_line or has_waited or (is_crowded and envelope.kind in BULK_KINDS)
            if waits and self._may_be_stored(envelope):
                in_line.add(envelope.sender)
                stored.append(Arrival(envelope, received_at))
            else:
                at_once.append(delivery)
        if at_once:
            await self.process(at_once)
        if stored:
            self._senders = frozenset(in_line)
            await self.processor.write_noted(
                lambda tx: backlog.put_all(tx, self.queue, stored, now=self.processor.clock(), arrived_at=arrivals)
            )
            self.wake()

    @property
    def has_several_senders(self) -> bool:
        """Return whether the backlog had more than one sender when the last batch was received."""
        return len(self._senders) > 1

    async def is_full(self) -> bool:
        """Tell whether the backlog has reached a limit. A backlog with room is counted once a second."""
        if not self._senders or time.monotonic() < self._room_known_until:
            return False
        waiting = [one for one in await self.processor.store.read(unprocessed.senders) if one.queue == self.queue]
        messages, size = sum(one.count for one in waiting), sum(one.body_bytes for one in waiting)
        if messages >= self.messages_max or size >= self.bytes_max:
            return True
        self._room_known_until = time.monotonic() + _LOOK_SECONDS
        return False

    async def _senders_in_line(self, *, is_exact: bool) -> frozenset[str]:
        """Return the senders with stored messages. While there are none, single records ask only once a second."""
        if is_exact or self._senders or time.monotonic() >= self._senders_known_until:
            heads = await self.processor.store.read(lambda tx: backlog.heads(tx, self.queue))
            self._senders = frozenset(one.sender for one in heads)
            self._senders_known_until = time.monotonic() + _LOOK_SECONDS
        return self._senders

    async def _times_of_receipt(self, envelopes: Sequence[Envelope], now: datetime) -> list[datetime]:
        """Return ``now`` for each message, unless it has waited in the broker since an earlier day (rule 40).

        Only its timestamp says so, and the sender writes that. So it is believed only if the queue has not been empty since.
        """
        policy = self.processor.programme.policy
        midnight = policy.day_begins(policy.local_date(now))
        sent = [one.sent_at if one.sent_at is not None and one.sent_at < midnight else now for one in envelopes]
        read_to = now if min(sent) == now else (await self.processor.store.read(unprocessed.marks)).get(self.queue, now)
        if read_to >= midnight:
            return [now] * len(sent)
        return [max(one, read_to) if one >= read_to - _CLOCKS_DIFFER else now for one in sent]

    async def _arrivals(self, bulk: Sequence[Envelope], now: datetime) -> dict[Key, datetime]:
        """Return when those files and lists reached the broker that have waited there. That caps their time (rule 49).

        The timestamp says so, unless the queue was empty later, or an earlier message of the same sender arrived later.
        """
        sent = {one.key: one.sent_at for one in bulk if one.sent_at is not None and one.sent_at < now - _PROMPT}
        marks = await self.processor.store.read(unprocessed.marks) if sent else {}
        empty_at = [at for at in (marks.get(self.queue), self.read_to) if at is not None and at <= now]
        read_to = max(empty_at, default=now - _WAIT_BELIEVED)
        arrivals = {}
        for envelope in bulk:
            sent_at, previous = sent.get(envelope.key, now), self._arrived_to.get(envelope.sender)
            arrived_at = sent_at if sent_at >= read_to - _PROMPT else now
            if previous is not None and previous <= now:
                arrived_at = max(arrived_at, previous)
            self._arrived_to[envelope.sender] = arrived_at
            if arrived_at < now:
                arrivals[envelope.key] = arrived_at
        return arrivals

    def _may_be_stored(self, envelope: Envelope) -> bool:
        """Tell whether the body may rest in the store. Any other message is refused or answered quickly."""
        if envelope.kind not in _reports() or envelope.whole is not None or envelope.sealed_with:
            return False
        try:
            self.processor.programme.publishers.check(envelope)
        except NotAuthorised:
            return False
        return True


@cache
def _reports() -> frozenset[str]:
    """Return the kinds that pharmacies report with. Questions and secrets never wait in the backlog (rules 38, 111)."""
    return frozenset(
        kind
        for kind, model in kinds().items()
        if model.family == "dispensation"
        and not (handlers()[kind].reply.is_read_only or is_private(kind) or sealed_fields(model))
    )
