"""Check that the journal confirms, has every note, and reaches back to the last backup.

RabbitMQ confirms a stream's messages before they are on the disk, so a power cut can cost the newest ones. The store remembers
a mark near the end of the journal. While a connection lasts, the broker has not lost power, and it is enough to find the mark. On
a new connection the notes after the mark are read too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from aio_pika.abc import AbstractConnection
from aio_pika.exceptions import AMQPError

from messages.errors import BrokerAway, Misconfigured
from store.contract import Store, Transaction
from store.operations import failures as failure_table
from store.operations.intake import part_of
from store.recovery import coverage, journal
from workers.broker.connection import connected, open_connection
from workers.infrastructure.service_loop import Failures
from workers.recovery.change_records import NoteWriter
from workers.recovery.journal_checkpoints import ANSWER_SECONDS, JournalMarks, NoJournal

_UNCONFIRMED, _NO_REPLICA, _UNREADABLE = "journal_unconfirmed", "replicas_missing journal", "check of the journal"


@dataclass(slots=True)
class JournalCheck:
    """The regular check of a worker. Losses go into the store, where ``handlers.operations.recoverability`` finds them."""

    amqp_url: str = field(repr=False)
    notes: NoteWriter
    failures: Failures
    _connection: AbstractConnection | None = None
    _is_new_connection: bool = True

    async def run_once(self) -> int:
        """Check once. Return 0, because there is never more to do."""
        faults = await self._faults() if self.notes.is_on and not await self._is_broker_blocked() else {}
        for part in (_UNCONFIRMED, _NO_REPLICA, _UNREADABLE):
            await self.failures.report(f"{part} on {self.failures.machine}", faults.get(part))
        return 0

    async def close(self) -> None:
        """Close the connection."""
        connection, self._connection = self._connection, None
        if connection is not None:
            with suppress(AMQPError, OSError, RuntimeError):
                await asyncio.wait_for(connection.close(), 1.0)  # a node that is down does not answer

    async def _is_broker_blocked(self) -> bool:
        """Tell whether RabbitMQ takes no message at all. That is not the journal's fault, and has its own alert."""
        intake = part_of("broker", self.failures.machine)
        return bool(await self.notes.store.read(lambda tx: failure_table.count(tx, intake)))

    async def _faults(self) -> Mapping[str, str]:
        if self._connection is None or not self._connection.connected.is_set():
            await self.close()
            try:
                self._connection = await open_connection(self.amqp_url, name="pmp journal check")
            except (BrokerAway, Misconfigured):  # the intake check reports this
                return {}
            self._is_new_connection = True
        marks, is_confirming = JournalMarks(self._connection), False
        try:
            await marks.publish()
            is_confirming = True
            await self._compare(marks)
        except NoJournal:
            await self.close()
            await self.notes.stop()
        except BrokerAway as error:
            await self.close()  # the next connection may reach another node
            if await self._is_broker_blocked():
                return {}
            if not is_confirming:
                return {_UNCONFIRMED: "The journal confirms nothing, so senders are turned away and workers wait"}
            if "replica" in str(error):  # RabbitMQ has no reply code for this
                return {_NO_REPLICA: "The journal cannot be checked through a node that has no replica of it"}
            return {_UNREADABLE: str(error)}
        return {}

    async def _compare(self, marks: JournalMarks) -> None:
        store = self.notes.store
        known = await store.read(coverage.read)
        old = known.mark
        is_idle = old is not None and old.note_no == known.head.note_no
        new = old if old is not None and is_idle else await marks.place(self._publish_notes)
        lost = 0
        if old is not None:
            lost = await marks.lost_note(old, (new if self._is_new_connection else old).note_no, self.notes.keys)
        if lost:
            new = await marks.place(self._publish_notes)
            lost = lost if self._is_new_connection else new.note_no  # the notes after the mark were not read

        async def unit(tx: Transaction) -> None:
            checked = old
            if lost and (await coverage.read(tx)).mark == old:
                await coverage.record_loss(tx, lost)
                checked = None
            await coverage.move_mark(tx, checked, new, format_=known.head.format, now=self.notes.clock())

        if new != old:
            await store.write(unit)
        self._is_new_connection = False
        offset = known.backup.offset if known.backup and not known.backup.is_outgrown else None
        if offset is not None and not is_idle and not lost and await marks.has_dropped(offset):
            await store.write(lambda tx: coverage.record_outgrown(tx, offset))

    async def _publish_notes(self) -> int:
        head = await self.notes.store.read(journal.head)
        await self.notes.run_once()
        return head.note_no


async def check_journal(store: Store, amqp_url: str, keys: Mapping[str, bytes]) -> bool:
    """Store what the journal has lost since the last check, also while no process runs. Return False if it was deleted.

    Raises:
        BrokerAway: the journal cannot be read.
        Misconfigured: RabbitMQ refuses the login.
    """
    known = await store.read(coverage.read)
    if not known.head.format or known.is_given_up:
        return True
    confirmed = await store.read(coverage.newest_confirmed)
    async with connected(amqp_url, ANSWER_SECONDS) as connection:
        marks = JournalMarks(connection)
        try:
            await marks.publish()
            lost = await marks.lost_note(known.mark, confirmed, keys) if known.mark else 0
        except NoJournal:
            return False
    if lost:
        await store.write(lambda tx: coverage.record_loss(tx, lost))
    return True
