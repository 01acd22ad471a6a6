"""Add up the cells of the figures, and find those that would tell of a few people (rule 126)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import Final, get_args

from handlers.measures.results import MEASURES, Cell, Column, Measure, Number

PEOPLE_MIN: Final = 11
"""The cell suppression policy of CMS publishes no cell of 1 to 10 people."""
Place = tuple[str, Column]


def _wholes(measure: Measure, column: Column) -> list[Place]:
    """Return the cells from which a reader could subtract this one."""
    wholes: list[Place] = [(name, column) for name in measure.part_of]
    return wholes if column == "all" else [*wholes, (measure.name, "all")]


_WHOLES: Final[Mapping[Place, list[Place]]] = {
    (measure.name, column): _wholes(measure, column)
    for measure in MEASURES
    for column in get_args(Column)
    if column == "all" or not measure.is_about_reviews
}


class Totals:
    """The sum of each cell, and how many people are behind it and behind its differences."""

    def __init__(self) -> None:
        self._sums: dict[Place, Number] = defaultdict(int)
        self._people: Counter[Place] = Counter()
        self._differing: Counter[tuple[Place, Place]] = Counter()

    def add(self, shares: Mapping[Place, Number]) -> None:
        """Add one person. With a cell, ``shares`` has all the cells that it is a part of."""
        for place, share in shares.items():
            if share:
                self._sums[place] += share
                self._people[place] += 1
            for whole in _WHOLES[place]:
                if shares[whole] != share:
                    self._differing[place, whole] += 1

    def cells(self) -> dict[Place, Cell]:
        """Return every cell. Zero is never small."""
        return {place: Cell(self._sums[place], self._is_small(place)) for place in _WHOLES}

    def _is_small(self, place: Place) -> bool:
        total, behind = self._sums[place], [self._people[place]]
        for whole in _WHOLES[place]:
            behind.append(self._differing[place, whole])
            # Somebody may be new, or on a high average dose, by the Medicaid fills alone. Then people cancel each other out.
            if isinstance(difference := self._sums[whole] - total, int):
                behind.append(abs(difference))
        return total > 0 and any(0 < people < PEOPLE_MIN for people in behind)
