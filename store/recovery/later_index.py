"""Remember what the work since a failover was about, with a fixed amount of memory.

A week of a state's work does not fit in memory, so the index is a temporary SQLite database. SQLite removes the name of its
file at once, so the operating system frees the space however the process ends. Subjects are stored as hashes, whose random
key never leaves the memory.
"""

import hashlib
import secrets
import sqlite3
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing, contextmanager

from messages.errors import Misconfigured

_SCHEMA = """
    PRAGMA journal_mode = OFF;
    CREATE TABLE subjects (subject, source, PRIMARY KEY (subject, source)) WITHOUT ROWID;
    CREATE TABLE outcomes (source PRIMARY KEY, position, state, description) WITHOUT ROWID
"""
_SET_OUTCOME = """
    INSERT INTO outcomes VALUES (?1, ?2, ?3, ?4) ON CONFLICT (source) DO UPDATE SET position = ?2, state = ?3, description = ?4
"""
_SELECT_OUTCOMES = """
    SELECT state, description FROM subjects JOIN outcomes USING (source) WHERE subject = ? AND position > ? ORDER BY position
"""

type Subject = tuple[str, ...]
"""Something that work can be about, such as a record or a row. Capitalization makes no difference."""


class LaterIndex:
    """Maps subjects to their sources, which are messages or commits. Create it with ``open_later_index``."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        self._key = secrets.token_bytes(32)

    def add_subjects(self, source: tuple[str, ...], subjects: Iterable[Subject]) -> None:
        """Store what a source is about. It is found only if it also gets an outcome."""
        source_hash = self._hash(repr(source))
        rows = ((self._hash(repr(subject).casefold()), source_hash) for subject in subjects)
        with _reporting_file_errors():
            self._connection.executemany("INSERT OR IGNORE INTO subjects VALUES (?, ?)", rows)

    def set_outcome(self, source: tuple[str, ...], *, position: int, state: str, description: str) -> None:
        """Store or replace the outcome of a source. ``position`` is a stream offset in the journal."""
        row = (self._hash(repr(source)), position, state, description)
        with _reporting_file_errors():
            self._connection.execute(_SET_OUTCOME, row)

    def find(self, subjects: Iterable[Subject], *, after: int, states: Collection[str]) -> str | None:
        """Return the description of a source about any of the subjects, with a later position and one of the states."""
        with _reporting_file_errors():
            for subject in subjects:
                subject_hash = self._hash(repr(subject).casefold())
                for state, description in self._connection.execute(_SELECT_OUTCOMES, (subject_hash, after)):
                    if state in states:
                        return str(description)
        return None

    def _hash(self, text: str) -> bytes:
        return hashlib.blake2b(text.encode(), key=self._key, digest_size=12).digest()


@contextmanager
def open_later_index() -> Iterator[LaterIndex]:
    """Create an empty index, which is deleted at the end of the block."""
    # A transaction of the SQLite engine runs in another thread, but never at the same time as its caller.
    with closing(sqlite3.connect("", check_same_thread=False)) as connection:
        connection.executescript(_SCHEMA)
        yield LaterIndex(connection)


@contextmanager
def _reporting_file_errors() -> Iterator[None]:
    try:
        yield
    except sqlite3.OperationalError as error:
        raise Misconfigured(
            f"The recovery cannot write its temporary file: {error}. Set TMPDIR to a folder with more free space."
        ) from error
