"""Find the rows of the daily email and the Dashboard that come first: those that are urgent, newly late or new (rule 11).

Each daily email stores which items every section had. An item is new if the previous email lacked it, or if it has had a later
event since. It stays new through the next business day's email, so that Monday's email covers the weekend.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial
from typing import Final, Literal, NamedTuple

from handlers.context import Context
from handlers.digest import DigestContext, DigestEntry, Section, SectionRows, first_rows
from handlers.program.dates import is_business_day
from store.operations import digest_sections

Highlight = Literal["urgent", "newly late", "new"]

_PLACE_OFFSET: Final = 10_000
"""The items are stored beside the rows of their section, under positions that no section has."""


class _Listing(NamedTuple):
    """What an email knew about an item."""

    newest: str
    new_on: str
    """The ISO date of the email in which the item, or its latest event, first appeared."""


Listings = Mapping[str, _Listing]


@dataclass(frozen=True, slots=True)
class HighlightedRows:
    """The rows of a section in the order in which they are shown, and why each one stands out, if it does."""

    rows: SectionRows
    entries: Sequence[tuple[DigestEntry, Highlight | None]]

    def count(self) -> Counter[Highlight | None]:
        """Return how many items have each highlight."""
        counts: Counter[Highlight | None] = Counter()
        for entry, highlight in self.entries:
            counts[highlight] += entry.number
        return counts

    @property
    def rank(self) -> int:
        """Return the section's rank, which is that of its most pressing row."""
        return min((_rank(highlight) for _, highlight in self.entries), default=_rank(None))


def find_baseline(context: DigestContext) -> date:
    """Return the last business day whose email the reader has had. Whatever appeared later is new."""
    day = context.last_on or context.today - timedelta(days=1)
    while not is_business_day(day, context.policy):
        day -= timedelta(days=1)
    return day


async def load_listings(context: Context, section: Section) -> Listings:
    """Return the items that a section had in the last email."""
    stored = await digest_sections.load(context.tx, _PLACE_OFFSET + section.place)
    return {item: _Listing(*fields) for item, fields in json.loads(stored[1]).items()} if stored else {}


async def update_listings(context: DigestContext, section: Section, rows: SectionRows) -> Listings:
    """Return the items of a section in today's email, and have the email's job store them."""
    earlier = await load_listings(context, section)
    today = context.today.isoformat()
    listings = {}
    for entry in await rows.read(0, rows.row_count):
        listing = _find_listing(earlier, entry)
        # A stored date is in the future if the clock was wrong.
        listings[entry.identity] = _Listing(entry.newest, min(listing.new_on, today) if listing else today)
    if listings != earlier:
        context.writes.append(partial(_store, section=section, listings=listings))
    return listings


async def highlight_rows(
    context: DigestContext, section: Section, rows: SectionRows, listings: Listings
) -> HighlightedRows:
    """Put the urgent rows first, and then those that are new or newly late. Otherwise the section's own order stays."""
    baseline = find_baseline(context).isoformat()
    entries = [
        (entry, _choose_highlight(entry, is_new=section.is_news or _is_new(entry, listings, baseline)))
        for entry in await rows.read(0, rows.row_count)
    ]
    if section.is_standing:  # Its first rows are the worst cases, and not the latest.
        return HighlightedRows(rows, entries)
    entries.sort(key=lambda pair: _rank(pair[1]))
    return HighlightedRows(first_rows([entry for entry, _ in entries], rows.number), entries)


def _find_listing(listings: Listings, entry: DigestEntry) -> _Listing | None:
    """Return an item's listing, unless the item has had a later event."""
    listing = listings.get(entry.identity)
    return listing if listing and listing.newest >= entry.newest else None


def _is_new(entry: DigestEntry, listings: Listings, baseline: str) -> bool:
    if listing := _find_listing(listings, entry):
        return listing.new_on > baseline
    # Only the Dashboard gets here. It also has rows that an email reported once, and then left out.
    return not entry.newest or entry.newest >= baseline


def _choose_highlight(entry: DigestEntry, *, is_new: bool) -> Highlight | None:
    if entry.is_urgent:
        return "urgent"
    if not is_new:
        return None
    return "newly late" if entry.is_late else "new"


def _rank(highlight: Highlight | None) -> int:
    if highlight == "urgent":
        return 0
    return 1 if highlight else 2


async def _store(context: Context, section: Section, listings: Listings) -> None:
    await digest_sections.save(context.tx, _PLACE_OFFSET + section.place, context.today, json.dumps(listings))
