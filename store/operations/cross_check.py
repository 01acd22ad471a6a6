"""Find which of very many expected items do not exist, with a fixed amount of memory.

The items are collected in a temporary SQLite database. SQLite removes the name of its file as soon as it has opened it, so the
operating system frees the space however the process ends. The file has only numbers: an item is stored as a hash, whose random
key never leaves the memory.
"""

import hashlib
import secrets
import sqlite3
from collections.abc import AsyncIterator, Iterator
from contextlib import closing, contextmanager
from typing import NamedTuple

from messages.errors import Misconfigured
from store.contract import Transaction

_BUCKETS = 4096
"""Each item is appended to the bucket of its hash. An index of the hashes themselves would need a disk access for each item."""
_BATCH_ROWS = 20_000
"""So many rows are written or compared at once. That takes a few megabytes, and a few hundredths of a second."""
_SCHEMA = """
    PRAGMA journal_mode = OFF;
    CREATE TABLE items (bucket, position, digest, label, number, PRIMARY KEY (bucket, position)) WITHOUT ROWID
"""
_INSERT = "INSERT INTO items VALUES (?, ?, ?, ?, ?)"
# A confirmation has no label.
_SELECT_UNCONFIRMED = """
    SELECT bucket, min(position), digest, max(label), max(number) FROM items WHERE bucket >= ? AND bucket < ?
    GROUP BY digest HAVING count(label) = count(*)
"""
_DELETE = "DELETE FROM items WHERE bucket >= ? AND bucket < ?"

type Item = tuple[str | int | None, ...]


class Unconfirmed(NamedTuple):
    """An item that does not exist. If it was expected several times, this has the highest label and the highest number."""

    label: int
    number: int


class CrossCheck:
    """Collects expected and existing items in any order. Create it with ``open_cross_check``."""

    def __init__(self, tx: Transaction, connection: sqlite3.Connection) -> None:
        self._tx = tx
        self._connection = connection
        self._hasher = hashlib.blake2b(key=secrets.token_bytes(32), digest_size=8)
        self._unwritten: dict[tuple[int, int | None], int] = {}
        """The highest number for each digest and label. An item that occurs very often would otherwise fill one bucket."""
        self._written_count = 0

    def expect(self, item: Item, *, label: int, number: int) -> None:
        """Note that an item must exist. ``label`` and ``number`` tell the caller later which one it was."""
        self._add(item, label, number)

    def confirm(self, item: Item) -> None:
        """Note that an item exists."""
        self._add(item, label=None, number=0)

    async def drop_confirmed(self) -> int:
        """Forget everything except the items that are still unconfirmed, and return their number."""
        remaining_count = 0
        async for buckets in self._iter_bucket_ranges():
            with _reporting_file_errors():
                remaining = self._connection.execute(_SELECT_UNCONFIRMED, buckets).fetchall()
                self._connection.execute(_DELETE, buckets)
                self._connection.executemany(_INSERT, remaining)
            remaining_count += len(remaining)
        return remaining_count

    async def iter_unconfirmed(self) -> AsyncIterator[Unconfirmed]:
        """Yield the items that were expected but not confirmed, in a random order."""
        async for buckets in self._iter_bucket_ranges():
            with _reporting_file_errors():
                rows = self._connection.execute(_SELECT_UNCONFIRMED, buckets).fetchall()
            for *_, label, number in rows:
                yield Unconfirmed(label, number)

    def _add(self, item: Item, label: int | None, number: int) -> None:
        hasher = self._hasher.copy()
        hasher.update(repr(item).encode())
        digest = int.from_bytes(hasher.digest(), signed=True)
        self._unwritten[digest, label] = max(number, self._unwritten.get((digest, label), number))
        if len(self._unwritten) >= _BATCH_ROWS:
            self._write()

    def _write(self) -> None:
        numbered = enumerate(self._unwritten.items(), start=self._written_count)
        rows = sorted(
            (digest % _BUCKETS, position, digest, label, number) for position, ((digest, label), number) in numbered
        )
        with _reporting_file_errors():
            self._connection.executemany(_INSERT, rows)
        self._written_count += len(rows)
        self._unwritten.clear()

    async def _iter_bucket_ranges(self) -> AsyncIterator[tuple[int, int]]:
        """Yield ranges of buckets that hold about one batch of rows each."""
        self._write()
        width = max(1, _BUCKETS * _BATCH_ROWS // max(self._written_count, _BATCH_ROWS))
        for first in range(0, _BUCKETS, width):
            await self._tx.rows("audit.heads")  # PostgreSQL ends a transaction that is idle for a minute.
            yield first, first + width


@contextmanager
def open_cross_check(tx: Transaction) -> Iterator[CrossCheck]:
    """Provide an empty cross-check for items that are read in this transaction.

    Raises:
        Misconfigured: The temporary file cannot be written.
    """
    # An empty name asks for a temporary database. Its file is created only when the cache of 2 MB is full.
    with closing(sqlite3.connect("")) as connection:
        connection.executescript(_SCHEMA)
        yield CrossCheck(tx, connection)


@contextmanager
def _reporting_file_errors() -> Iterator[None]:
    """Keep a problem with the temporary file from being reported as one of the site's database."""
    try:
        yield
    except sqlite3.OperationalError as error:
        raise Misconfigured(
            f"The integrity check cannot use its temporary file: {error}. "
            "Free some space in /var/tmp, or set SQLITE_TMPDIR to a writable folder with more space."
        ) from None
