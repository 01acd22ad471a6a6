"""Lay out the timeline chart of a patient report: a scale of days, and one lane for each drug.

A fill is drawn as a bar from ``starts_on`` to ``ends_on``, labeled with its number in the report (``no``). Horizontal
positions are percentages of the chart's width, and vertical ones are pixels.
"""

from calendar import month_abbr
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Final, get_args

from frontends.patient_report.fills import (
    find_last_supply_end,
    has_known_end,
    is_treatment_methadone,
)
from frontends.patient_report.labels import Label, place_labels
from messages.history_report import Class, Fill
from messages.values.date_display import format_date

DAY: Final = timedelta(days=1)
CLASSES: Final[tuple[Class, ...]] = get_args(Class)
_CLASS_NAMES: Final[dict[Class, str]] = {
    "opioid": "Opioids",
    "benzodiazepine": "Benzodiazepines",
    "stimulant": "Stimulants",
    "other": "Other drugs",
}
_DRUGS_MAX: Final = 9
"""With more drugs than this, there is one lane for each drug class."""
_ROWS_MAX: Final = 3
"""A lane with more supplies at once has thin bars without numbers."""


_ROW_HEIGHT: Final = 22
_THIN_ROW_HEIGHT: Final = 8
_BAR_LABEL_Y: Final = 17
_YEAR_LABEL_Y: Final = 13
_MONTH_LABEL_Y: Final = 31


class Scale:
    """Days as percentages of the chart's width, so that a chart fits any screen without a script."""

    def __init__(self, first: date, last: date) -> None:
        self.first = first
        self.last = last
        self.days = (last - first).days + 1

    def x(self, day: date) -> str:
        """Return where a day begins."""
        return format_percent(self.at(day))

    def at(self, day: date) -> float:
        """Return where a day begins, as a number. Days outside the chart are at its edges."""
        return min(max(0, (day - self.first).days), self.days) / self.days * 100

    def width(self, first: date, last: date) -> str:
        """Return the width of these days."""
        return format_percent(self.share(first, last))

    def share(self, first: date, last: date) -> float:
        """Return the width as a number."""
        begin = max(0, (first - self.first).days)
        end = min(self.days, (last - self.first).days + 1)
        return max(0, end - begin) / self.days * 100

    def middle(self, first: date, last: date) -> float:
        """Return the middle of these days."""
        return (self.at(first) + self.at(last + DAY)) / 2

    def months(self) -> list[date]:
        """Return the first days of the months."""
        days = [date(year, month, 1) for year in range(self.first.year, self.last.year + 1) for month in range(1, 13)]
        return [day for day in days if self.first <= day <= self.last]

    def years(self, today: date) -> list[date]:
        """Return the first day of the chart, and each New Year's Day until today."""
        return [self.first, *(date(year, 1, 1) for year in range(self.first.year + 1, today.year + 1))]

    def headings(self, today: date) -> list[Label]:
        """Return "today", the years, and below them the months."""
        top_line = []
        if today <= self.last:
            # ``inside`` changes the anchor if the text would stick out of the chart.
            top_line.append(Label("today", share=self.at(today + DAY), anchor="end", y=_YEAR_LABEL_Y).inside())
        # Earlier labels win if space is short, so the partial first year and month come last.
        first_day, *new_years_days = self.years(self.last)
        for day in (*new_years_days, first_day):
            top_line.append(Label(str(day.year), share=self.at(day), anchor="start", y=_YEAR_LABEL_Y))
        months = [
            Label(month_abbr[day.month], share=self.at(day), anchor="start", y=_MONTH_LABEL_Y) for day in self.months()
        ]
        if self.first.day != 1:
            months.append(
                Label(format_date(self.first, short=True, year=False), share=0, anchor="start", y=_MONTH_LABEL_Y)
            )
        return place_labels(top_line) + place_labels(months)


def format_percent(value: float) -> str:
    """Format a percentage without trailing zeros."""
    return f"{value:.2f}".rstrip("0").rstrip(".") + "%"


@dataclass(frozen=True, slots=True)
class Bar:
    """One fill on the timeline. Its number stands in the bar, beside it, or nowhere."""

    fill: Fill
    row: int
    label: Label | None


