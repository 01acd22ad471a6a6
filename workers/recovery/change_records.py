"""Write what was committed to the journal as encrypted notes, and restore a backup from them.

A note holds the rows that changed since the note before it, and names that note. So the notes form a chain, a backup knows its
place in the chain, and a missing note is noticed. Many rows fill several notes, which are restored together or not at all.
"""

from __future__ import annotations

import asyncio
import hmac
import json
import secrets
import tempfile
import zlib
from collections import deque
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import IO, Final, Self, TypeVar

import structlog
from nacl.exceptions import CryptoError
from nacl.secret import Aead

from messages.errors import BrokerAway, StoreAway, StoreUnusable, Transient
from store.contract import Store, Transaction, as_moment, as_text
from store.recovery import changes, coverage, journal
from store.recovery.journal import Finding, Head
from workers.consumer.journaling import Journal, Sealed
from workers.infrastructure.logs import place_of

log = structlog.get_logger("pmp.journal")
T = TypeVar("T")

ROWS_BYTES_MAX: Final = 1024 * 1024
"""The most compressed bytes of rows in one note."""
_REPEATS_WITHIN = 10_000  # only notes that were just unconfirmed are published again
_DELETE_AT_ONCE_BYTES = 256 * 1024  # smaller notes are deleted with the next ones, which saves a commit


@dataclass(frozen=True, slots=True)
class Note:
    """One note. ``after`` is the id of the note before it. ``is_last`` is false if its rows continue in the next one."""

    no: int
    note_id: str
    after: str
    noted_at: datetime
    is_last: bool
    rows: bytes = field(repr=False)

    def sealed(self, keys: Mapping[str, bytes]) -> bytes:
        """Return the note, encrypted with the first key."""
        said = json.dumps([self.no, self.note_id, self.after, as_text(self.noted_at), self.is_last])
        return bytes(_cipher(next(iter(keys.values()))).encrypt(said.encode() + b"\n" + self.rows))

    @classmethod
    def opened(cls, box: bytes, keys: Mapping[str, bytes]) -> Self | None:
        """Return the note, or None if none of the keys sealed it."""
        for key in keys.values():
            try:
                said, _, rows = _cipher(key).decrypt(box).partition(b"\n")
            except CryptoError:
                continue
            no, note_id, after, noted_at, is_last = json.loads(said)
            return cls(no, note_id, after, as_moment(noted_at), is_last, rows)
        return None


def _cipher(private_key: bytes) -> Aead:
    """Derive the cipher from the private half of a sealing key. Senders have only the public half, so they cannot forge notes."""
    return Aead(hmac.digest(private_key, b"pmp journal notes", "sha256"))


