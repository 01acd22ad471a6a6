"""Add up fills as the report does: one that may be reported twice counts once, at the higher dose (rule 93)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from datetime import date
from typing import Final

from messages.history_report import Fill

_REUSES_MIN: Final = 3
_DUE_SHARE: Final = 0.75
"""Both are as in ``handlers.reviews.repeats``, which tells a reused number for the report."""


def repeats_in(fills: Sequence[Fill]) -> frozenset[int]:
    """Return the numbers of the fills for which another one counts.

    A prescription number that keeps coming back after its supply has ended is reused, and each of its fills counts.
    """
    groups: dict[tuple[object, ...], list[Fill]] = defaultdict(list)
    for fill in fills:
        if "possible_duplicate" in fill.marks:
            groups[fill.prescription_number, fill.fill_number, fill.drug, fill.strength].append(fill)
    return frozenset(fill.no for group in groups.values() for fill in _repeats_among(group))


def counted(in_use: Sequence[Fill], repeats: Collection[int]) -> list[Fill]:
    """Return the fills of one day that add up. A repeat counts only if nothing else of its drug does."""
    found: list[Fill] = []
    drugs: set[tuple[str, str]] = set()
    for fill in sorted(in_use, key=lambda fill: fill.no in repeats):
        if fill.no not in repeats or (fill.drug, fill.form) not in drugs:
            found.append(fill)
            drugs.add((fill.drug, fill.form))
    return found


def _repeats_among(alike: Sequence[Fill]) -> Iterator[Fill]:
    first, *later = sorted(alike, key=_received_on)
    fills = [[first]]
    for record in later:
        begun = fills[-1][0]
        if (_received_on(record) - _received_on(begun)).days >= max(begun.days_supply * _DUE_SHARE, 1):
            fills.append([])
        fills[-1].append(record)
    for records in fills if len(fills) >= _REUSES_MIN else [alike]:
        yield from sorted(records, key=_rank)[:-1]


def _rank(fill: Fill) -> tuple[float, ...]:
    """Put the higher dose first, then the earlier fill. Of two on one day, only the one that counts waits for a supply."""
    pieces = float(fill.quantity) / fill.days_supply if fill.days_supply else 0
    return pieces, -_received_on(fill).toordinal(), fill.starts_on.toordinal(), -fill.no


def _received_on(fill: Fill) -> date:
    return fill.sold_on or fill.filled_on
