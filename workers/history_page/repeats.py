"""Add up fills as the report does: one that may be reported twice counts once, at the higher dose (rule 93)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence

from messages.history_report import Fill


def repeats_in(fills: Sequence[Fill]) -> frozenset[int]:
    """Return the numbers of the fills for which another one counts.

    A prescription number that keeps coming back after its supply has ended is reused, and each of its fills counts.
    """
    paired = {fill.no: fill for fill in fills if fill.same_as}
    uses = Counter((fill.prescription_number, fill.fill_number) for fill in paired.values())
    return frozenset(
        fill.no
        for fill in paired.values()
        if (other := paired.get(fill.same_as or 0))
        and _rank(other) > _rank(fill)
        and (uses[fill.prescription_number, fill.fill_number] == 2 or _meet(fill, other))
    )


def counted(in_use: Sequence[Fill], repeats: Collection[int]) -> list[Fill]:
    """Return the fills of one day that add up. A repeat counts only if nothing else of its drug does."""
    found: list[Fill] = []
    drugs: set[tuple[str, str]] = set()
    for fill in sorted(in_use, key=lambda fill: fill.no in repeats):
        if fill.no not in repeats or (fill.drug, fill.form) not in drugs:
            found.append(fill)
            drugs.add((fill.drug, fill.form))
    return found


def _rank(fill: Fill) -> tuple[float, ...]:
    """Put the higher dose first, then the earlier fill. Of two on one day, only the one that counts waits for a supply."""
    pieces = float(fill.quantity) / fill.days_supply if fill.days_supply else 0
    return pieces, -(fill.sold_on or fill.filled_on).toordinal(), fill.starts_on.toordinal(), -fill.no


def _meet(fill: Fill, other: Fill) -> bool:
    return fill.filled_on <= other.ends_on and other.filled_on <= fill.ends_on
