"""Show where an extract lacks fills, and find the gaps that suggest an incomplete extract (rule 130).

A fill is missing if an older extract had it and the current one does not.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final, override

from messages.import_ import PharmacyMonth
from messages.values.date_display import format_date

MISSING_PERCENT_MAX: Final = 2
"""Corrections touch few fills. More suggest a missing file, a wrong period or a wrong mapping."""
_GAP_FILLS_MIN: Final = 3
"""In a small pharmacy's month, one or two ordinary voids already exceed the percentage."""
_PHARMACIES_SHOWN: Final = 10
_GAPS_SHOWN: Final = 10
"""Of each kind. A missing month is a gap in every pharmacy, and listing all of them would hide the rest of the output."""


@dataclass(slots=True)
class _FillCounts:
    """The imported fills of a month, a pharmacy, or a pharmacy's month."""

    missing: int = 0
    """How many fills the extract lacks."""
    total: int = 0
    """How many fills there are, including the missing ones."""
    last_missing_on: date = date.min
    """The date of the newest fill that the extract lacks."""
    last_present_on: date = date.min
    """The date of the newest fill that the extract contains."""

    def add(self, counts: PharmacyMonth) -> None:
        self.missing += counts.missing
        self.total += counts.missing + counts.present
        self.last_missing_on = max(self.last_missing_on, counts.last_missing_on or date.min)
        self.last_present_on = max(self.last_present_on, counts.last_present_on or date.min)

    @property
    def is_gap(self) -> bool:
        return self.missing >= _GAP_FILLS_MIN and exceeds_threshold(self.missing, self.total)

    @override
    def __str__(self) -> str:
        return f"{self.missing:,} of {self.total:,}"


def exceeds_threshold(missing: int, total: int) -> bool:
    """Return whether a larger share of fills is missing than corrections explain."""
    return missing * 100 > total * MISSING_PERCENT_MAX


class MissingFills:
    """Adds up the pages of a comparison by month and by pharmacy."""

    def __init__(self) -> None:
        self._months = defaultdict[str, _FillCounts](_FillCounts)
        self._pharmacies = defaultdict[str, _FillCounts](_FillCounts)
        self._pharmacy_months = defaultdict[tuple[str, str], _FillCounts](_FillCounts)

    def add(self, pharmacy_months: Iterable[PharmacyMonth]) -> None:
        """Add the counts of one page."""
        for counts in pharmacy_months:
            self._months[counts.month].add(counts)
            self._pharmacies[counts.dispenser].add(counts)
            self._pharmacy_months[counts.dispenser, counts.month].add(counts)

    def describe_locations(self) -> Iterator[str]:
        """Yield lines with the missing fills of each month, and of the pharmacies that lack the most."""
        months = [f"{month}: {counts}" for month, counts in sorted(self._months.items()) if counts.missing]
        yield from _format_list("Missing fills by month:", months, limit=len(months))
        by_missing = sorted(self._pharmacies.items(), key=lambda item: (-item[1].missing, item[0]))
        pharmacies = [f"{pharmacy_number}: {counts}" for pharmacy_number, counts in by_missing if counts.missing]
        yield from _format_list("Missing fills by pharmacy:", pharmacies, limit=_PHARMACIES_SHOWN)

    def describe_gaps(self) -> list[str]:
        """Return lines that name the gaps which need the operator's confirmation. There are none if there is no gap."""
        threshold = f"more than {MISSING_PERCENT_MAX}% and at least {_GAP_FILLS_MIN} fills"
        return [
            *_format_list(f"Months that are missing {threshold}:", self._list_month_gaps(), limit=_GAPS_SHOWN),
            *_format_list(
                f"Pharmacies that are missing {threshold} in a month:", self._list_pharmacy_gaps(), limit=_GAPS_SHOWN
            ),
            *_format_list("Pharmacies whose newest fills are all missing:", self._list_early_ends(), limit=_GAPS_SHOWN),
        ]

    def _list_month_gaps(self) -> list[str]:
        newest_first = sorted(self._months.items(), reverse=True)
        return [f"{month}: {counts}" for month, counts in newest_first if counts.is_gap]

    def _list_pharmacy_gaps(self) -> list[str]:
        by_missing = sorted(self._pharmacy_months.items(), key=lambda item: (-item[1].missing, item[0]))
        return [
            f"{pharmacy_number} in {month}: {counts}"
            for (pharmacy_number, month), counts in by_missing
            if counts.is_gap
        ]

    def _list_early_ends(self) -> list[str]:
        """Describe the pharmacies whose newest missing fill is later than all their fills in this extract."""
        lines = []
        for pharmacy_number, counts in sorted(self._pharmacies.items()):
            if counts.last_missing_on <= counts.last_present_on:
                continue
            extent = (
                "has none of its fills"
                if counts.missing == counts.total
                else f"ends on {format_date(counts.last_present_on)}"
            )
            lines.append(
                f"{pharmacy_number}: this extract {extent}, but an older extract has fills through "
                f"{format_date(counts.last_missing_on)}"
            )
        return lines


def _format_list(heading: str, entries: Sequence[str], *, limit: int) -> list[str]:
    """Return a heading and its first entries, or nothing if there are no entries."""
    if not entries:
        return []
    lines = [heading, *(f"  {entry}" for entry in entries[:limit])]
    if len(entries) > limit:
        lines.append(f"  and {len(entries) - limit:,} more")
    return lines
