"""Write committed changes to the journal as encrypted change records, from which a backup can be recovered.

Database triggers capture every changed row as a line of text. A change record (a note) holds the lines since the
previous record, and names that record. So the records form a chain, a backup knows its position in the chain, and a
missing record is detected. The head is the database's pointer to its newest record. A large set of changes spans
several records, which are restored together or not at all.

To seal a record is to encrypt it, and the result is called a box. Boxes stay in the database until RabbitMQ has
confirmed them.

A head's ``note_no`` and ``note_id`` are the number and ID of that record. Its ``format`` is the number of schema
migrations when the triggers were created, or 0 without triggers, and ``migrations`` is the current number.
"""

from __future__ import annotations

import asyncio
import hmac
import json
import secrets
import zlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final, Self, TypeVar

import structlog
from nacl.exceptions import CryptoError
from nacl.secret import Aead

from messages.errors import BrokerAway, StoreAway, StoreUnusable, Transient
from store.contract import Store, Transaction, format_db_timestamp, parse_timestamp
from store.engines.server import identify_server
from store.recovery import change_cursor, changes, comparison, coverage, journal
from store.recovery.change_cursor import ChangeCursor
from store.recovery.journal import JournalHead
from workers.consumer.journaling import EncryptedChangeRecords, Journal
from workers.infrastructure.logs import find_code_location
from workers.recovery.journal_publisher import NumberedBox

log = structlog.get_logger("pmp.journal")
T = TypeVar("T")

ROWS_BYTES_MAX: Final = 1024 * 1024
"""The most compressed bytes of rows in one change record."""
_DELETE_AT_ONCE_BYTES = 256 * 1024
"""Confirmed records up to this size are deleted by the next change or poll, which saves a commit before the reply."""


@dataclass(frozen=True, slots=True)
class ChangeRecord:
    """One change record."""

    no: int
    """Its sequence number in the chain."""
    note_id: str
    after: str
    """The ID of the previous record. It is empty at the start of a chain."""
    noted_at: datetime
    """When the record was made."""
    is_last: bool
    """False if its rows continue in the next record."""
    rows: bytes = field(repr=False)
    """The captured lines, compressed with zlib."""

    def sealed(self, keys: Mapping[str, bytes]) -> bytes:
        """Return the change record, encrypted with the first key."""
        header = json.dumps([self.no, self.note_id, self.after, format_db_timestamp(self.noted_at), self.is_last])
        current_key = next(iter(keys.values()))
        return bytes(_derive_cipher(current_key).encrypt(header.encode() + b"\n" + self.rows))

    @classmethod
    def opened(cls, box: bytes, keys: Mapping[str, bytes]) -> Self | None:
        """Decrypt a record. Return None if none of the keys fits."""
        for key in keys.values():
            try:
                header, _, rows = _derive_cipher(key).decrypt(box).partition(b"\n")
            except CryptoError:
                continue
            number, note_id, previous_id, noted_at, is_last = json.loads(header)
            return cls(number, note_id, previous_id, parse_timestamp(noted_at), is_last, rows)
        return None


class LineReader:
    """Unpacks one set of changes from its consecutive change records. A line can continue in the next record."""

    def __init__(self) -> None:
        self._decompressor = zlib.decompressobj()
        self._partial_line = b""

    def read(self, record: ChangeRecord) -> list[str]:
        """Return the lines that end in this record."""
        text = self._partial_line + self._decompressor.decompress(record.rows)
        *lines, self._partial_line = text.split(b"\n")
        return [line.decode() for line in lines]


def _derive_cipher(private_key: bytes) -> Aead:
    """Derive the cipher from the private half of a sealing key.

    Senders have only the public half, so they cannot forge change records.
    """
    return Aead(hmac.digest(private_key, b"pmp journal notes", "sha256"))


