"""Add up the cells of the quarterly statistics, and find those that would reveal something about a few people (rule 126).

A cell is one measure in one column (``all`` or ``medicaid``). It is small, and must not be published, if 1 to 10 people are
behind it, or behind its difference from a parent cell: one that counts the same and more. For example, if 500 patients have
an opioid and 495 of them have Medicaid, the 495 is hidden, because a reader could subtract it and learn about 5 people.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import Final, get_args

from handlers.measures.results import MEASURES, Cell, Column, Measure, Number

PEOPLE_MIN: Final = 11
"""The cell suppression policy of the Centers for Medicare & Medicaid Services publishes no cell of 1 to 10 people."""
type CellKey = tuple[str, Column]
"""The key of a cell: the measure's name and the column."""


def _list_parent_cells(measure: Measure, column: Column) -> list[CellKey]:
    """Return the cells from which a reader could subtract this one."""
    parents: list[CellKey] = [(broader_measure, column) for broader_measure in measure.part_of]
    if column != "all":
        parents.append((measure.name, "all"))
    return parents


_PARENT_CELLS: Final[Mapping[CellKey, list[CellKey]]] = {
    (measure.name, column): _list_parent_cells(measure, column)
    for measure in MEASURES
    for column in get_args(Column)
    if column == "all" or not measure.is_about_reviews  # measures about reviews have no Medicaid column
}


class Totals:
    """The sum of each cell, and how many people are behind it and behind its differences from its parents."""

    def __init__(self) -> None:
        self._sums: dict[CellKey, Number] = defaultdict(int)
        self._people: Counter[CellKey] = Counter()
        # For a cell and one of its parents: how many people contribute different amounts to the two.
        self._people_differing: Counter[tuple[CellKey, CellKey]] = Counter()

    def add(self, shares: Mapping[CellKey, Number]) -> None:
        """Add what one person contributes to each cell. With a cell, ``shares`` must have all of its parents."""
        for cell_key, contribution in shares.items():
            if contribution:
                self._sums[cell_key] += contribution
                self._people[cell_key] += 1
            for parent_key in _PARENT_CELLS[cell_key]:
                if shares[parent_key] != contribution:
                    self._people_differing[cell_key, parent_key] += 1

    def cells(self) -> dict[CellKey, Cell]:
        """Return every cell. Zero is never small."""
        return {cell_key: Cell(self._sums[cell_key], self._is_small(cell_key)) for cell_key in _PARENT_CELLS}

    def _is_small(self, cell_key: CellKey) -> bool:
        total = self._sums[cell_key]
        group_sizes = [self._people[cell_key]]
        for parent_key in _PARENT_CELLS[cell_key]:
            group_sizes.append(self._people_differing[cell_key, parent_key])
            # A parent does not always include everyone in its cell: a patient may be new to opioids, or on a high average dose,
            # by the Medicaid fills but not by all fills. If 20 people count only in the cell and 25 only in its parent, 45
            # differ, but a reader sees a difference of 5. So that is checked too. A sum of doses is a Decimal, not a count.
            difference = self._sums[parent_key] - total
            if isinstance(difference, int):
                group_sizes.append(abs(difference))
        return total > 0 and any(0 < size < PEOPLE_MIN for size in group_sizes)
