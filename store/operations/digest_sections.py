"""Store what the administrators' daily digest keeps from one day to the next, such as the rows of its slow sections.

Each item is one JSON text under a *position*. For the section at position 7 of the digest, these are:

* 7: its rows, as earlier releases stored them.
* 10,007: its highlights.
* 20,007: its complete rows.

Three more positions belong to the whole digest. Databases contain all these numbers, so they must not change.
"""

from datetime import date
from typing import Final, NamedTuple

from store.contract import Row, Transaction

HIGHLIGHTS_OFFSET: Final = 10_000
"""The items that a section has listed before, which tell the daily email what is new."""
COMPLETE_ROWS_OFFSET: Final = 20_000
"""A section's rows with all their fields, so that a page can show them without running the query."""

FINDINGS_POSITION: Final = -52
"""The unusual activity that earlier daily emails found."""
ACCESS_CHECK_POSITION: Final = 30_033
"""The last check for access conflicts."""
MISSED_EMAILS_POSITION: Final = 40_000
"""The daily emails that each section has missed because it failed."""


class StoredItem(NamedTuple):
    """What is stored under one position."""

    digest_on: date
    """The day of the digest that stored it."""
    content_json: str


async def save(tx: Transaction, position: int, on: date, rows_json: str) -> None:
    """Replace the item at a position, unless it is from a later day."""
    await tx.run("sweeps.keep_section", place=position, for_date=on, found=rows_json)


async def load(tx: Transaction, position: int) -> StoredItem | None:
    """Return the item at a position, or None if no digest has stored one."""
    return _read_item(await tx.row("sweeps.kept_section", place=position))


async def load_latest(tx: Transaction, position: int, later_position: int) -> StoredItem | None:
    """Return the newer of the items at two positions. If both are from one day, return the one at the greater position.

    This chooses a section's complete rows, unless only an earlier release has stored any.
    """
    return _read_item(await tx.row("digest_sections.latest", place=position, later_place=later_position))


def _read_item(row: Row | None) -> StoredItem | None:
    return None if row is None else StoredItem(date.fromisoformat(row["for_date"]), row["found"])
