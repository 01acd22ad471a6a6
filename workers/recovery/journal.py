"""Read the journal after a database was restored from a backup.

The journal has the incoming messages, and notes with the rows that they changed (``workers.recovery.change_records``).
Notes restore what
happened. Messages are processed again only where notes are missing, and their outcomes can differ then.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import groupby
from typing import Final

import aio_pika
import structlog
from aio_pika.exceptions import PublishError

from handlers.operations.operator_alerts import shown_kind
from messages.envelope import Envelope, Key
from messages.errors import Misconfigured, Transient
from messages.message import is_private
from store.contract import Transaction
from store.messaging import inbox
from store.operations import unprocessed
from store.recovery import identity, journal
from store.recovery.journal import Finding
from workers.broker.connection import connected, kind_of, to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.queue_depths import depths
from workers.broker.topology import DEAD, JOURNAL, queue_for
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.unrecorded import is_unrecorded
from workers.infrastructure.service_loop import Failures
from workers.recovery.change_records import ROWS_BYTES_MAX, Chain, Note
from workers.recovery.journal_publisher import NOTE, JournalNotes

log = structlog.get_logger("pmp.journal")

END: Final = "journal.end"
"""The type of a message that marks the end. A stream itself never ends."""
_KEPT = timedelta(days=8)
"""The journal has no older message."""
_CLOCKS_DIFFER = timedelta(seconds=5)
_START_SECONDS = 20.0
"""How long a starting process reads the journal. It must also start while RabbitMQ is away or has an alarm."""
_FINDINGS = {
    "decided_again": "Messages without a note were decided again, and their outcomes can differ",
    "not_done": "Of these, some were refused, failed or still wait",
    "no_time": "Some had no timestamp, and ran at the time of the message before them or of the recovery",
    "not_searched": "Requests for patient data were not run again, so the log of who looked lacks them",
}


@dataclass(slots=True)
class Survey:
    """Gives the journal's notes to a chain, and finds the messages that the backup lacks. It changes nothing."""

    processor: Processor
    chain: Chain
    read: int = 0
    new: set[Key] = field(default_factory=set)
    _routing_keys: dict[Key, str] = field(default_factory=dict)
    _depths: Mapping[str, int] | None = None

    async def run(self, amqp_url: str, machine: str, since: datetime | None) -> bool:
        """Read everything since a moment, or the whole journal. Return False if there is no journal."""

        async def handle(batch: Sequence[Delivered]) -> None:
            # The end mark was just set. Later, the queues would also hold messages that this survey never sees.
            if self._depths is None and self.chain.backup.note_id:
                self._depths = {queue.name: queue.depth or 0 for queue in await depths(amqp_url, None)}
            await self._handle(batch)

        return await _read(self.processor, amqp_url, machine, since, handle)

    async def without_outcome(self) -> int:
        """Return how many messages of the journal are neither in the inbox nor in the backlog now."""
        return (await self._without_outcome_by_queue()).total()

    async def lost(self) -> int:
        """Return how many of those cannot wait in their queues either. A worker acknowledges none before its note."""
        queued = Counter(self._depths)
        return max(0, (await self._without_outcome_by_queue() - queued).total() - queued[DEAD])

    async def _without_outcome_by_queue(self) -> Counter[str]:
        async def unit(tx: Transaction) -> Counter[str]:
            unknown = [key for key in self.new if await inbox.find_known(tx, *key) is None]
            missing = [key for key in unknown if not await unprocessed.is_in_backlog(tx, *key)]
            return Counter(queue_for(self._routing_keys[key]) for key in missing)

        return await self.processor.store.read(unit)

    async def _handle(self, batch: Sequence[Delivered]) -> None:
        recorded = [one for one in batch if _is_recorded(one)]
        sent = [to_envelope(one) for one in recorded]
        new = {one.key for one in await self.processor.store.read(lambda tx: inbox.unknown(tx, sent))}
        self.read += len(sent)
        self.new |= new
        self._routing_keys |= {
            envelope.key: delivered.routing_key
            for envelope, delivered in zip(sent, recorded, strict=True)
            if envelope.key in new
        }
        for note in filter(_is_note, batch):
            self.chain.add(note.body)


