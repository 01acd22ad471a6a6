"""Read the journal after a database was restored from a backup.

The journal has a copy of each incoming message, and encrypted change records (notes) with the rows that each commit
changed. A chain collects the records that follow a backup, and restores exactly what happened. Messages are processed
again only where records are missing (``Replay``).
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

import aio_pika
import structlog
from aio_pika.exceptions import PublishError

from handlers.context import HandlerContext
from handlers.operations.operator_alerts import sanitize_kind
from handlers.replays.declarations import declared
from handlers.replays.ordering import SUPERSEDED, store_past_decisions
from handlers.secrets.stored_bodies import open_body
from messages.answer import Answer
from messages.codec import Limits, decode
from messages.envelope import Envelope, Key
from messages.errors import Misconfigured, Permanent, Transient
from messages.message import has_encrypted_reply
from store.contract import Transaction
from store.messaging import inbox, receipts
from store.messaging.inbox import InboxEntry
from store.operations import unprocessed
from store.recovery import identity, journal
from store.recovery.journal import RecoveryFinding
from workers.broker.connection import connected, get_kind, to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.queue_depths import depths
from workers.broker.topology import DEAD, JOURNAL, find_queue
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.unrecorded import is_unrecorded
from workers.infrastructure.service_loop import FailureTracker
from workers.recovery.change_records import ROWS_BYTES_MAX, ChangeRecord
from workers.recovery.journal_order import JournalOrder
from workers.recovery.journal_publisher import CHANGE_RECORD_TYPE, JournalPublisher, confirm_no_journal
from workers.recovery.recovery_chain import RecoveryChain
from workers.recovery.subjects import is_decision

log = structlog.get_logger("pmp.journal")

END_MARKER_TYPE: Final = "journal.end"
"""The type of an end marker. A stream never ends, so a reader publishes a marker and stops when it arrives."""
_CLOCK_SKEW = timedelta(seconds=5)
_START_SECONDS = 60.0
"""How long a starting process reads the journal. It must also start while RabbitMQ is unavailable or has an alarm.

A silent node of a cluster can cost each of three connections 10 seconds, and the consumer 14 seconds.
"""


@dataclass(slots=True)
class JournalSurvey:
    """Passes the journal's change records to a chain, and finds the messages that the backup lacks. It restores nothing."""

    processor: Processor
    chain: RecoveryChain
    read: int = 0
    """How many incoming messages were read from the journal."""
    new: set[Key] = field(default_factory=set)
    """The messages that are not in the backup's inbox."""
    _routing_keys: dict[Key, str] = field(default_factory=dict)
    _depths: Mapping[str, int] | None = None
    """The number of messages in each queue when the survey began."""

    async def run(self, amqp_url: str, machine: str, since: datetime | None) -> bool:
        """Read everything since the given time, or the whole journal. Return False if there is no journal."""

        async def handle(batch: Sequence[Delivered]) -> None:
            # Count the queued messages at the first batch, right after the end marker was published. Later, the queues would
            # also hold messages that this survey never sees. ``note_id`` is the ID of the backup's newest change record, if any.
            if self._depths is None and self.chain.backup.note_id:
                # Without a client for RabbitMQ's management API, the messages are counted over AMQP.
                self._depths = {queue.name: queue.depth or 0 for queue in await depths(amqp_url, management=None)}
            await self._handle(batch)

        return await _read(self.processor, amqp_url, machine, since, handle)

    async def without_outcome(self) -> int:
        """Return how many messages of the journal are neither in the inbox nor in the backlog now."""
        return (await self._count_missing_by_queue()).total()

    async def lost(self) -> int:
        """Return how many messages have no outcome and cannot still be waiting in their queue or the dead-letter queue.

        A worker acknowledges a message only after its change record is in the journal.
        """
        queued = Counter(self._depths)
        not_in_own_queue = await self._count_missing_by_queue() - queued
        return max(0, not_in_own_queue.total() - queued[DEAD])

    async def _count_missing_by_queue(self) -> Counter[str]:
        async def count_missing(tx: Transaction) -> Counter[str]:
            not_in_inbox = [key for key in self.new if await inbox.find_message(tx, *key) is None]
            missing = [key for key in not_in_inbox if not await unprocessed.is_in_backlog(tx, *key)]
            return Counter(find_queue(self._routing_keys[key]) for key in missing)

        return await self.processor.store.read(count_missing)

    async def _handle(self, batch: Sequence[Delivered]) -> None:
        deliveries = [delivery for delivery in batch if _is_recorded(delivery)]
        envelopes = [to_envelope(delivery) for delivery in deliveries]
        new_keys = await _find_new_keys(self.processor, envelopes)
        self.read += len(envelopes)
        self.new |= new_keys
        for envelope, delivery in zip(envelopes, deliveries, strict=True):
            if envelope.key in new_keys:
                self._routing_keys[envelope.key] = delivery.routing_key
        for delivery in filter(_is_note, batch):
            self.chain.add(delivery.body)


