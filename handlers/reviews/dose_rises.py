"""Find the days of a clinical alert on which the daily dose rises by half (rule 29).

A rise is measured from the baseline. That is the dose of the last rise, until a lower dose has held for 14 days and takes its
place. For example, after a taper from 360 to 90 MME/day, 135 is a rise.

A dose also falls when one of two drugs is refilled late or used as needed. When that drug returns at about its earlier dose, it
is added to the baseline, up to the highest dose that was announced. So the return is not a rise, however long the pause was.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Iterator
from datetime import date
from decimal import Decimal
from itertools import repeat
from typing import Final, NamedTuple

from handlers.reviews.clinical_alerts import Level
from handlers.reviews.regimens import find_regimens, sum_returned_mme
from handlers.reviews.supply import Supply, daily_mme
from store.patients.alert_notices import has_risen_by_half

_HELD_DAYS: Final = 14
"""Tolerance to opioids fades within about two weeks, so a return to the earlier dose is a new risk after that."""


class DoseRise(NamedTuple):
    """A day on which an alert begins, or its dose rises by half. Doses are in tenths of an MME."""

    rose_on: date
    mme_tenths: int
    lowered_baseline: int | None
    """The baseline, if it was lower than the dose of the previous rise."""


class _Dose(NamedTuple):
    """A daily dose, and a day on which the patient took it."""

    mme_tenths: int
    taken_on: date


def find_dose_rises(
    levels: Iterable[Level], alert_days: Collection[date], opioids: Collection[Supply]
) -> Iterator[DoseRise]:
    """Yield the first day of an alert and each rise.

    Args:
        levels: All levels from the alert's first day to its last, including those below the threshold.
        alert_days: The first days of the levels on which a rise can be announced.
        opioids: The supplies that the levels count.
    """
    all_levels = list(levels)
    if not all_levels:
        return
    began_on = all_levels[0].first_on
    regimens = find_regimens(supply for supply in opioids if supply.counted_on and supply.counted_on[1] >= began_on)
    announced = highest_announced = 0
    baseline = _Dose(0, began_on)
    for level, held in zip(all_levels, _find_held_doses(all_levels, opioids), strict=True):
        today = level.first_on
        dose = _to_tenths(level.value)
        if today in alert_days and has_risen_by_half(baseline.mme_tenths, dose):
            returned = _to_tenths(sum_returned_mme(regimens, paused_on=baseline.taken_on, today=today))
            reference = min(baseline.mme_tenths + returned, highest_announced)
            if has_risen_by_half(reference, dose):
                yield DoseRise(today, dose, lowered_baseline=reference if reference < announced else None)
                announced = dose
                highest_announced = max(highest_announced, dose)
                baseline = _Dose(dose, today)
        if held is not None and held.mme_tenths < baseline.mme_tenths:
            baseline = held


def _find_held_doses(levels: Iterable[Level], opioids: Iterable[Supply]) -> Iterator[_Dose | None]:
    """Yield for each level the highest dose of the 14 days up to its end, or None if that is not known.

    Days without any supply, or with a supply whose dose is unknown, do not show that the patient took less. They are skipped.
    """
    unknown_periods = {supply.counted_on for supply in opioids if supply.is_doubted or daily_mme(supply) is None}
    recent_doses: deque[_Dose] = deque(maxlen=_HELD_DAYS)  # This has one dose for each day.
    for level in levels:
        dose = _to_tenths(level.value)
        is_unknown = any(first_on <= level.first_on <= last_on for first_on, last_on in filter(None, unknown_periods))
        if not dose or is_unknown:
            yield None
            continue
        days = min((level.last_on - level.first_on).days + 1, _HELD_DAYS)
        recent_doses.extend(repeat(_Dose(dose, level.last_on), days))
        yield max(recent_doses) if len(recent_doses) == _HELD_DAYS else None


def _to_tenths(mme: Decimal | float) -> int:
    return round(mme * 10)