@dataclass(slots=True)
class ChangeRecordWriter(Journal):
    """Publishes the changes that any process has committed.

    At a site without a journal or a key, it does nothing after its first call.

    Args:
        store: the database.
        keys: the private sealing keys, the one in use first.
        clock: the current time.
        send: publishes one box and waits for the confirm. It returns False if there is no journal. With an empty box, it
            only checks whether there is one.
    """

    store: Store
    keys: Mapping[str, bytes] = field(repr=False)
    clock: Callable[[], datetime]
    send: Callable[[bytes], Awaitable[bool]]
    is_on: bool | None = None
    """Whether change records are written. None until the broker was asked."""
    packs_early: bool = field(default=False, kw_only=True)
    """Whether a large transaction packs its own changes before it locks the head. Finding out costs a statement per commit."""
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _calls: int = 0
    """How many flushes were requested."""
    _calls_served: int = 0
    """How many of those requests a finished flush has covered."""
    _confirmed: int = 0
    """The number of the newest record that RabbitMQ has confirmed to this process."""
    _is_behind: bool = True
    """Whether the last attempt to publish failed, or none was made yet."""
    _server: str = field(default="", init=False)
    """The database server whose records ``_confirmed`` counts. Both change while ``_lock`` is held.

    Only ``seal_within`` can lower ``_confirmed`` without it, under the head's lock. Waiting for ``_lock`` there could deadlock.
    """
    _cursor: ChangeCursor = field(default=ChangeCursor(), init=False)
    _head_with_work: JournalHead | None = field(default=None, init=False)
    """The head at the previous call of ``run_once_as_fallback``, if the journal lacked something then."""

    async def flush(self) -> None:
        """Return when the journal has all that was committed before this call. Callers that wait together share a change record.

        Raises:
            StoreAway: the store or the journal is unavailable. A consumer then keeps its batch, so no delivery is counted.
        """
        if self.is_on is False:
            return
        self._calls += 1
        own_request = self._calls
        async with self._lock:
            if self._calls_served >= own_request:
                return
            covered_requests = self._calls
            with self._as_outage():
                await self._seal_and_send()
            self._calls_served = covered_requests
            self._is_behind = False

    async def seal_within(self, tx: Transaction) -> EncryptedChangeRecords | None:
        """Make the change record as the last step of a transaction, which saves a commit. Then give the result to ``publish``."""
        if not self.is_on:
            return None
        with self._as_outage():
            server = self._server
            if self.packs_early and (packed := await self._pack_own_changes(tx, server)):
                return await self._seal_packed(tx, packed, server)
            # Waiting for this lock while the transaction holds other locks could deadlock.
            head = await journal.try_lock_head(tx, server=server)
            if head is None or head.format != head.migrations:
                return (
                    None  # Another transaction is making records, or the server or schema has changed. See ``flush``.
                )
            return await self._seal_changes(tx, head, server)

    async def _pack_own_changes(self, tx: Transaction, server: str) -> bytearray | None:
        """Take and compress the changes of a large transaction. That takes seconds, and every reply needs the head meanwhile."""
        numbers = await changes.list_own_numbers(tx, after=self._cursor.taken_to)
        if len(numbers) < changes.PAGE:
            return None
        head = await journal.head(tx)
        if head.format != head.migrations or await identify_server(tx) != server:
            return None
        return await _compress(changes.take_listed(tx, numbers))

    async def _seal_packed(self, tx: Transaction, packed: bytearray, server: str) -> EncryptedChangeRecords:
        """Add the records of the packed changes, after those of all committed transactions.

        That order is right for every row, because no other transaction can have committed a change to it after ours. Waiting
        for the head can deadlock only with a process that replaces the triggers, and the database then aborts one of the two.
        """
        head = await journal.head(tx, lock=True)
        if head.format != head.migrations:
            raise StoreAway("The journal was stopped or the tables were changed during the transaction.")
        earlier = await self._seal_changes(tx, head, server)
        return [*earlier, *await _add_records(tx, await journal.head(tx, lock=True), packed, self.keys, self.clock())]

    async def publish(self, sealed: EncryptedChangeRecords | None) -> None:
        """Return when the journal has the transaction that called ``seal_within``, and all before it.

        Raises:
            StoreAway: as in ``flush``.
        """
        if sealed is None:
            await self.flush()
            return
        async with self._lock:
            with self._as_outage():
                await self._send_all(sealed)

    @contextmanager
    def _as_outage(self) -> Iterator[None]:
        """Report any error as an unavailable database, so that no message is blamed for it."""
        try:
            yield
        except StoreUnusable:
            raise
        except Exception as error:  # whatever it is, no message caused it
            self._is_behind = True
            reason = (
                str(error)
                if isinstance(error, Transient)
                else f"{type(error).__name__} at {find_code_location(error)}."
            )
            raise StoreAway(f"Change records cannot be written to the journal. {reason}") from error

    async def catch_up(self) -> None:
        """Flush if that has never succeeded, or failed the last time. So nothing more is committed during an outage."""
        if self._is_behind:
            await self.flush()

    async def run_once(self) -> int:
        """Flush the changes that nobody waits for, such as those of scheduled jobs and commands.

        Return 0, so that the service loop sleeps.
        """
        if self.is_on:
            self._cursor = await change_cursor.advance(self.store, self._cursor)
        if self.is_on is None or (self.is_on and await self.store.read(self._may_have_unpublished_changes)):
            await self.flush()
            if self.is_on:
                await self._delete_confirmed()
        return 0

    async def run_once_as_fallback(self) -> int:
        """Do as ``run_once``, but only if no process has made a record since the previous call found work.

        This is for a process with a low priority. While it holds the head and waits for a CPU, no other process can reply.
        """
        if not self.is_on:
            return await self.run_once()
        self._cursor = await change_cursor.advance(self.store, self._cursor)
        if not await self.store.read(self._may_have_unpublished_changes):
            self._head_with_work = None
            return 0
        head = await self.store.read(journal.head)
        if head == self._head_with_work:
            await self.flush()
        self._head_with_work = head
        return 0

    async def _may_have_unpublished_changes(self, tx: Transaction) -> bool:
        if await identify_server(tx) != self._server:
            return True
        return await journal.has_work(tx, self._confirmed, after=self._cursor.taken_to)

    async def _find_journal(self) -> None:
        try:
            head = await self.store.read(journal.head)
            is_capturing_changes = bool(head.format)
            # Sending an empty box publishes nothing. It only asks whether the stream exists.
            has_journal = is_capturing_changes or await self.send(b"")
        except BrokerAway:  # no rows are captured yet, so nothing needs to wait for the answer
            return
        if has_journal and not self.keys:
            log.error("journal_without_notes", reason="PMP_SEALING_KEYS is not set")
        self.is_on = has_journal and bool(self.keys)

    async def _seal_and_send(self) -> None:
        if self.is_on is None:
            await self._find_journal()
        if self.is_on:
            await self._send_all(await self.store.write(self._seal))

    async def _send_all(self, sealed: EncryptedChangeRecords) -> None:
        unconfirmed = [(number, box) for number, box in sealed if number > self._confirmed and self.is_on]
        for number, box in unconfirmed:
            if not await self.send(NumberedBox(box, number)):
                await self._stop_capturing()
                return
            self._confirmed = number
        if sum(len(box) for _, box in unconfirmed) > _DELETE_AT_ONCE_BYTES:
            await self._delete_confirmed()

    async def _delete_confirmed(self) -> None:
        """Delete the confirmed records, which every other process would otherwise publish again.

        This does not need ``_lock``, so no reply waits for its commit. After a failover, it deletes nothing.
        """
        server, confirmed = self._server, self._confirmed

        async def delete(tx: Transaction) -> None:
            if await identify_server(tx) == server:
                await journal.delete_records(tx, confirmed)

        await self.store.write(delete)

    async def _follow_server(self, tx: Transaction) -> None:
        """Forget the confirmations after a failover, because other records may have the same numbers now."""
        server = await identify_server(tx)
        if server != self._server:
            self._server = server
            self._confirmed = 0

    async def _seal(self, tx: Transaction) -> EncryptedChangeRecords:
        await self._follow_server(tx)
        head = await journal.head(tx, lock=True)
        if head.format != head.migrations:  # Rows of a new schema do not fit an older backup, so a new chain begins.
            await changes.start_capturing(tx)
            head = replace(head, note_id="", format=head.migrations)
        return await self._seal_changes(tx, head, self._server)

    async def _seal_changes(self, tx: Transaction, head: JournalHead, server: str) -> EncryptedChangeRecords:
        """Turn the captured changes into records. Return the number and box of each record that is not confirmed yet."""
        # A failover can lose the newest records. The site continues, and ``lost_commit_check`` raises the alert.
        confirmed = min(self._confirmed, head.note_no)
        self._confirmed = confirmed
        await journal.delete_records(tx, confirmed)
        unconfirmed = [] if head.note_no == confirmed else await journal.list_records(tx)

        compressed = await _compress(changes.take_all(tx, after=self._cursor.position_on(server, head.note_no)))
        is_new_chain = not head.note_id  # A chain gets its first record even if nothing has changed.
        if compressed is None and not is_new_chain:
            return unconfirmed
        return [*unconfirmed, *await _add_records(tx, head, compressed or zlib.compress(b""), self.keys, self.clock())]

    async def stop(self) -> None:
        """End the chain, because the journal was deleted. Only a backup from a new chain can be recovered."""
        async with self._lock:  # A flush in between would begin a new chain, which nothing would publish or end.
            await self._stop_capturing()

    async def _stop_capturing(self) -> None:
        async def end_chain(tx: Transaction) -> None:
            head = await journal.head(tx, lock=True)
            await changes.stop_capturing(tx)
            await journal.delete_records(tx, head.note_no)
            await journal.move_head(tx, replace(head, note_id="", format=0))
            # From now on, only a backup that already contains the next record can be recovered.
            await coverage.record_loss(tx, head.note_no + 1)

        log.error("journal_without_notes", reason="the journal was deleted")
        await self.store.write(end_chain)
        self.is_on = False


