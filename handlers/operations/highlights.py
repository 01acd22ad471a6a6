"""Rank the tasks of the daily email and the Dashboard: urgent, then newly late, then new, then the rest (rule 11).

Each daily email stores which items every section had. An item is new if the previous email lacked it, or if it has had a later
event since. It stays new through the next business day's email, so that Monday's email covers the weekend.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from functools import partial
from typing import Final, Literal, NamedTuple

from handlers.context import Context
from handlers.digest import DigestContext, DigestEntry, Section, SectionRows, first_rows
from store.operations import digest_sections

Highlight = Literal["urgent", "newly late", "new", "late"]
"""Why a row stands out. A row that was late before is only marked, and keeps its place among the rest."""

_RANKED_FIRST: Final[Sequence[Highlight]] = ("urgent", "newly late", "new")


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
            number = entry.new_number if highlight == "new" and entry.new_number else entry.number
            counts[highlight] += number
            counts[None] += entry.number - number
        return counts

    @property
    def rank(self) -> int:
        """Return the section's rank, which is that of its most pressing row."""
        return _rank_counts(self.count())


def find_baseline(context: DigestContext) -> date:
    """Return the last business day whose email the reader has had. Whatever appeared later is new."""
    return context.baseline_on


def rank_section(section: Section, counts: Counter[Highlight | None]) -> tuple[int, bool]:
    """Return the sort key of a section of tasks. Among the rest, sections with late rows come first."""
    rank = _rank_counts(counts)
    is_leading = section.leads_when_urgent if counts["urgent"] else rank == _rank(None) and counts["late"] > 0
    return rank, not is_leading


async def load_listings(context: Context, section: Section) -> Listings:
    """Return the items that a section had in the last email."""
    stored = await digest_sections.load(context.tx, digest_sections.HIGHLIGHTS_OFFSET + section.place)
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
    """Order the rows by their rank. Within a rank, the section's own order stays."""
    all_entries = await rows.read(0, rows.row_count)
    if section.leads_when_urgent:
        # Only the first urgent rows are shown, and a ban that was reported late would otherwise be behind the backlog.
        baseline = find_baseline(context).isoformat()
        all_entries = sorted(all_entries, key=lambda entry: not _is_new(entry, listings, baseline))
    entries = list(zip(all_entries, choose_highlights(context, section, all_entries, listings), strict=True))
    if section.is_standing:  # Its first rows are the worst cases, and not the latest.
        return HighlightedRows(rows, entries)
    entries.sort(key=lambda pair: _rank(pair[1]))
    return HighlightedRows(first_rows([entry for entry, _ in entries], rows.number), entries)


def choose_highlights(
    context: DigestContext, section: Section, entries: Sequence[DigestEntry], listings: Listings
) -> list[Highlight | None]:
    """Return the highlight of each row."""
    baseline = find_baseline(context).isoformat()
    return [_choose_highlight(entry, is_new=section.is_news or _is_new(entry, listings, baseline)) for entry in entries]


def estimate_counts(context: DigestContext, rows: SectionRows, listings: Listings) -> Counter[Highlight | None]:
    """Count the new rows of a list that is too long to read: those of the last email, and as many as it has grown by since."""
    baseline = find_baseline(context).isoformat()
    new_in_email = sum(listing.new_on > baseline for listing in listings.values())
    growth = max(rows.number - len(listings), 0)
    return Counter({"new": min(new_in_email + growth, rows.number)})


def count_days_waiting(context: DigestContext, entry: DigestEntry, listings: Listings) -> int:
    """Return a task's age. If its beginning is unknown, it counts from the email that first had it."""
    listing = listings.get(entry.identity)
    began_on = entry.since or (date.fromisoformat(listing.new_on) if listing else context.today)
    return max((context.today - began_on).days, 0)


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
        return "late" if entry.is_late or entry.has_missed_deadline else None
    return "newly late" if entry.is_late else "new"


def _rank(highlight: Highlight | None) -> int:
    return _RANKED_FIRST.index(highlight) if highlight in _RANKED_FIRST else len(_RANKED_FIRST)


def _rank_counts(counts: Counter[Highlight | None]) -> int:
    return min((_rank(highlight) for highlight, count in counts.items() if count), default=_rank(None))


async def _store(context: Context, section: Section, listings: Listings) -> None:
    await digest_sections.save(
        context.tx, digest_sections.HIGHLIGHTS_OFFSET + section.place, context.today, json.dumps(listings)
    )