async def _find_new_keys(processor: Processor, envelopes: Sequence[Envelope]) -> set[Key]:
    """Return the keys of the messages that are not in the inbox."""
    new_envelopes = await processor.store.read(lambda tx: inbox.select_new(tx, envelopes))
    return {envelope.key for envelope in new_envelopes}


async def is_ahead(processor: Processor, amqp_url: str, machine: str, keys: Mapping[str, bytes]) -> bool | None:
    """Return whether the journal may have later change records than the database, as after a restore.

    Return None if there is no journal.
    """
    head = await processor.store.read(journal.head)
    newest_number = 0
    is_last_unreadable = False

    def inspect_note(box: bytes) -> None:
        nonlocal newest_number, is_last_unreadable
        record = ChangeRecord.opened(box, keys)
        is_last_unreadable = record is None  # Only the last one counts: an earlier one may have a retired key.
        if record is not None:
            newest_number = max(newest_number, record.no)

    if not await _read_notes(processor, amqp_url, machine, head.noted_at, inspect_note):
        return None
    if is_last_unreadable:
        return True
    head = await processor.store.read(journal.head)  # Running processes may have moved it meanwhile.
    return newest_number > head.note_no


async def refuse_unrecovered_backup(
    processor: Processor, amqp_url: str, machine: str, keys: Mapping[str, bytes]
) -> None:
    """Keep a process from continuing a restored backup: its change records would hide the lost work from `pmp recover`.

    Raises:
        Misconfigured: the journal has later change records than the store, and no recovery or claim has dealt with them.
    """
    if not keys:  # then no change record can be read, and none is written
        return
    store = processor.store
    with await RecoveryChain.after(store, keys) as chain:
        took_over_at = (await store.read(identity.get)).began_at
        last_recovery_at = await store.read(journal.last_finding_at)
        # The journal up to the latest of these times is in the database, belongs to another one, or was reported as lost.
        settled_times = (chain.backup.noted_at, took_over_at, last_recovery_at)
        settled_until = max(filter(None, settled_times), default=None)
        try:
            async with asyncio.timeout(_START_SECONDS):
                if chain.backup.note_id or await _has_journal(amqp_url):
                    await _read_notes(processor, amqp_url, machine, chain.backup.noted_at or settled_until, chain.add)
        except (Transient, TimeoutError):
            log.warning("journal_not_compared", reason="the journal could not be read to its end")
        # The database is behind if there are records that follow its own, or later ones (strays) beyond a gap.
        is_behind = chain.has_notes or chain.has_strays(settled_until, processor.clock())
        if is_behind and (await store.read(journal.head)).note_id == chain.backup.note_id:
            raise Misconfigured(
                "The journal contains changes that are newer than this database, so the database was restored from a "
                "backup or has lost commits. Run `pmp recover` first."
            )


async def _has_journal(amqp_url: str) -> bool:
    """Ask without publishing, so that an alarm of the broker does not delay a site without a journal."""
    publisher = JournalPublisher(amqp_url)
    try:
        return await publisher.send(b"")
    finally:
        await publisher.close()


async def _read_notes(
    processor: Processor, amqp_url: str, machine: str, noted_at: datetime | None, on_record: Callable[[bytes], None]
) -> bool:
    """Call ``on_record`` with each encrypted record from the time ``noted_at`` on. Return False if there is no journal."""

    async def handle(batch: Sequence[Delivered]) -> None:
        for delivery in filter(_is_note, batch):
            on_record(delivery.body)

    since = noted_at - _CLOCK_SKEW if noted_at else None
    return await _read(processor, amqp_url, machine, since, handle)


