"""Rank the tasks of the daily email and the Dashboard: urgent, then newly late, then new, then the rest (rule 11).

Each daily email stores which items every section had. An item is new if the previous email lacked it, or if it has had a later
event since. It stays new through the next business day's email, so that Monday's email covers the weekend.

For example, a task that first appears on Saturday is new in Saturday's, Sunday's and Monday's emails, because all three compare
it with Friday's. That day is the *baseline*.
"""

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

type HighlightCounts = Counter[Highlight | None]
"""How many items have each highlight. None counts those that have none."""

_RANKS: Final[Mapping[Highlight | None, int]] = {"urgent": 0, "newly late": 1, "new": 2, "late": 3, None: 3}
_LAST_RANK: Final = _RANKS[None]


class _Listing(NamedTuple):
    """What an email knew about an item."""

    latest_event: str
    """The item's ``DigestEntry.newest`` at that time."""
    new_on: str
    """The ISO date of the email in which the item, or its latest event, first appeared."""


type Listings = Mapping[str, _Listing]
"""The items of a section in one email, by their ``DigestEntry.identity``."""


class _SectionRank(NamedTuple):
    """The sort key of a section of tasks."""

    rank: int
    is_behind_peers: bool
    """Whether it follows the leading sections of the same rank."""


@dataclass(frozen=True, slots=True)
class HighlightedRows:
    """The rows of a section in the order in which they are shown, and why each one stands out, if it does."""

    rows: SectionRows
    entries: Sequence[tuple[DigestEntry, Highlight | None]]
    """All rows, whereas ``rows`` has loaded only the first ones."""

    def count(self) -> HighlightCounts:
        """Count the items. Of a new row that stands for five items, only two may be new, for example."""
        counts: HighlightCounts = Counter()
        for entry, highlight in self.entries:
            highlighted_count = entry.new_number if highlight == "new" and entry.new_number else entry.number
            counts[highlight] += highlighted_count
            counts[None] += entry.number - highlighted_count
        return counts

    @property
    def rank(self) -> int:
        """Return the section's rank, which is that of its most pressing row."""
        return _rank_counts(self.count())


def rank_section(section: Section, counts: HighlightCounts) -> _SectionRank:
    """Return the sort key of a section of tasks."""
    rank = _rank_counts(counts)
    if counts["urgent"]:
        return _SectionRank(rank, is_behind_peers=not section.leads_when_urgent)
    if rank == _LAST_RANK:
        return _SectionRank(rank, is_behind_peers=not counts["late"])
    return _SectionRank(rank, is_behind_peers=True)


async def load_listings(context: Context, section: Section) -> Listings:
    """Return the items that a section had in the last email."""
    stored = await digest_sections.load(context.tx, _locate_listings(section))
    if stored is None:
        return {}
    _, listings_json = stored
    return {identity: _Listing(*fields) for identity, fields in json.loads(listings_json).items()}


async def update_listings(context: DigestContext, section: Section, rows: SectionRows) -> Listings:
    """Return the items of a section in today's email, and have the email's job store them."""
    earlier = await load_listings(context, section)
    today = context.today.isoformat()
    listings = {}
    for entry in await rows.read(0, rows.row_count):
        listing = _find_listing(earlier, entry)
        # A stored date is in the future if the clock was wrong.
        new_on = min(listing.new_on, today) if listing else today
        listings[entry.identity] = _Listing(entry.newest, new_on)
    if listings != earlier:
        context.writes.append(partial(_store_listings, section=section, listings=listings))
    return listings


async def highlight_rows(
    context: DigestContext, section: Section, rows: SectionRows, listings: Listings
) -> HighlightedRows:
    """Order the rows by their rank. Within a rank, the section's own order stays."""
    entries = await rows.read(0, rows.row_count)
    if section.leads_when_urgent:
        entries = _put_new_first(context, entries, listings)
    highlighted = list(zip(entries, choose_highlights(context, section, entries, listings), strict=True))
    if section.is_standing:  # Its first rows are the worst cases, and not the latest.
        return HighlightedRows(rows, highlighted)
    highlighted.sort(key=_rank_row)
    return HighlightedRows(first_rows([entry for entry, _ in highlighted], rows.number), highlighted)


def _put_new_first(context: DigestContext, entries: Sequence[DigestEntry], listings: Listings) -> list[DigestEntry]:
    """Keep a new urgent row from being hidden behind a backlog of old ones, because the email shows only the first few."""
    baseline = context.baseline_on.isoformat()
    return sorted(entries, key=lambda entry: not _is_new(entry, listings, baseline))


def choose_highlights(
    context: DigestContext, section: Section, entries: Sequence[DigestEntry], listings: Listings
) -> list[Highlight | None]:
    """Return the highlight of each row."""
    baseline = context.baseline_on.isoformat()
    return [_choose_highlight(entry, is_new=section.is_news or _is_new(entry, listings, baseline)) for entry in entries]


def estimate_counts(context: DigestContext, rows: SectionRows, listings: Listings) -> HighlightCounts:
    """Count the new rows of a list that is too long to read: those of the last email, and as many as it has grown by since."""
    baseline = context.baseline_on.isoformat()
    new_in_email = sum(listing.new_on > baseline for listing in listings.values())
    item_count = rows.number
    growth = max(item_count - len(listings), 0)
    return Counter({"new": min(new_in_email + growth, item_count)})


def count_days_waiting(context: DigestContext, entry: DigestEntry, listings: Listings) -> int:
    """Return a task's age. If its beginning is unknown, it counts from the email that first had it."""
    listing = listings.get(entry.identity)
    began_on = entry.since or (date.fromisoformat(listing.new_on) if listing else context.today)
    return max((context.today - began_on).days, 0)


def _find_listing(listings: Listings, entry: DigestEntry) -> _Listing | None:
    """Return an item's listing, unless the item has had a later event."""
    listing = listings.get(entry.identity)
    return listing if listing and listing.latest_event >= entry.newest else None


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


def _rank_row(row: tuple[DigestEntry, Highlight | None]) -> int:
    _, highlight = row
    return _RANKS[highlight]


def _rank_counts(counts: HighlightCounts) -> int:
    return min((_RANKS[highlight] for highlight, count in counts.items() if count), default=_LAST_RANK)


def _locate_listings(section: Section) -> int:
    return digest_sections.HIGHLIGHTS_OFFSET + section.place


async def _store_listings(context: Context, section: Section, listings: Listings) -> None:
    await digest_sections.save(context.tx, _locate_listings(section), context.today, json.dumps(listings))