@dataclass(slots=True)
class NoteWriter(Journal):
    """Publishes all that any process has committed. At a site without a journal or a key, it does nothing after its first call.

    Args:
        store: the database.
        keys: the private sealing keys, the one in use first.
        clock: the present time.
        send: publish one note and wait for the confirm. Return False if there is no journal. An empty note only asks that.
    """

    store: Store
    keys: Mapping[str, bytes] = field(repr=False)
    clock: Callable[[], datetime]
    send: Callable[[bytes], Awaitable[bool]]
    is_on: bool | None = None
    """Whether notes are written. None until the broker was asked."""
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _calls: int = 0
    _calls_served: int = 0
    _confirmed: int = 0
    _is_behind: bool = True

    async def flush(self) -> None:
        """Return when the journal has all that was committed before this call. Callers that wait together share a note.

        Raises:
            StoreAway: the store or the journal is away. A consumer then keeps its batch, so no delivery is counted.
        """
        if self.is_on is False:
            return
        self._calls += 1
        call = self._calls
        async with self._lock:
            if self._calls_served >= call:
                return
            calls = self._calls
            with self._as_outage():
                await self._publish()
            self._calls_served, self._is_behind = calls, False

    async def seal_within(self, tx: Transaction) -> Sealed | None:
        """Make the note as the last step of a transaction, which saves a commit. Then give the result to ``publish``."""
        if not self.is_on:
            return None
        with self._as_outage():
            head = await journal.free_head(tx)
            return None if head is None or head.format != head.migrations else await self._seal_after(tx, head)

    async def publish(self, sealed: Sealed | None) -> None:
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
        try:
            yield
        except StoreUnusable:
            raise
        except Exception as error:  # whatever it is, no message caused it
            self._is_behind = True
            why = str(error) if isinstance(error, Transient) else f"{type(error).__name__} at {place_of(error)}."
            raise StoreAway(f"No note can be written to the journal. {why}") from error

    async def catch_up(self) -> None:
        """Flush if that has never succeeded, or failed the last time. So nothing more is committed during an outage."""
        if self._is_behind:
            await self.flush()

    async def run_once(self) -> int:
        """Flush what nobody waits for, such as the work of sweeps and commands. Return 0, so that the service loop rests."""
        if self.is_on is None or (
            self.is_on and await self.store.read(lambda tx: journal.has_work(tx, self._confirmed))
        ):
            await self.flush()
        return 0

    async def _find_journal(self) -> None:
        try:
            has_journal = bool((await self.store.read(journal.head)).format) or await self.send(b"")
        except BrokerAway:  # no rows are captured yet, so nothing needs to wait for the answer
            return
        if has_journal and not self.keys:
            log.error("journal_without_notes", reason="PMP_SEALING_KEYS is not set")
        self.is_on = has_journal and bool(self.keys)

    async def _publish(self) -> None:
        if self.is_on is None:
            await self._find_journal()
        if self.is_on:
            await self._send_all(await self.store.write(self._seal))

    async def _send_all(self, sealed: Sealed) -> None:
        waiting = [(no, box) for no, box in sealed if no > self._confirmed and self.is_on]
        for no, box in waiting:
            if not await self.send(box):
                await self.stop()
                return
            self._confirmed = no
        if sum(len(box) for _, box in waiting) > _DELETE_AT_ONCE_BYTES:
            await self.store.write(lambda tx: journal.forget_notes(tx, self._confirmed))

    async def _seal(self, tx: Transaction) -> Sealed:
        head = await journal.head(tx, lock=True)
        if head.format != head.migrations:  # rows of other tables do not fit an older backup, so a new chain begins
            await changes.start_capturing(tx)
            head = replace(head, note_id="", format=head.migrations)
        return await self._seal_after(tx, head)

    async def _seal_after(self, tx: Transaction, head: Head) -> Sealed:
        """Turn the captured changes into notes. Return all notes that are not known to be in the journal."""
        confirmed = self._confirmed = min(self._confirmed, head.note_no)  # a failover can lose the newest notes
        await journal.forget_notes(tx, confirmed)
        waiting = [] if head.note_no == confirmed else await journal.notes(tx)
        lines = await changes.take(tx)
        if lines or not head.note_id:
            packer, packed = zlib.compressobj(1), bytearray()
            while lines:
                packed += packer.compress("\n".join([*lines, ""]).encode())
                lines = await changes.take(tx) if len(lines) == changes.PAGE else []
            packed += packer.flush()
            now = self.clock()
            for start in range(0, len(packed), ROWS_BYTES_MAX):
                end = start + ROWS_BYTES_MAX
                note = Note(
                    head.note_no + 1, secrets.token_hex(12), head.note_id, now, end >= len(packed), bytes(packed[start:end])
                )  # fmt: skip
                waiting.append((note.no, note.sealed(self.keys)))
                await journal.add_note(tx, *waiting[-1])
                head = replace(head, note_no=note.no, note_id=note.note_id, noted_at=now)
            await journal.move_head(tx, head)
        return waiting

    async def stop(self) -> None:
        """End the chain, because the journal was deleted. Only a backup from a new chain can be recovered."""

        async def unit(tx: Transaction) -> None:
            head = await journal.head(tx, lock=True)
            await changes.stop_capturing(tx)
            await journal.forget_notes(tx, head.note_no)
            await journal.move_head(tx, replace(head, note_id="", format=0))
            await coverage.record_loss(tx, head.note_no + 1)

        log.error("journal_without_notes", reason="the journal was deleted")
        await self.store.write(unit)
        self.is_on = False


