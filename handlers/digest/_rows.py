"""Build the list of rows that a section returns. Only the first rows are formatted at once, because a list can be very long.

Use ``first_rows`` for finished rows, ``format_on_demand`` or ``collect_rows`` for items that have yet to be formatted, and
``query_rows`` for a list that is too long to load.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace

from handlers.digest._entry import DigestEntry, to_entry

ROWS_MAX = 50
"""The number of rows that a section formats at once, and that the support staff's list shows."""

type LoadEntries = Callable[[int, int], Awaitable[Sequence[DigestEntry]]]
"""Return a part of a section's rows, given how many rows to skip and how many to return at most."""


@dataclass(frozen=True, slots=True)
class SectionRows:
    """The content of a section. A row can stand for several items: "3 messages failed" is one row, and its ``number`` is 3."""

    number: int = 0
    """How many items are pending. If this is 0 in every section, the email is not sent."""
    left_out: int = 0
    """How many rows follow the first ones."""
    entries: tuple[DigestEntry, ...] = ()
    """The first rows."""
    load_entries: LoadEntries | None = field(default=None, compare=False, repr=False)
    """Loads any part of the list. It can be called only within the transaction that found the section."""
    is_paged_by_database: bool = field(default=False, compare=False)
    """Whether ``load_entries`` runs a query, so that reading all rows is too slow for the Dashboard."""
    is_incomplete: bool = field(default=False, compare=False)
    """Whether a scheduled job has yet to look for more rows."""

    @property
    def rows(self) -> tuple[str, ...]:
        """Return the first rows as sentences."""
        return tuple(entry.sentence() for entry in self.entries)

    @property
    def row_count(self) -> int:
        """Return the length of the complete list."""
        return len(self.entries) + self.left_out

    async def read(self, offset: int, limit: int) -> Sequence[DigestEntry]:
        """Return a part of the complete list."""
        is_loaded = offset + limit <= len(self.entries) or not self.left_out
        if is_loaded or self.load_entries is None:
            return self.entries[offset : offset + limit]
        return await self.load_entries(offset, limit)


def first_rows(rows: Sequence[DigestEntry | str], number: int | None = None) -> SectionRows:
    """Return a section that has these rows. ``number`` is the count of pending items, if a row can stand for several."""
    return format_on_demand(rows, to_entry, number)


async def collect_rows[T](
    pages: AsyncIterator[Sequence[T]], format_row: Callable[[T], DigestEntry | str]
) -> SectionRows:
    """Return a section with the items of a paginated query."""
    return format_on_demand([item async for page in pages for item in page], format_row)


async def query_rows(row_count: int, load_entries: LoadEntries, *, page_rows: int = ROWS_MAX) -> SectionRows:
    """Return a section that the database counts and pages, because it can have too many tasks to load them all."""
    # A short list is loaded whole, so that it can be ranked.
    limit = ROWS_MAX if row_count <= ROWS_MAX else min(page_rows, ROWS_MAX)
    entries = await load_entries(0, limit) if row_count else ()
    rows = build_rows(entries, number=row_count, left_out=max(row_count - len(entries), 0), load_entries=load_entries)
    return replace(rows, is_paged_by_database=rows.left_out > 0)


def format_on_demand[T](
    items: Sequence[T], format_row: Callable[[T], DigestEntry | str], number: int | None = None
) -> SectionRows:
    """Return a section with these items. Those after the first ``ROWS_MAX`` are formatted only when they are read."""

    async def load_entries(offset: int, limit: int) -> Sequence[DigestEntry]:
        return [to_entry(format_row(item)) for item in items[offset : offset + limit]]

    rows = [format_row(item) for item in items[:ROWS_MAX]]
    item_count = len(items) if number is None else number
    return build_rows(rows, number=item_count, left_out=len(items) - len(rows), load_entries=load_entries)


def build_rows(
    rows: Sequence[DigestEntry | str], *, number: int, left_out: int, load_entries: LoadEntries | None = None
) -> SectionRows:
    """Return a section that begins with these rows, and has ``left_out`` more."""
    entries = tuple(map(to_entry, rows))
    return SectionRows(number=number, left_out=left_out, entries=entries, load_entries=load_entries)
