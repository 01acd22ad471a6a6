"""The interface of a store. SQLite and PostgreSQL both implement it.

A write is one transaction: all of it is stored, or nothing. ``write`` returns when the data is safe on the disk (SQLite: WAL with
synchronous=FULL; PostgreSQL: synchronous_commit on).

Times are stored as UTC text of fixed length, so they sort correctly. Dates are ``YYYY-MM-DD``. JSON is text.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Sequence
from datetime import UTC, datetime
from typing import Any, Protocol, TypeVar

from messages.errors import PmpError

T = TypeVar("T")
Value = str | int | bytes | None


def is_postgres(where: str) -> bool:
    """Return whether the setting names a PostgreSQL server. Otherwise it is the path of an SQLite file."""
    return where.startswith(("postgres://", "postgresql://"))


class Conflict(PmpError):
    """Another transaction stored the same unique key first. Run the work again: it then sees the other row."""


class Row(Protocol):
    """One row of a result. Read one column by its name, or iterate over all values."""

    def __getitem__(self, column: str | slice, /) -> Any:
        """Return the value of a column, or the values of a range of columns."""

    def __iter__(self) -> Iterator[Any]:
        """Return all values in the order of the columns. For many rows this is three times as fast as reading by name."""


class Transaction(Protocol):
    """An open transaction. ``<file>.<name>`` names a statement in ``store/sql``.

    Await only the store inside a transaction. The SQLite engine runs the whole transaction in another thread, without a break.
    """

    writes: int
    """The number of statements that changed something. A handler must not refuse a message after it changed something."""

    async def rows(self, statement: str, **values: Value) -> Sequence[Row]:
        """Run a query, or a change with RETURNING, and return all rows."""

    async def row(self, statement: str, **values: Value) -> Row | None:
        """Return the first row, or None."""
        rows = await self.rows(statement, **values)
        return rows[0] if rows else None

    async def run(self, statement: str, **values: Value) -> int:
        """Run a change and return the number of changed rows."""

    async def insert_all(self, statement: str, rows: Sequence[Sequence[Value]]) -> int:
        """Insert many rows and return how many were inserted. The values have the order of the statement's parameters."""


class EngineTransaction(Transaction, Protocol):
    """A transaction as ``Store.write`` opens it. It can also run SQL that is made from the list of tables."""

    engine: str

    async def execute(self, sql: str, rows: Sequence[Sequence[Value]] = ((),)) -> None:
        """Run a statement in the engine's own SQL, once for each row of parameters."""


class Store(Protocol):
    """A database that stores everything the system must remember."""

    async def write(self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Run the unit of work, a function, in one transaction. Return its result when the data is safe on the disk.

        Raises:
            StoreAway: Nothing can be written now, or it is unknown whether the commit succeeded. Run the unit again later.
                Because of the inbox and the unique keys, a second run does no harm.
            Conflict: Another transaction stored a unique key first. Run the unit again.
        """

    async def read(self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Run a unit that only reads. It sees one moment of the database and never waits for a writer."""

    async def migrate(self) -> Sequence[str]:
        """Apply all new migrations and return their names. A lock keeps two processes from doing it at the same time.

        Raises:
            Misconfigured: The store needs a later release than this one. Nothing was changed.
        """

    async def close(self) -> None:
        """Close all connections after their running transactions."""


def as_text(moment: datetime) -> str:
    """Return a time as the store keeps it: UTC with microseconds, always 27 characters."""
    return moment.astimezone(UTC).isoformat(timespec="microseconds")[:-6] + "Z"


def as_moment(text: str) -> datetime:
    """Return the time that ``as_text`` wrote."""
    return datetime.fromisoformat(text)


def moment_or_none(text: str | None) -> datetime | None:
    """Return the time that ``as_text`` wrote, or None."""
    return None if text is None else as_moment(text)


def text_or_none(moment: datetime | None) -> str | None:
    """Return a time as the store keeps it, or None."""
    return None if moment is None else as_text(moment)
