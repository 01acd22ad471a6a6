"""Seal captured changes: turn them into encrypted change records, which wait in the database until RabbitMQ confirms them.

The *head* is the database's pointer to its newest record. Sealing locks it, so all processes extend one chain.
"""

import secrets
import zlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from messages.errors import StoreAway
from store.contract import Store, Transaction
from store.engines.server import identify_server
from store.recovery import changes, comparison, coverage, journal
from store.recovery.change_cursor import ChangeCursor
from store.recovery.journal import JournalHead
from workers.consumer.journaling import EncryptedChangeRecords
from workers.recovery.record_format import ROWS_BYTES_MAX, ChangeRecord, compress_lines

_NO_ROWS = zlib.compress(b"")


@dataclass(slots=True)
class WriterPosition:
    """How far one process has come. Its owner changes ``server`` and ``confirmed_number`` only under a lock of its own.

    The exception is ``seal_own``, which can lower the number under the head's lock. Waiting for another lock could deadlock.
    """

    server: str = ""
    """The database server whose records ``confirmed_number`` counts."""
    confirmed_number: int = 0
    """The number of the newest record that RabbitMQ has confirmed to this process."""
    cursor: ChangeCursor = field(default_factory=ChangeCursor)
    """Where the search for captured changes can begin."""

    async def follow_failover(self, tx: Transaction) -> None:
        """Forget the confirmations if the server has changed, because other records may have the same numbers now."""
        server = await identify_server(tx)
        if server != self.server:
            self.server = server
            self.confirmed_number = 0

    async def may_be_behind(self, tx: Transaction) -> bool:
        """Return whether the database may have changes or records that the journal lacks."""
        if await identify_server(tx) != self.server:
            return True
        return await journal.has_work(tx, self.confirmed_number, after=self.cursor.taken_to)

    async def delete_confirmed(self, store: Store) -> None:
        """Delete the confirmed records, which every other process would otherwise publish again.

        This needs no lock, so no reply waits for its commit. After a failover, it deletes nothing.
        """
        server, confirmed_number = self.server, self.confirmed_number

        async def delete(tx: Transaction) -> None:
            if await identify_server(tx) == server:
                await journal.delete_records(tx, confirmed_number)

        await store.write(delete)


@dataclass(slots=True)
class RecordSealer:
    """Seals changes. Each method returns all records that are not confirmed yet, which may include other processes' records."""

    keys: Mapping[str, bytes] = field(repr=False)
    clock: Callable[[], datetime]
    position: WriterPosition

    async def seal_committed(self, tx: Transaction) -> EncryptedChangeRecords:
        """Seal what other transactions have committed. This waits for the head, so it needs a transaction of its own."""
        await self.position.follow_failover(tx)
        head = await journal.head(tx, lock=True)
        if not _captures_current_schema(head):  # Rows of a new schema do not fit an older backup.
            await changes.start_capturing(tx)
            head = _detach_from_chain(head)
        return await self._extend_chain(tx, head, self.position.server)

    async def seal_own(self, tx: Transaction, *, packs_early: bool) -> EncryptedChangeRecords | None:
        """Seal as the last step of a transaction. Return None if ``seal_committed`` must do it afterward.

        That is so if another transaction is sealing, or the server or the schema has changed.
        """
        server = self.position.server
        if packs_early and (packed := await self._pack_if_large(tx, server)):
            return await self._extend_chain_with_packed(tx, packed, server)
        # Waiting for this lock while the transaction holds other locks could deadlock.
        head = await journal.try_lock_head(tx, server=server)
        if head is None or not _captures_current_schema(head):
            return None
        return await self._extend_chain(tx, head, server)

    async def _pack_if_large(self, tx: Transaction, server: str) -> bytearray | None:
        """Take and compress the changes of a large transaction. That takes seconds, and every reply needs the head meanwhile."""
        numbers = await changes.list_own_numbers(tx, after=self.position.cursor.taken_to)
        if len(numbers) < changes.PAGE:
            return None
        head = await journal.head(tx)
        if not _captures_current_schema(head) or await identify_server(tx) != server:
            return None
        return await compress_lines(changes.take_listed(tx, numbers))

    async def _extend_chain_with_packed(
        self, tx: Transaction, packed: bytearray, server: str
    ) -> EncryptedChangeRecords:
        """Add the records of the packed changes, after those of all committed transactions.

        That order is right for every row, because no other transaction can have committed a change to it after ours. Waiting
        for the head can deadlock only with a process that replaces the triggers, and the database then aborts one of the two.
        """
        head = await journal.head(tx, lock=True)
        if not _captures_current_schema(head):
            raise StoreAway("The journal was stopped or the tables were changed during the transaction.")
        earlier_records = await self._extend_chain(tx, head, server)
        head = await journal.head(tx, lock=True)
        return [*earlier_records, *await _add_records(tx, head, packed, self.keys, self.clock())]

    async def _extend_chain(self, tx: Transaction, head: JournalHead, server: str) -> EncryptedChangeRecords:
        """Delete the confirmed records, and add records for all captured changes. The head must be locked."""
        # A failover can lose the newest records. The site continues, and ``lost_commit_check`` raises the alert.
        confirmed_number = min(self.position.confirmed_number, head.note_no)
        self.position.confirmed_number = confirmed_number
        await journal.delete_records(tx, confirmed_number)
        unconfirmed = [] if head.note_no == confirmed_number else await journal.list_records(tx)

        taken_to = self.position.cursor.position_on(server, head.note_no)
        compressed = await compress_lines(changes.take_all(tx, after=taken_to))
        is_new_chain = not head.note_id  # A chain gets its first record even if nothing has changed.
        if compressed is None and not is_new_chain:
            return unconfirmed
        return [*unconfirmed, *await _add_records(tx, head, compressed or _NO_ROWS, self.keys, self.clock())]


async def add_first_record(tx: Transaction, keys: Mapping[str, bytes], now: datetime) -> None:
    """Store an empty record that begins a new chain."""
    head = await journal.head(tx, lock=True)
    await _add_records(tx, _detach_from_chain(head), _NO_ROWS, keys, now)


async def end_chain(tx: Transaction) -> None:
    """Stop capturing changes, and give up the records that are waiting."""
    head = await journal.head(tx, lock=True)
    await changes.stop_capturing(tx)
    await journal.delete_records(tx, head.note_no)
    await journal.move_head(tx, replace(head, note_id="", format=0))
    # From now on, only a backup that already contains the next record can be recovered.
    await coverage.record_loss(tx, head.note_no + 1)


def _captures_current_schema(head: JournalHead) -> bool:
    """Return whether the triggers exist, and no migration has run since they were created."""
    return head.format == head.migrations


def _detach_from_chain(head: JournalHead) -> JournalHead:
    """Return a head whose next record begins a new chain for the current schema."""
    return replace(head, note_id="", format=head.migrations)


async def _add_records(
    tx: Transaction, head: JournalHead, compressed: bytes | bytearray, keys: Mapping[str, bytes], now: datetime
) -> EncryptedChangeRecords:
    """Store one set of changes as the records that follow the head. Move the head to the last one."""
    added = []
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
        encrypted = record.sealed(keys)
        added.append((record.no, encrypted))
        await journal.add_record(tx, record.no, encrypted)
        await comparison.remember_record(tx, record.no, record.note_id)
        head = replace(head, note_no=record.no, note_id=record.note_id, noted_at=now)
    await journal.move_head(tx, head)
    return added
