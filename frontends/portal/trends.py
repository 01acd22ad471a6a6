"""Lay out the small line chart of one statistic (a *measure*) over the quarters. ``templates/figures.html`` draws it.

A *cell* is a measure's value for one quarter, as text: a decimal number, "hidden" or "unknown". It is None if the
measure does not apply.
"""

from collections.abc import Sequence
from decimal import Decimal
from itertools import pairwise
from typing import Final, Literal, NamedTuple

from messages.lists.figures import ListedMeasure, ListedQuarter

_QUARTER_WIDTH: Final = 36
_TOP_Y: Final = 6
_ZERO_Y: Final = 66
"""In the units of the chart's viewBox. Each scale begins at zero, so that a small change looks small."""


class Point(NamedTuple):
    """The position of a quarter in a chart. ``y`` is None if the quarter has no number."""

    quarter: str
    text: str
    x: int
    y: float | None


class Trend(NamedTuple):
    """A chart. ``top`` is the text for the upper end of its scale. No line crosses a gap."""

    measure: ListedMeasure
    top: str
    points: Sequence[Point]
    lines: Sequence[tuple[Point, Point]]


def build_trend(measure: ListedMeasure, quarters: Sequence[ListedQuarter]) -> Trend:
    """Return the chart of a measure for all patients."""
    # ``quarter.all`` maps each measure's name to its cell for all patients, as opposed to Medicaid patients.
    cells = [get_cell(quarter, "all", measure) for quarter in quarters]
    values = [_parse_number(cell) for cell in cells]
    scale_max = Decimal(100) if measure.unit == "percent" else max(filter(None, values), default=Decimal(1))
    points = []
    for index, (quarter, cell, value) in enumerate(zip(quarters, cells, values, strict=True)):
        x = _QUARTER_WIDTH // 2 + index * _QUARTER_WIDTH
        y = None
        if value is not None:
            height = float(value / scale_max) * (_ZERO_Y - _TOP_Y)
            y = round(_ZERO_Y - height, 1)
        points.append(Point(quarter.quarter, format_measure(cell, measure), x, y))
    lines = [(start, end) for start, end in pairwise(points) if start.y is not None and end.y is not None]
    return Trend(measure, format_measure(str(scale_max), measure), points, lines)


def get_cell(quarter: ListedQuarter, column: Literal["all", "medicaid"], measure: ListedMeasure) -> str | None:
    """Return a measure's value in a quarter, or why it is missing. Return None if the quarter has no data for it."""
    cells = quarter.all if column == "all" else quarter.medicaid
    if cells is None:
        return None if quarter.computed_at else "not yet calculated"
    return cells.get(measure.name)


def format_measure(cell: str | None, measure: ListedMeasure) -> str:
    """Return a cell as people read it: "7,725", "87.5%", "Hidden" or "No data"."""
    value = _parse_number(cell)
    if value is None:
        return (cell or "no data").capitalize()
    return f"{value:,}{'%' if measure.unit == 'percent' else ''}"


def _parse_number(cell: str | None) -> Decimal | None:
    return Decimal(cell) if cell and cell[0].isdigit() else None