async def begin_chain(tx: Transaction, keys: Mapping[str, bytes], now: datetime) -> None:
    """Begin to capture changes in a new chain. Its first record is empty, and the next process publishes it."""
    await changes.start_capturing(tx)
    head = await journal.head(tx, lock=True)
    await _add_records(tx, replace(head, note_id="", format=head.migrations), zlib.compress(b""), keys, now)


async def _compress(pages: AsyncIterator[list[str]]) -> bytearray | None:
    """Return the lines of these pages as one compressed set of changes, or None if there are no pages."""
    compressor = zlib.compressobj(zlib.Z_BEST_SPEED)
    compressed = bytearray()
    has_changes = False
    async for lines in pages:
        compressed += compressor.compress("\n".join([*lines, ""]).encode())
        has_changes = True
    compressed += compressor.flush()
    return compressed if has_changes else None


async def _add_records(
    tx: Transaction, head: JournalHead, compressed: bytes | bytearray, keys: Mapping[str, bytes], now: datetime
) -> list[tuple[int, bytes]]:
    """Store one set of changes as the records that follow the head. Return their numbers and boxes."""
    boxes = []
    for start in range(0, len(compressed), ROWS_BYTES_MAX):
        end = start + ROWS_BYTES_MAX
        record = ChangeRecord(
            no=head.note_no + 1,
            note_id=secrets.token_hex(12),
            after=head.note_id,
            noted_at=now,
            is_last=end >= len(compressed),
            rows=bytes(compressed[start:end]),
        )
        box = record.sealed(keys)
        boxes.append((record.no, box))
        await journal.add_record(tx, record.no, box)
        await comparison.remember_record(tx, record.no, record.note_id)
        head = replace(head, note_no=record.no, note_id=record.note_id, noted_at=now)
    await journal.move_head(tx, head)
    return boxes


@dataclass(frozen=True, slots=True)
class JournaledStore:
    """A store for the relay that sends replies and events.

    A write that returns something is in the journal before the caller can send it.
    """

    writer: ChangeRecordWriter

    async def write(self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Implement ``Store.write``."""

        async def write_and_seal(tx: Transaction) -> tuple[T, EncryptedChangeRecords | None]:
            result = await unit(tx)
            sealed = await self.writer.seal_within(tx) if result else None
            return result, sealed

        await self.writer.catch_up()
        result, sealed = await self.writer.store.write(write_and_seal)
        if result:
            await self.writer.publish(sealed)
        return result

    async def read(self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Implement ``Store.read``."""
        return await self.writer.store.read(unit)

    async def migrate(self) -> Sequence[str]:
        """Implement ``Store.migrate``."""
        return await self.writer.store.migrate()

    async def close(self) -> None:
        """Implement ``Store.close``."""
        await self.writer.store.close()
