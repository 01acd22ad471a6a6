"""Compute the timeline of a report: one lane for each drug, and the daily amount of opioids."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import groupby
from typing import Final, get_args

from messages.history_report import Class, Fill
from workers.patient_report.fills import has_end, has_unknown_mme, is_superseded, is_treatment, last_end, may_end_on
from workers.patient_report.labels import Label, spaced
from workers.patient_report.repeats import counted, repeats_in

DAY: Final = timedelta(days=1)
CLASSES: Final[tuple[Class, ...]] = get_args(Class)
_CLASS_NAMES: Final[dict[Class, str]] = {
    "opioid": "Opioids", "benzodiazepine": "Benzodiazepines", "stimulant": "Stimulants", "other": "Others",
}  # fmt: skip
_DRUGS_MAX: Final = 9
"""More drugs than this share a lane for each class."""
_ROWS_MAX: Final = 3
"""A lane with more supplies at once has thin bars without numbers."""


class Scale:
    """Days as percentages of the chart's width, so that a chart fits any screen without a script."""

    def __init__(self, first: date, last: date) -> None:
        self.first, self.last, self.days = first, last, (last - first).days + 1

    def x(self, day: date) -> str:
        """Return where a day begins."""
        return percent(self.at(day))

    def at(self, day: date) -> float:
        """Return where a day begins, as a number. Days outside the chart are at its edges."""
        return min(max(0, (day - self.first).days), self.days) / self.days * 100

    def width(self, first: date, last: date) -> str:
        """Return the width of these days."""
        return percent(self.share(first, last))

    def share(self, first: date, last: date) -> float:
        """Return the width as a number."""
        begin, end = max(0, (first - self.first).days), min(self.days, (last - self.first).days + 1)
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
        now = [Label("today", self.at(today + DAY), "end", 13).inside()] if today <= self.last else []
        first, *later = self.years(self.last)
        years = [*later, first]
        months = [Label(f"{day:%b}", self.at(day), "start", 31) for day in self.months()]
        if self.first.day != 1:
            months.append(Label(f"{self.first:%b} {self.first.day}", 0, "start", 31))
        return spaced([*now, *(Label(str(day.year), self.at(day), "start", 13) for day in years)]) + spaced(months)


def percent(value: float) -> str:
    """Write a share of the chart's width."""
    return f"{value:.2f}".rstrip("0").rstrip(".") + "%"


@dataclass(frozen=True, slots=True)
class Run:
    """Some days in a row."""

    first: date
    last: date


@dataclass(frozen=True, slots=True)
class Step(Run):
    """Days with the same daily amount of opioids. ``is_unknown``: a drug or its dose is unknown, so it may be more."""

    mme: float
    is_unknown: bool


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
    rows: list[date] = field(default_factory=list)
    bars: tuple[Bar, ...] = ()

    def add(self, fill: Fill) -> None:
        """Put a fill into the first free row."""
        row = next((place for place, until in enumerate(self.rows) if until < fill.starts_on), len(self.rows))
        self.rows[row : row + 1] = [fill.ends_on]
        self.fills.append((fill, row))

    @property
    def kind(self) -> str:
        """Return what the names of the drugs do not tell."""
        fills = [fill for fill, _ in self.fills]
        if all(fill.is_unknown for fill in fills):
            return "not assessed"
        if self.drug_class == "benzodiazepine" and self.name != _CLASS_NAMES[self.drug_class]:
            return "benzodiazepine"
        if all(map(is_treatment, fills)):
            return "treatment program"
        return "sedative" if self.drug_class == "other" and all(fill.is_sedative for fill in fills) else ""

    @property
    def step(self) -> int:
        """Return the height of a row."""
        return 22 if len(self.rows) <= _ROWS_MAX else 8

    @property
    def until(self) -> date:
        """Return the end of the last supply."""
        return max(self.rows)

    @property
    def has_end(self) -> bool:
        """Return whether ``until`` is known. A fill without a days' supply may last longer."""
        return last_end(fill for fill, _ in self.fills) is not None