@dataclass(slots=True)
class Replay:
    """Processes the messages of the journal that the store lacks, each at the time when it was sent.

    Requests for patient data are left out: a new search would record a release that never happened.

    Args:
        processor: processes the messages that are new to the store.
        amqp_url: the broker with the journal.
        machine: the name of this process.
        is_careful: run each message alone, because one of them may have ended the last replay.
    """

    processor: Processor
    amqp_url: str
    machine: str
    is_careful: bool = False
    read: int = 0
    new: int = 0
    _at: datetime = field(init=False)
    """The time at which the present messages run."""
    _replayed: dict[Key, str] = field(default_factory=dict)
    _left_out: dict[Key, str] = field(default_factory=dict)
    _without_time: set[Key] = field(default_factory=set)
    _quarantine: Quarantine = field(init=False)

    def __post_init__(self) -> None:
        self._at = self.processor.clock()
        self._quarantine = Quarantine(replace(self.processor, clock=lambda: self._at))

    async def run(self, since: datetime | None) -> bool:
        """Process everything since a moment, or the whole journal. Return False if there is no journal.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        return await _read(self.processor, self.amqp_url, self.machine, since, self._handle)

    async def findings(self) -> list[Finding]:
        """Return what was decided again, what of it did not take effect, and what was left out."""

        async def not_done(tx: Transaction) -> list[str]:
            known = [(kind, await inbox.find_known(tx, *key)) for key, kind in self._replayed.items()]
            return [kind for kind, one in known if one is None or one.state != "done"]

        lists: dict[str, Collection[str]] = {
            "decided_again": self._replayed.values(),
            "not_done": await self.processor.store.read(not_done),
            "no_time": [self._replayed[key] for key in self._without_time],
            "not_searched": self._left_out.values(),
        }
        return [
            Finding(
                code, f"{_FINDINGS[code]}: {', '.join(f'{n:,} {kind}' for kind, n in sorted(Counter(kinds).items()))}."
            )
            for code, kinds in lists.items()
            if kinds
        ]

    async def _handle(self, batch: Sequence[Delivered]) -> None:
        sent = [to_envelope(one) for one in batch if _is_recorded(one)]
        new = {one.key for one in await self.processor.store.read(lambda tx: inbox.unknown(tx, sent))}
        for _, same_time in groupby(sent, lambda one: one.sent_at):
            group = list(same_time)
            self._at = self._time_of(group[0])
            missing = [one for one in group if one.key in new]
            self._left_out |= {one.key: shown_kind(one.kind) for one in missing if is_private(one.kind)}
            again = [one for one in missing if not is_private(one.kind)]
            self._replayed |= {one.key: shown_kind(one.kind) for one in again}
            self._without_time |= {one.key for one in again if one.sent_at is None}
            await self._quarantine.process([Delivery(one, self.is_careful) for one in again])
        self.read += len(sent)
        self.new += len(new)

    def _time_of(self, envelope: Envelope) -> datetime:
        """Return when a message was sent. Without a time it runs with the one before it. Nobody can choose a time far away."""
        now = self.processor.clock()
        return self._at if envelope.sent_at is None else min(max(envelope.sent_at, now - _KEPT), now)


async def is_ahead(processor: Processor, amqp_url: str, machine: str, keys: Mapping[str, bytes]) -> bool | None:
    """Return whether the journal may have later notes than the store, as after a restore. Return None if there is no journal."""
    head, newest, has_unreadable = await processor.store.read(journal.head), 0, False

    def take(box: bytes) -> None:
        nonlocal newest, has_unreadable
        note = Note.opened(box, keys)
        has_unreadable = note is None  # an earlier one may have a key that was retired since
        newest = newest if note is None else max(newest, note.no)

    if not await _read_notes(processor, amqp_url, machine, head.noted_at, take):
        return None
    return has_unreadable or newest > (await processor.store.read(journal.head)).note_no  # processes may have gone on


async def refuse_unrecovered_backup(
    processor: Processor, amqp_url: str, machine: str, keys: Mapping[str, bytes]
) -> None:
    """Keep a process from continuing a restored backup: its notes would hide the lost work from `pmp recover`.

    Raises:
        Misconfigured: the journal has later notes than the store, and no recovery or claim has dealt with them.
    """
    if not keys:  # then no note can be read, and none is written
        return
    store = processor.store
    with await Chain.after(store, keys) as chain:
        began_at = (await store.read(identity.get)).began_at
        moments = (chain.backup.noted_at, began_at, await store.read(journal.last_finding_at))
        known_until = max(filter(None, moments), default=None)
        try:
            async with asyncio.timeout(_START_SECONDS):
                if chain.backup.note_id or await _has_journal(amqp_url):
                    await _read_notes(processor, amqp_url, machine, chain.backup.noted_at or known_until, chain.add)
        except (Transient, TimeoutError):
            log.warning("journal_not_compared", reason="the journal could not be read to its end")
        is_behind = chain.has_notes or chain.has_strays(known_until, processor.clock())
        if is_behind and (await store.read(journal.head)).note_id == chain.backup.note_id:
            raise Misconfigured(
                "The journal has later changes than this database, so it is a restored backup or has lost commits. "
                "Run `pmp recover` first."
            )


async def _has_journal(amqp_url: str) -> bool:
    """Ask without publishing, so that an alarm of the broker does not delay a site without a journal."""
    notes = JournalNotes(amqp_url)
    try:
        return await notes.send(b"")
    finally:
        await notes.close()


async def _read_notes(
    processor: Processor, amqp_url: str, machine: str, noted_at: datetime | None, take: Callable[[bytes], None]
) -> bool:
    """Hand over the notes from the one that was made at this moment on. Return False if there is no journal."""

    async def handle(batch: Sequence[Delivered]) -> None:
        for one in filter(_is_note, batch):
            take(one.body)

    return await _read(processor, amqp_url, machine, noted_at and noted_at - _CLOCKS_DIFFER, handle)


def _is_note(one: Delivered) -> bool:
    return _is_ours(one) and one.properties.get("type") == NOTE


def _is_recorded(one: Delivered) -> bool:
    """Return whether this is a message that the inbox must have."""
    return not _is_ours(one) and not is_unrecorded(kind_of(one.properties, one.routing_key))


def _is_ours(one: Delivered) -> bool:
    """Return whether this is a note or an end mark. A sender can choose their type, but not their routing key."""
    return one.routing_key == JOURNAL


async def _read(
    processor: Processor,
    amqp_url: str,
    machine: str,
    since: datetime | None,
    handle: Callable[[Sequence[Delivered]], Awaitable[None]],
) -> bool:
    """Hand over the journal in batches, up to its present end. Return False if there is no journal."""
    end_id = f"{machine} {processor.clock().isoformat()}"
    async with connected(amqp_url, 10.0) as connection, connection.channel(on_return_raises=True) as channel:
        end = aio_pika.Message(b"", type=END, message_id=end_id, delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
        try:
            await channel.default_exchange.publish(end, JOURNAL)
        except PublishError:
            return False
    place: dict[str, datetime | str | int] = {"x-stream-offset": since or "first"}

    async def handle_to_end(batch: Sequence[Delivered]) -> None:
        await handle(batch)
        place["x-stream-offset"] = batch[-1].properties["headers"]["x-stream-offset"] + 1  # for a new connection
        if any(_is_ours(one) and one.properties.get("message_id") == end_id for one in batch):
            consumer.stop()

    settings = ConsumerSettings(
        JOURNAL,
        arguments=place,
        watch_seconds=86_400,  # RabbitMQ counts no consumers of a stream
        refusals_max=15,  # each connection may reach another node, and only one with a replica can deliver
        body_bytes_max=lambda said, key: (
            2 * ROWS_BYTES_MAX if key == JOURNAL else processor.limits.body_bytes_max(kind_of(said, key))
        ),
    )
    consumer = QueueConsumer(amqp_url, settings, handle_to_end, Failures(processor.store, processor.clock, machine))
    await consumer.run()
    return True
