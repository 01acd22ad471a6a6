"""Read the journal from a given time up to its current end.

A stream never ends, so the reader first appends an end marker, and stops when that arrives. Entries are passed to callbacks,
which finish with a batch before it is acknowledged.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

import aio_pika
from aio_pika.exceptions import PublishError

from handlers.secrets.stored_bodies import open_body
from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.errors import BrokerAway, Permanent
from messages.message import Message
from store.operations.clocks import CLOCK_SKEW_MAX
from workers.broker.connection import DeliveryFailed, connected, get_kind, to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.topology import JOURNAL
from workers.consumer.processor import Processor
from workers.consumer.queue_consumer import ConsumerSettings, Handle, QueueConsumer
from workers.consumer.unrecorded import is_unrecorded
from workers.infrastructure.service_loop import FailureTracker
from workers.recovery._entries import OFFSET_HEADER, get_offset, is_change_record, is_internal, is_marker
from workers.recovery.journal_checkpoints import open_checkpoints
from workers.recovery.journal_publisher import END_MARKER_TYPE, confirm_no_journal
from workers.recovery.record_format import ROWS_BYTES_MAX

_CLOCK_SKEW = timedelta(seconds=5)
"""A change record has the time of a worker's clock, but RabbitMQ finds the start of a reading by its own."""
_LATE_MARKER_DELAYS_SECONDS = (2.0, 20.0)
"""A late marker must follow the start of the consumer, which takes a moment, or up to 14 seconds beside a silent node."""


class _StartInFuture(BrokerAway):
    """By RabbitMQ's clock, the start time is still to come. It then delivers only new entries, and so no end marker."""


@dataclass(frozen=True, slots=True)
class JournalReader:
    """Reads the journal, each time on a new connection. With ``since=None``, a method reads all of it."""

    processor: Processor
    """Provides the store, the clock and the size limits."""
    amqp_url: str = field(repr=False)
    machine: str
    """The name of this process."""

    async def read_batches(
        self, since: datetime | None, handle: Handle, on_skip: Callable[[range], None] = lambda _: None
    ) -> bool:
        """Pass on all entries in batches. Return False if there is no journal.

        ``on_skip`` gets the offsets of the entries that RabbitMQ cannot deliver, in their place between the batches.
        """
        processor = self.processor
        end_id = f"{self.machine} {processor.clock().isoformat()}"
        if not await _mark_end(self.amqp_url, end_id):
            return False
        arguments: dict[str, datetime | str | int] = {OFFSET_HEADER: since or "first"}
        # If the consumer meets an unexpected error, the tracker logs it and stores it in the database for `pmp status`.
        failures = FailureTracker(processor.store, processor.clock, self.machine)
        settings = _build_reader_settings(arguments, processor.limits)
        reading = _Reading(self.amqp_url, settings, arguments, failures, end_id, handle, on_skip)
        late_markers = asyncio.create_task(_mark_late(self.amqp_url, reading.late_id))
        try:
            await reading.run()
        finally:
            late_markers.cancel()
            await asyncio.gather(late_markers, return_exceptions=True)
        if reading.has_missed_end:
            raise _StartInFuture(
                "The journal cannot be read from a time that RabbitMQ's clock has not reached. Check the clocks."
            )
        return True

    async def read_records(self, made_since: datetime | None, on_record: Callable[[bytes], None]) -> bool:
        """Pass on each encrypted change record. Return False if there is no journal."""

        async def handle(batch: Sequence[Delivered]) -> None:
            for delivery in filter(is_change_record, batch):
                on_record(delivery.body)

        if made_since is None:
            return await self.read_batches(None, handle)
        try:
            return await self.read_batches(made_since - _CLOCK_SKEW, handle)
        except _StartInFuture:  # A busy site's last minutes take long to read, so this is not the first choice.
            return await self.read_batches(made_since - CLOCK_SKEW_MAX, handle)

    async def read_messages(
        self, since: datetime | None, on_batch: Callable[[Sequence[Envelope]], Awaitable[None]]
    ) -> bool:
        """Pass on the incoming messages in batches. Return False if there is no journal."""

        async def handle(batch: Sequence[Delivered]) -> None:
            await on_batch([to_envelope(delivery) for delivery in batch if belongs_in_inbox(delivery)])

        return await self.read_batches(since, handle)

    async def read_entries(
        self,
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
                offset = get_offset(delivery)
                if belongs_in_inbox(delivery):
                    await on_message(offset, to_envelope(delivery))
                elif on_record and is_change_record(delivery) and delivery.body:
                    await on_record(offset, delivery.body)
                end_offset = offset + 1

        await self.read_batches(since, handle)
        return end_offset


def belongs_in_inbox(delivery: Delivered) -> bool:
    """Return whether this is a sender's message of a kind that the inbox records."""
    return not is_internal(delivery) and not is_unrecorded(get_kind(delivery.properties, delivery.routing_key))


def decode_if_valid(processor: Processor, envelope: Envelope) -> Message | None:
    """Decrypt and decode a message of the journal. Return None for an invalid one, which decides nothing."""
    try:
        return decode(open_body(envelope, processor.programme.vault), processor.limits, is_stored=True)
    except Permanent:
        return None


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
    has_missed_end: bool = field(default=False, init=False)
    """Whether a late marker has arrived before the end marker, so that the reading began after that."""
    _is_finished: bool = field(default=False, init=False)

    @property
    def late_id(self) -> str:
        return f"{self.end_id} late"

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
        position = self.arguments[OFFSET_HEADER]
        start = 0 if isinstance(position, str) else position
        async with open_checkpoints(self.amqp_url, body_bytes_max=self.settings.body_bytes_max) as checkpoints:
            end_offset = await checkpoints.find_end()  # The end marker could be among the skipped entries.
            async with aclosing(checkpoints.read_from(start, self.on_skip)) as deliveries:
                for _ in range(self.settings.prefetch):
                    delivery = await anext(deliveries)
                    await self._pass_on([delivery])
                    self._is_finished |= get_offset(delivery) >= end_offset
                    if self._is_finished:
                        return

    async def _pass_on(self, batch: Sequence[Delivered]) -> None:
        await self.handle(batch)
        self.arguments[OFFSET_HEADER] = get_offset(batch[-1]) + 1
        self._is_finished |= any(is_marker(delivery, self.end_id) for delivery in batch)
        if not self._is_finished and any(is_marker(delivery, self.late_id) for delivery in batch):
            self._is_finished = self.has_missed_end = True


async def _mark_late(amqp_url: str, late_id: str) -> None:
    """Append further markers, for a reader that would otherwise wait forever."""
    for delay_seconds in _LATE_MARKER_DELAYS_SECONDS:
        await asyncio.sleep(delay_seconds)
        await _mark_end(amqp_url, late_id)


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
        if routing_key == JOURNAL:  # A change record has a header and encryption overhead on top of its rows.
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