def both_at_once(fills: Sequence[Fill], today: date) -> list[Run]:
    """Return the days until today with an opioid and a benzodiazepine."""
    days: dict[str, set[date]] = {"opioid": set(), "benzodiazepine": set()}
    for fill in fills:
        if fill.drug_class in days and not is_superseded(fill):
            days[fill.drug_class].update(_days(fill.starts_on, min(fill.ends_on, today)))
    runs: list[Run] = []
    for day in sorted(days["opioid"] & days["benzodiazepine"]):
        runs[-1:] = [Run(runs[-1].first, day)] if runs and runs[-1].last == day - DAY else [*runs[-1:], Run(day, day)]
    return runs


def daily_steps(fills: Sequence[Fill], scale: Scale) -> list[Step]:
    """Return the daily amount of opioids as stretches of equal height."""
    in_use: dict[date, list[Fill]] = {day: [] for day in _days(scale.first, scale.last)}
    for fill in fills:
        if fill.drug_class == "opioid" or fill.is_unknown:
            for day in _days(max(fill.starts_on, scale.first), min(may_end_on(fill), scale.last)):
                in_use[day].append(fill)
    repeats = repeats_in(fills)
    levels = {day: _level(counted(used, repeats)) for day, used in in_use.items()}
    steps = []
    for (mme, is_unknown), stretch in groupby(levels, levels.__getitem__):
        days = list(stretch)
        steps.append(Step(days[0], days[-1], mme, is_unknown))
    return steps


def _level(fills: Sequence[Fill]) -> tuple[float, bool]:
    """Return the MME of a day with these fills, and whether it may be more."""
    return round(sum(fill.mme_per_day or 0.0 for fill in fills), 1), any(map(has_unknown_mme, fills))


def lanes_of(fills: Sequence[Fill], scale: Scale) -> list[Lane]:
    """Return the lanes: opioids first, and in each class the drug whose supply ends last."""
    by_class = len({fill.drug for fill in fills}) > _DRUGS_MAX
    lanes: dict[str, Lane] = {}
    for fill in sorted(fills, key=lambda fill: fill.starts_on):
        name = _class_name(fill) if by_class else fill.drug
        lanes.setdefault(name, Lane(name, fill.drug_class)).add(fill)
    for lane in lanes.values():
        lane.bars = tuple(_bars(lane, scale))
    return sorted(lanes.values(), key=lambda lane: (CLASSES.index(lane.drug_class), -lane.until.toordinal()))


def _class_name(fill: Fill) -> str:
    if fill.drug_class == "other" and (fill.is_unknown or fill.is_sedative):
        return "Unknown drugs" if fill.is_unknown else "Sedatives"
    return _CLASS_NAMES[fill.drug_class]


def _bars(lane: Lane, scale: Scale) -> Iterator[Bar]:
    """Yield the bars within the chart. A number takes the place in which the most screens can show it."""
    for row in range(len(lane.rows)):
        fills = [fill for fill, at in lane.fills if at == row and scale.share(fill.starts_on, fill.ends_on)]
        for place, fill in enumerate(fills):
            left, right = scale.at(fill.starts_on), scale.at(fill.ends_on + DAY)
            after = scale.at(fills[place + 1].starts_on) if place + 1 < len(fills) else 100
            text, y = f"{fill.no}{'' if has_end(fill) else '?'}", row * lane.step + 17
            # Only the last number may stand before its bar, and it leaves half of the gap to the number before.
            before = (scale.at(fills[place - 1].ends_on + DAY) + left) / 2 if place else 0
            places = (
                Label(text, (left + right) / 2, "middle", y).between(left, right),
                Label(text, right, "start", y).between(
                    right, (right + after) / 2 if place + 2 == len(fills) else after
                ),
                Label(text, left, "end", y).between(before, left) if place + 1 == len(fills) else None,
            )
            best = min(filter(None, places), key=lambda one: one.needs, default=None)
            yield Bar(fill, row, best if len(lane.rows) <= _ROWS_MAX else None)


def _days(first: date, last: date) -> list[date]:
    return [first + DAY * number for number in range((last - first).days + 1)]
