"""Read the journal after a database was restored from a backup.

The journal has a copy of each incoming message, and encrypted change records (notes) with the rows that each commit
changed. A chain collects the records that follow a backup, and restores exactly what happened. Messages are processed
again only where records are missing (``journal_replay``).
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

import aio_pika
import structlog
from aio_pika.exceptions import PublishError

from messages.codec import Limits
from messages.envelope import Envelope, Key
from messages.errors import Misconfigured, Transient
from store.contract import Transaction
from store.messaging import inbox
from store.operations import unprocessed
from store.recovery import identity, journal
from workers.broker.connection import DeliveryFailed, connected, get_kind, to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.queue_depths import depths
from workers.broker.topology import DEAD, JOURNAL, find_queue
from workers.consumer.processor import Processor
from workers.consumer.queue_consumer import ConsumerSettings, Handle, QueueConsumer
from workers.consumer.unrecorded import is_unrecorded
from workers.infrastructure.service_loop import FailureTracker
from workers.recovery.change_records import ROWS_BYTES_MAX, ChangeRecord
from workers.recovery.journal_checkpoints import open_checkpoints
from workers.recovery.journal_publisher import CHANGE_RECORD_TYPE, END_MARKER_TYPE, JournalPublisher, confirm_no_journal
from workers.recovery.recovery_chain import RecoveryChain

log = structlog.get_logger("pmp.journal")

_OFFSET = "x-stream-offset"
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
    skipped: int = field(default=0, init=False)
    """How many entries RabbitMQ could not deliver."""
    _routing_keys: dict[Key, str] = field(default_factory=dict)
    _depths: Mapping[str, int] | None = None
    """The number of messages in each queue when the survey began."""

    async def run(
        self, amqp_url: str, machine: str, since: datetime | None, on_offsets: Callable[[range], None] = lambda _: None
    ) -> bool:
        """Read everything since the given time, or the whole journal. Return False if there is no journal.

        After each batch, ``on_offsets`` gets the stream offsets that have been read so far.
        """
        first_offset = None

        async def handle(batch: Sequence[Delivered]) -> None:
            nonlocal first_offset
            if first_offset is None:
                first_offset = _get_offset(batch[0])
            # Count the queued messages at the first batch, right after the end marker was published. Later, the queues would
            # also hold messages that this survey never sees. ``note_id`` is the ID of the backup's newest change record, if any.
            if self._depths is None and self.chain.backup.note_id:
                # Without a client for RabbitMQ's management API, the messages are counted over AMQP.
                self._depths = {queue.name: queue.depth or 0 for queue in await depths(amqp_url, management=None)}
            await self._handle(batch)
            on_offsets(range(first_offset, _get_offset(batch[-1]) + 1))

        def on_skip(offsets: range) -> None:
            self.skipped += len(offsets)
            self.chain.skip(len(offsets))

        return await _read(self.processor, amqp_url, machine, since, handle, on_skip)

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
    is_behind = await is_unrecovered(processor, amqp_url, machine, keys, seconds=_START_SECONDS)
    if is_behind is None:
        log.warning("journal_not_compared", reason="the journal could not be read to its end")
    elif is_behind:
        raise Misconfigured(
            "The journal contains changes that are newer than this database, so the database was restored from a "
            "backup or has lost commits. Run `pmp recover` first."
        )


async def is_unrecovered(
    processor: Processor, amqp_url: str, machine: str, keys: Mapping[str, bytes], *, seconds: float
) -> bool | None:
    """Return whether the database needs `pmp recover` before a start, or None if that is unknown after ``seconds``."""
    if not keys:  # then no change record can be read, and none is written
        return False
    store = processor.store
    with await RecoveryChain.after(store, keys) as chain:
        took_over_at = (await store.read(identity.get)).began_at
        last_recovery_at = await store.read(journal.last_finding_at)
        # The journal up to the latest of these times is in the database, belongs to another one, or was reported as lost.
        settled_times = (chain.backup.noted_at, took_over_at, last_recovery_at)
        settled_until = max(filter(None, settled_times), default=None)
        is_read_to_end = False
        with suppress(Transient, TimeoutError):
            async with asyncio.timeout(seconds):
                if chain.backup.note_id or await _has_journal(amqp_url):
                    await _read_notes(processor, amqp_url, machine, chain.backup.noted_at or settled_until, chain.add)
            is_read_to_end = True
        # The database is behind if there are records that follow its own, or later ones (strays) beyond a gap.
        is_behind = chain.has_notes or chain.has_strays(settled_until, processor.clock())
        if is_behind and (await store.read(journal.head)).note_id == chain.backup.note_id:
            return True
    return False if is_read_to_end else None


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
            offset = _get_offset(delivery)
            if _is_recorded(delivery):
                await on_message(offset, to_envelope(delivery))
            elif on_record and _is_note(delivery) and delivery.body:
                await on_record(offset, delivery.body)
            end_offset = offset + 1

    await _read(processor, amqp_url, machine, since, handle)
    return end_offset


def _get_offset(delivery: Delivered) -> int:
    return int(delivery.properties["headers"][_OFFSET])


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
    handle: Handle,
    on_skip: Callable[[range], None] = lambda _: None,
) -> bool:
    """Pass the journal to ``handle`` in batches, up to its current end. Return False if there is no journal.

    ``on_skip`` gets the offsets of the entries that RabbitMQ cannot deliver, in their place between the batches.
    """
    end_id = f"{machine} {processor.clock().isoformat()}"
    if not await _mark_end(amqp_url, end_id):
        return False
    arguments: dict[str, datetime | str | int] = {_OFFSET: since or "first"}
    # If the consumer meets an unexpected error, the tracker logs it and stores it in the database for `pmp status`.
    failures = FailureTracker(processor.store, processor.clock, machine)
    settings = _build_reader_settings(arguments, processor.limits)
    await _Reading(amqp_url, settings, arguments, failures, end_id, handle, on_skip).run()
    return True


@dataclass(slots=True)
class _Reading:
    """One pass through the journal. It reads in batches, except near an entry that RabbitMQ cannot deliver."""

    amqp_url: str
    settings: ConsumerSettings
    arguments: dict[str, datetime | str | int]
    """The consumer's arguments. They have the position at which a new connection resumes."""
    failures: FailureTracker
    end_id: str
    handle: Handle
    on_skip: Callable[[range], None]
    _is_finished: bool = field(default=False, init=False)

    async def run(self) -> None:
        """Read until the end marker has arrived."""
        while not self._is_finished:
            with suppress(DeliveryFailed):
                await self._read_in_batches()
            if not self._is_finished:
                await self._read_one_by_one()

    async def _read_in_batches(self) -> None:
        caller = asyncio.current_task()
        assert caller is not None

        async def handle_to_end(batch: Sequence[Delivered]) -> None:
            await self._pass_on(batch)
            if self._is_finished:
                consumer.stop()

        async def handle_whole(batch: Sequence[Delivered]) -> None:
            """Finish the batch even if the connection ends, so that it is not handled in part and then again."""
            handling = asyncio.ensure_future(handle_to_end(batch))
            try:
                await asyncio.shield(handling)
            except asyncio.CancelledError:
                if caller.cancelling():  # The whole pass is interrupted, so nothing is read again.
                    handling.cancel()
                await asyncio.gather(handling, return_exceptions=True)
                raise

        consumer = QueueConsumer(self.amqp_url, self.settings, handle_whole, self.failures)
        await consumer.run()

    async def _read_one_by_one(self) -> None:
        """Read as many entries as the consumer had requested, one of which has ended its connection."""
        position = self.arguments[_OFFSET]
        start = 0 if isinstance(position, str) else position
        async with open_checkpoints(self.amqp_url, body_bytes_max=self.settings.body_bytes_max) as checkpoints:
            end_offset = await checkpoints.find_end()  # The end marker could be among the skipped entries.
            async with aclosing(checkpoints.read_from(start, self.on_skip)) as deliveries:
                for _ in range(self.settings.prefetch):
                    delivery = await anext(deliveries)
                    await self._pass_on([delivery])
                    self._is_finished |= _get_offset(delivery) >= end_offset
                    if self._is_finished:
                        return

    async def _pass_on(self, batch: Sequence[Delivered]) -> None:
        await self.handle(batch)
        self.arguments[_OFFSET] = _get_offset(batch[-1]) + 1
        self._is_finished |= any(map(self._is_end_marker, batch))

    def _is_end_marker(self, delivery: Delivered) -> bool:
        return _is_internal(delivery) and delivery.properties.get("message_id") == self.end_id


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