@dataclass(frozen=True, slots=True)
class NotedStore:
    """A store for the sender of answers and events: what a write returns is in the journal before the caller can send it."""

    writer: NoteWriter

    async def write(self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Implement ``Store.write``."""
        await self.writer.catch_up()
        result = await self.writer.store.write(unit)
        if result:
            await self.writer.flush()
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


@dataclass(slots=True)
class Chain:
    """The notes that follow a backup. Add the journal's notes in their order, then restore. They wait in a file, encrypted."""

    store: Store
    keys: Mapping[str, bytes] = field(repr=False)
    backup: Head
    _file: IO[bytes]
    restored: int = 0
    """The number of notes that were restored."""
    reaches_backup: bool = False
    """Whether the journal has the backup's newest note, or the next one."""
    _following: dict[str, tuple[Note, int, int]] = field(default_factory=dict)
    """Each note that descends from the backup, without its rows, and its place and size in the file."""
    _tip: str = ""
    _strays: dict[str, datetime] = field(default_factory=dict)
    _earlier: deque[str] = field(default_factory=lambda: deque(maxlen=_REPEATS_WITHIN))
    """The ids of the last notes before the backup's."""
    _foreign: dict[str, datetime] = field(default_factory=dict)
    """Notes that came after the backup's with lower numbers, and are no repeats. Another database wrote them."""
    _unreadable: int = 0

    @classmethod
    async def after(cls, store: Store, keys: Mapping[str, bytes]) -> Self:
        """Return an empty chain for a restored backup."""
        return cls(store, keys, await store.read(journal.head), tempfile.TemporaryFile())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()

    @property
    def has_notes(self) -> bool:
        """Return whether there is something to restore."""
        return bool(self._tip)

    def has_strays(self, after: datetime | None, until: datetime) -> bool:
        """Return whether notes with higher numbers, which do not follow the backup's, were made in this period."""
        return any((after is None or after < noted_at) and noted_at <= until for noted_at in self._strays.values())

    def add(self, box: bytes) -> None:
        """Take the next note of the journal. A note may come more than once."""
        note = Note.opened(box, self.keys) if box else None
        if note is None:
            self._unreadable += bool(box)
        elif note.note_id in self._following:
            return
        elif note.note_id == self.backup.note_id:
            self._reach_backup()
        elif note.after in self._following or (note.after and note.after == self.backup.note_id):
            self._reach_backup()
            self._following[note.note_id] = replace(note, rows=b""), self._file.tell(), self._file.write(box)
            self._tip = note.note_id if note.is_last else self._tip
        elif note.no > self.backup.note_no:
            self._strays[note.note_id] = note.noted_at
        elif not self.reaches_backup:
            self._earlier.append(note.note_id)
        elif note.after in self._foreign or note.note_id not in self._earlier:
            self._foreign[note.note_id] = note.noted_at

    def _reach_backup(self) -> None:
        if not self.reaches_backup:  # whatever came before is older than the backup
            self.reaches_backup, self._unreadable = True, 0
            self._strays.clear()

    async def restore(self) -> list[Finding]:
        """Write the rows of the notes into the store, and return what is missing. All are written, or none."""
        path: list[Note] = []
        while (entry := self._following.get(path[-1].after if path else self._tip)) is not None:
            path.append(entry[0])
        path.reverse()
        findings = self._missing(path)
        if not path:
            return findings
        known = await self.store.read(changes.tables)
        unnoted = await self.store.write(partial(self._apply, known=known, path=path))
        self.restored = len(path)
        if unnoted:
            text = "The backup was changed before the recovery. Restore it again, and run `pmp recover` before any other command."
            findings.append(Finding("backup_changed", text))
        return findings

    async def _apply(self, tx: Transaction, known: Mapping[str, changes.Table], path: Sequence[Note]) -> int:
        """Write the rows, except those that the backup has already. Return how many of its own changes are in no note."""
        if self.backup.noted_at and (before := await coverage.read_if_kept(tx)):  # a backup does not know of itself
            await coverage.record_backup(tx, before, self.backup.noted_at)
            await coverage.forget_mark(tx)
        in_backup: set[str] = set()
        while lines := await changes.take(tx):
            in_backup.update(lines)
        await changes.stop_capturing(tx)
        for lines in self._lines(path):
            new = [line for line in lines if line not in in_backup]
            in_backup.difference_update(lines)
            await changes.apply(tx, known, new)
        await changes.advance_sequences(tx, known)
        await changes.start_capturing(tx)
        last = path[-1]
        await journal.forget_notes(tx, last.no)
        await journal.move_head(tx, replace(self.backup, note_no=last.no, note_id=last.note_id, noted_at=last.noted_at))
        return len(in_backup)

    def _lines(self, path: Sequence[Note]) -> Iterator[list[str]]:
        unpacker, rest = zlib.decompressobj(), b""
        for one in path:
            _, place, size = self._following[one.note_id]
            self._file.seek(place)
            note = Note.opened(self._file.read(size), self.keys)
            assert note is not None
            *lines, rest = (rest + unpacker.decompress(note.rows)).split(b"\n")
            yield [line.decode() for line in lines]
            if note.is_last:
                unpacker = zlib.decompressobj()

    def _missing(self, path: Sequence[Note]) -> list[Finding]:
        findings = []
        since = _shown(path[-1].noted_at if path else self.backup.noted_at)
        if not self.backup.note_id:
            text = "The backup was made before the journal had notes, so nothing after it can be restored exactly."
            findings.append(Finding("no_notes", text))
        elif self._strays:
            text = (
                f"The notes from {since} to {_shown(min(self._strays.values()))} are missing, or the database was upgraded then. "
                f"So nothing after {since} can be restored exactly."
            )
            findings.append(Finding("gap", text))
        elif not self.reaches_backup:
            findings.append(
                Finding("gap", f"The journal does not reach back to the backup. What came after {since} is unknown.")
            )
        if self._unreadable:
            text = f"Notes that no key in PMP_SEALING_KEYS opens: {self._unreadable:,}. Add the key and restore again."
            findings.append(Finding("unreadable_notes", text))
        taken = {note.note_id for note in path}
        if left := [one.noted_at for one, *_ in self._following.values() if one.is_last and one.note_id not in taken]:
            text = (
                "Two databases have continued this backup. The one that wrote last was restored. "
                f"The other one's work from {_shown(min(left))} to {_shown(max(left))} was not."
            )
            findings.append(Finding("other_branch", text))
        if times := self._foreign.values():
            text = (
                f"Another database worked on this virtual host from {_shown(min(times))} to {_shown(max(times))}. "
                "Its changes were not restored."
            )
            findings.append(Finding("other_database", text))
        return findings


def _shown(moment: datetime | None) -> str:
    return "the backup" if moment is None else f"{moment:%Y-%m-%d %H:%M:%S} UTC"
