"""Work out for each day of a report the dose of opioids, and whether a benzodiazepine overlaps with them."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import date
from itertools import groupby

from frontends.patient_report.fills import (
    has_unknown_mme,
    latest_possible_end,
    may_be_animal,
)
from frontends.patient_report.repeats import find_repeat_numbers, select_counted_fills
from frontends.patient_report.timeline import DAY, Scale
from messages.history_report import Fill, HistoryReport


@dataclass(frozen=True, slots=True)
class DayRange:
    """A range of consecutive days, including both ends."""

    first: date
    last: date


@dataclass(frozen=True, slots=True)
class MmeStep(DayRange):
    """Days with the same daily amount of opioids. ``is_unknown``: a drug or its dose is unknown, so it may be more."""

    mme: float
    is_unknown: bool


def read_overlaps(report: HistoryReport) -> list[DayRange]:
    """Return the assessed days with an opioid and a benzodiazepine, oldest first."""
    overlaps = (indicator for indicator in report.indicators or () if indicator.rule == "opioid_with_benzodiazepine")
    return sorted((DayRange(overlap.day, overlap.last_day) for overlap in overlaps), key=lambda run: run.first)


def build_mme_steps(fills: Sequence[Fill], scale: Scale) -> list[MmeStep]:
    """Return the daily amount of opioids as stretches of equal height."""
    fills_by_day: dict[date, list[Fill]] = {day: [] for day in _list_days(scale.first, scale.last)}
    for fill in fills:
        # A drug that could not be identified may be an opioid.
        if fill.drug_class == "opioid" or fill.is_unknown:
            for day in _list_days(max(fill.starts_on, scale.first), min(latest_possible_end(fill), scale.last)):
                fills_by_day[day].append(fill)
    # A repeat must not double the dose.
    repeats = find_repeat_numbers(fills)
    levels = {day: _sum_daily_mme(day, day_fills, repeats) for day, day_fills in fills_by_day.items()}
    steps = []
    for (mme, is_unknown), stretch in groupby(levels, levels.__getitem__):
        days = list(stretch)
        steps.append(MmeStep(days[0], days[-1], mme, is_unknown))
    return steps


def _sum_daily_mme(day: date, fills: Sequence[Fill], repeats: Collection[int]) -> tuple[float, bool]:
    """Return the known MME of a day, and whether it may be more. A fill that only may last until the day adds no known dose."""
    possible = select_counted_fills(fills, repeats)
    lasting = [fill for fill in fills if day <= fill.ends_on]
    in_use = possible if len(lasting) == len(fills) else select_counted_fills(lasting, repeats)
    known_mme = sum(fill.mme_per_day or 0.0 for fill in in_use if not may_be_animal(fill))
    return round(known_mme, 1), any(has_unknown_mme(fill) or may_be_animal(fill) for fill in possible)


def _list_days(first: date, last: date) -> list[date]:
    return [first + DAY * number for number in range((last - first).days + 1)]