@dataclass(slots=True)
class Lane:
    """The fills of one drug, or of one class. A fill that begins before the last one ends gets a second row."""

    name: str
    drug_class: Class
    fills: list[tuple[Fill, int]] = field(default_factory=list)
    """Each fill with the index of its row."""
    rows: list[date] = field(default_factory=list)
    """For each row, the day on which its last supply ends."""
    bars: tuple[Bar, ...] = ()

    def add(self, fill: Fill) -> None:
        """Put a fill into the first free row."""
        free_rows = (index for index, last_day in enumerate(self.rows) if last_day < fill.starts_on)
        row = next(free_rows, len(self.rows))
        if row == len(self.rows):
            self.rows.append(fill.ends_on)
        else:
            self.rows[row] = fill.ends_on
        self.fills.append((fill, row))

    @property
    def subtitle(self) -> str:
        """Return the lane's subtitle, which gives the type of drug if the name does not make it obvious."""
        fills = [fill for fill, _ in self.fills]
        if all(fill.is_unknown for fill in fills):
            return "not assessed"
        if self.drug_class == "benzodiazepine" and self.name != _CLASS_NAMES[self.drug_class]:
            return "benzodiazepine"
        if all(map(is_treatment_methadone, fills)):
            return "treatment program"
        return "sedative" if self.drug_class == "other" and all(fill.is_sedative for fill in fills) else ""

    @property
    def row_height(self) -> int:
        """Return the height of a row."""
        return _ROW_HEIGHT if len(self.rows) <= _ROWS_MAX else _THIN_ROW_HEIGHT

    @property
    def last_supply_end(self) -> date:
        """Return the end of the last supply."""
        return max(self.rows)

    @property
    def has_end(self) -> bool:
        """Return whether ``last_supply_end`` is known. A fill without a days' supply may last longer."""
        return find_last_supply_end(fill for fill, _ in self.fills) is not None


def build_lanes(fills: Sequence[Fill], scale: Scale) -> list[Lane]:
    """Return the lanes: opioids first, and in each class the drug whose supply ends last."""
    is_grouped_by_class = len({fill.drug for fill in fills}) > _DRUGS_MAX
    lanes: dict[str, Lane] = {}
    for fill in sorted(fills, key=lambda fill: fill.starts_on):
        name = _class_name(fill) if is_grouped_by_class else fill.drug
        lanes.setdefault(name, Lane(name, fill.drug_class)).add(fill)
    for lane in lanes.values():
        lane.bars = tuple(_lay_out_bars(lane, scale))
    return sorted(lanes.values(), key=lambda lane: (CLASSES.index(lane.drug_class), -lane.last_supply_end.toordinal()))


def _class_name(fill: Fill) -> str:
    if fill.drug_class == "other" and (fill.is_unknown or fill.is_sedative):
        return "Unknown drugs" if fill.is_unknown else "Sedatives"
    return _CLASS_NAMES[fill.drug_class]


def _lay_out_bars(lane: Lane, scale: Scale) -> Iterator[Bar]:
    """Yield the lane's bars that lie within the chart."""
    has_labels = len(lane.rows) <= _ROWS_MAX
    for row in range(len(lane.rows)):
        fills = [fill for fill, fill_row in lane.fills if fill_row == row and scale.share(fill.starts_on, fill.ends_on)]
        label_y = row * lane.row_height + _BAR_LABEL_Y
        for index, fill in enumerate(fills):
            label = _place_bar_label(fills, index, scale, label_y) if has_labels else None
            yield Bar(fill, row, label)


def _place_bar_label(row_fills: Sequence[Fill], index: int, scale: Scale, y: int) -> Label | None:
    """Put a fill's number inside, after or before its bar, wherever it fits on the narrowest screen.

    Only the last bar of a row may have its number before it. It shares that gap equally with the previous bar's number.
    ``Label.between`` returns None if the text never fits, and otherwise sets ``needs`` to the chart width that it takes.
    """
    fill = row_fills[index]
    is_last = index == len(row_fills) - 1
    is_next_to_last = index == len(row_fills) - 2
    # A question mark shows that the days' supply is unknown or questionable, so the fill may last longer.
    text = str(fill.no) if has_known_end(fill) else f"{fill.no}?"
    left = scale.at(fill.starts_on)
    right = scale.at(fill.ends_on + DAY)

    right_limit = 100 if is_last else scale.at(row_fills[index + 1].starts_on)
    if is_next_to_last:
        right_limit = (right + right_limit) / 2
    candidates = [
        Label(text, share=(left + right) / 2, anchor="middle", y=y).between(left, right),
        Label(text, share=right, anchor="start", y=y).between(right, right_limit),
    ]
    if is_last:
        left_limit = (scale.at(row_fills[index - 1].ends_on + DAY) + left) / 2 if index else 0
        candidates.append(Label(text, share=left, anchor="end", y=y).between(left_limit, left))
    return min(filter(None, candidates), key=lambda label: label.needs, default=None)