async def read_messages(
    processor: Processor,
    amqp_url: str,
    machine: str,
    since: datetime | None,
    on_batch: Callable[[Sequence[Envelope]], Awaitable[None]],
) -> bool:
    """Pass on the incoming messages in batches. Return False if there is no journal."""

    async def handle(batch: Sequence[Delivered]) -> None:
        await on_batch([to_envelope(delivery) for delivery in batch if _is_recorded(delivery)])

    return await _read(processor, amqp_url, machine, since, handle)


async def read_entries(
    processor: Processor,
    amqp_url: str,
    machine: str,
    since: datetime | None,
    *,
    on_message: Callable[[int, Envelope], Awaitable[None]],
    on_record: Callable[[int, bytes], Awaitable[None]] | None = None,
) -> int | None:
    """Pass on each incoming message and each encrypted change record, with its stream offset.

    Return the offset after the last entry that was read, or None if there is no journal.
    """
    end_offset = None

    async def handle(batch: Sequence[Delivered]) -> None:
        nonlocal end_offset
        for delivery in batch:
            offset = delivery.properties["headers"]["x-stream-offset"]
            if _is_recorded(delivery):
                await on_message(offset, to_envelope(delivery))
            elif on_record and _is_note(delivery) and delivery.body:
                await on_record(offset, delivery.body)
            end_offset = offset + 1

    await _read(processor, amqp_url, machine, since, handle)
    return end_offset


def _is_note(delivery: Delivered) -> bool:
    return _is_internal(delivery) and delivery.properties.get("type") == CHANGE_RECORD_TYPE


def _is_recorded(delivery: Delivered) -> bool:
    """Return whether this is a message that the inbox must have."""
    return not _is_internal(delivery) and not is_unrecorded(get_kind(delivery.properties, delivery.routing_key))


def _is_internal(delivery: Delivered) -> bool:
    """Return whether this is a change record or an end marker. A sender can forge their type, but not their routing key."""
    return delivery.routing_key == JOURNAL


async def _read(
    processor: Processor,
    amqp_url: str,
    machine: str,
    since: datetime | None,
    handle: Callable[[Sequence[Delivered]], Awaitable[None]],
) -> bool:
    """Pass the journal to ``handle`` in batches, up to its current end. Return False if there is no journal."""
    end_id = f"{machine} {processor.clock().isoformat()}"
    if not await _mark_end(amqp_url, end_id):
        return False
    consumer_arguments: dict[str, datetime | str | int] = {"x-stream-offset": since or "first"}

    async def handle_to_end(batch: Sequence[Delivered]) -> None:
        await handle(batch)
        last_offset = batch[-1].properties["headers"]["x-stream-offset"]
        consumer_arguments["x-stream-offset"] = last_offset + 1  # A new connection resumes here.
        if any(_is_internal(delivery) and delivery.properties.get("message_id") == end_id for delivery in batch):
            consumer.stop()

    settings = _build_reader_settings(consumer_arguments, processor.limits)
    # If the consumer meets an unexpected error, the tracker logs it and stores it in the database for `pmp status`.
    failures = FailureTracker(processor.store, processor.clock, machine)
    consumer = QueueConsumer(amqp_url, settings, handle_to_end, failures)
    await consumer.run()
    return True


async def _mark_end(amqp_url: str, end_id: str) -> bool:
    """Append a marker to the journal, at which the reader will stop. Return False if there is no journal."""
    marker = aio_pika.Message(
        b"", type=END_MARKER_TYPE, message_id=end_id, delivery_mode=aio_pika.DeliveryMode.PERSISTENT
    )
    async with (
        connected(amqp_url, timeout_seconds=10.0) as connection,
        connection.channel(on_return_raises=True) as channel,
    ):
        try:
            await channel.default_exchange.publish(marker, JOURNAL)
        except PublishError:  # RabbitMQ returns the marker as unroutable if the stream does not exist.
            await confirm_no_journal(channel)
            return False
    return True


def _build_reader_settings(arguments: dict[str, datetime | str | int], limits: Limits) -> ConsumerSettings:
    def find_size_limit(properties: Mapping[str, Any], routing_key: str) -> int:
        is_change_record = routing_key == JOURNAL
        if is_change_record:  # It has a header and encryption overhead on top of its rows.
            return 2 * ROWS_BYTES_MAX
        return limits.body_bytes_max(get_kind(properties, routing_key))

    return ConsumerSettings(
        JOURNAL,
        arguments=arguments,
        # RabbitMQ counts no consumers of a stream, so the periodic check that it still knows this one is put off for a day.
        watch_seconds=86_400,
        # This many connections may fail in a row. Each may reach another node, and only one with a replica can deliver.
        refusals_max=15,
        body_bytes_max=find_size_limit,
    )


_MESSAGE_AGE_MAX: Final = timedelta(days=8)
"""The journal has no older message."""
_FINDINGS: Final = {
    "decided_again": "Messages without a change record were reprocessed, and their outcomes may differ",
    "superseded": "Some of them were not applied, because later work had decided the same matter",
    "not_done": "Some of the reprocessed messages were rejected, failed or are still pending",
    "no_time": "Some messages had no timestamp and were processed with the time of the previous message or of the recovery",
    "not_searched": "Requests for patient data were not rerun, so they are missing from the search audit",
}


@dataclass(slots=True)
class Replay:
    """Processes the messages of the journal that the store lacks, each at the time when it was sent.

    They follow a gap after a restored backup, or no queue got them because a binding was missing. In the second case the
    store has later work, which they must not undo. So the journal is read twice: first to place them among the stored
    messages, and then to process them.

    Requests for patient data are left out: a new search would record a release that never happened.

    Args:
        processor: processes the messages that are new to the store.
        amqp_url: the broker with the journal.
        machine: the name of this process.
        is_careful: run each message alone, because one of them may have ended the last replay.
        resumes_from: when an interrupted replay began. The findings then include its messages.
    """

    processor: Processor
    amqp_url: str
    machine: str
    is_careful: bool = False
    read: int = 0
    """How many incoming messages were read from the journal."""
    new: int = 0
    """How many of them were not in the inbox."""
    resumes_from: datetime | None = field(default=None, kw_only=True)
    _order: JournalOrder = field(default_factory=JournalOrder, init=False)
    _is_decision_missing: bool = field(default=False, init=False)
    """Whether the first reading has come past a decision that the store lacks."""
    _last_sent_at: datetime = field(init=False)
    _replayed: dict[Key, str] = field(default_factory=dict)
    """The kind of each message that was processed again."""
    _left_out: dict[Key, str] = field(default_factory=dict)
    """The kind of each request for patient data that was skipped."""
    _without_time: set[Key] = field(default_factory=set)

    def __post_init__(self) -> None:
        self._last_sent_at = self.processor.clock()

    async def run(self, since: datetime | None) -> bool:
        """Process everything since the given time, or the whole journal. Return False if there is no journal.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        read = partial(read_messages, self.processor, self.amqp_url, self.machine, since)
        if not await read(self._place_batch):
            return False
        self._order.finish()
        return await read(self._replay_batch)

    async def _place_batch(self, envelopes: Sequence[Envelope]) -> None:
        store = self.processor.store
        entries = await store.read(partial(_load_entries, keys=[envelope.key for envelope in envelopes]))
        receipts_by_seq = await store.read(
            partial(receipts.load_receipts, seqs=[entry.seq for entry in entries.values()])
        )
        self.read += len(envelopes)
        for envelope in envelopes:
            if envelope.key in self._order:  # The sender has sent it again.
                continue
            entry = entries.get(envelope.key)
            if entry is None:
                self.new += 1
                self._order.add_missing(envelope)
                self._is_decision_missing |= is_decision(envelope.kind)
                continue
            receipt = receipts_by_seq[entry.seq]
            self._order.add_stored(envelope, entry.seq, receipt.arrived_at)
            if self.resumes_from and receipt.taken_at >= self.resumes_from:
                self._remember(envelope)
            if self._is_decision_missing and envelope.kind in declared and entry.state in ("done", "refused"):
                await self._store_later_decisions(envelope, entry, receipt.arrived_at)

    async def _store_later_decisions(self, envelope: Envelope, entry: InboxEntry, received_at: datetime) -> None:
        programme = self.processor.programme
        try:
            message = decode(open_body(envelope, programme.vault), self.processor.limits)
        except Permanent:  # An invalid message decides nothing.
            return
        context = partial(
            HandlerContext,
            programme=programme,
            now=received_at,
            message=message,
            prepared=None,
            envelope=envelope,
            seq=entry.seq,
            received_at=received_at,
        )
        await self.processor.store.write(lambda tx: store_past_decisions(context(tx=tx), _read_reply(entry)))

    async def _replay_batch(self, envelopes: Sequence[Envelope]) -> None:
        """Process the missing messages. Consecutive ones of the same time share a transaction, except for decisions."""
        group: list[Envelope] = []
        group_at = self._last_sent_at
        for envelope in envelopes:
            sent_at = self._estimate_sent_at(envelope)
            if not self._order.is_missing(envelope.key):
                continue
            if has_encrypted_reply(envelope.kind):
                self._left_out[envelope.key] = sanitize_kind(envelope.kind)
                continue
            self._remember(envelope)
            arrived_at = self._order.choose_arrival(envelope, sent_at)
            if group and (arrived_at != group_at or self._runs_alone(envelope) or self._runs_alone(group[0])):
                await self._process(group, group_at)
                group = []
            group.append(envelope)
            group_at = arrived_at
        if group:
            await self._process(group, group_at)

    def _estimate_sent_at(self, envelope: Envelope) -> datetime:
        """Return the message's timestamp or the last one before it, limited to the period that the journal can cover."""
        if envelope.sent_at is not None:
            now = self.processor.clock()
            self._last_sent_at = min(max(envelope.sent_at, now - _MESSAGE_AGE_MAX), now)
        return self._last_sent_at

    def _remember(self, envelope: Envelope) -> None:
        self._replayed[envelope.key] = sanitize_kind(envelope.kind)
        if envelope.sent_at is None:
            self._without_time.add(envelope.key)

    def _runs_alone(self, envelope: Envelope) -> bool:
        return self.is_careful or is_decision(envelope.kind)

    async def _process(self, envelopes: Sequence[Envelope], arrived_at: datetime) -> None:
        first = envelopes[0]
        place = self._order.get_place(first.key)
        attempt = Attempt(envelopes, arrived_at, recovered_at=self.processor.clock(), journal_place=place)
        quarantine = Quarantine(replace(self.processor, clock=lambda: arrived_at))
        if self.is_careful:
            await quarantine.run_counted(attempt)
        else:
            await quarantine.run(attempt)
        if is_decision(first.kind):  # The next decisions must know that this one is earlier, whatever its timestamp.
            entries = await self.processor.store.read(partial(_load_entries, keys=[first.key]))
            for key, entry in entries.items():
                self._order.set_seq(key, entry.seq)

    async def findings(self) -> list[RecoveryFinding]:
        """Return what was decided again, what of it did not take effect, and what was left out."""
        entries = await self.processor.store.read(partial(_load_entries, keys=self._replayed))
        done = {key for key, entry in entries.items() if entry.state == "done"}
        superseded = {key: self._replayed[key] for key, entry in entries.items() if _is_superseded(entry)}
        others = {key: kind for key, kind in self._replayed.items() if key not in superseded}
        to_review = [key for key, kind in others.items() if is_decision(kind)]
        findings = [
            _describe("decided_again", self._replayed.values(), _list_ids("the decisions to review", to_review)),
            _describe("superseded", superseded.values(), _list_ids("those", superseded)),
            _describe("not_done", [kind for key, kind in others.items() if key not in done]),
            _describe("no_time", [self._replayed[key] for key in self._without_time]),
            _describe("not_searched", self._left_out.values()),
        ]
        return [finding for finding in findings if finding]


async def _load_entries(tx: Transaction, keys: Collection[Key]) -> dict[Key, InboxEntry]:
    return {key: entry for key in keys if (entry := await inbox.find_message(tx, *key))}


def _read_reply(entry: InboxEntry) -> Answer | None:
    return Answer.model_validate_json(entry.answer) if entry.answer else None


def _is_superseded(entry: InboxEntry) -> bool:
    reply = _read_reply(entry) if entry.state == "refused" else None
    return reply is not None and reply.code == SUPERSEDED


def _describe(code: str, kinds: Collection[str], details: str = "") -> RecoveryFinding | None:
    counts = [f"{count:,} {kind}" for kind, count in sorted(Counter(kinds).items())]
    return RecoveryFinding(code, f"{_FINDINGS[code]}: {', '.join(counts)}.{details}") if counts else None


def _list_ids(label: str, keys: Collection[Key]) -> str:
    message_ids = [message_id for _sender, message_id in keys]
    return f" Message IDs of {label}: {', '.join(message_ids)}." if message_ids else ""
