"""Find the days of a clinical alert on which the daily dose rises by half (rule 29).

A rise is measured from the baseline. That is the dose of the last rise, until a lower dose has held for 14 days and takes its
place. For example, after a taper from 360 to 90 MME/day, 135 is a rise.

A dose also falls when one of two drugs is refilled late, and it returns with the refill. Such a return is not a rise.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Iterator
from datetime import date
from decimal import Decimal
from itertools import repeat
from typing import Final, NamedTuple

from handlers.reviews.clinical_alerts import Level
from handlers.reviews.supply import Supply, daily_mme
from store.patients.alert_notices import has_risen_by_half

_HELD_DAYS: Final = 14
"""Tolerance to opioids fades within about two weeks, so a return to the earlier dose is a new risk after that."""
_REFILL_DAYS: Final = 31
"""This reaches back to the last day of a supply that is refilled 30 days late, the longest gap that continues an alert."""


class DoseRise(NamedTuple):
    """A day on which an alert begins, or its dose rises by half. Doses are in tenths of an MME."""

    rose_on: date
    mme_tenths: int
    lowered_baseline: int | None
    """The baseline, if it was lower than the dose of the previous rise."""


def find_dose_rises(
    levels: Iterable[Level], alert_days: Collection[date], opioids: Collection[Supply]
) -> Iterator[DoseRise]:
    """Yield the first day of an alert and each rise.

    Args:
        levels: All levels from the alert's first day to its last, including those below the threshold.
        alert_days: The first days of the levels on which a rise can be announced.
        opioids: The supplies that the levels count.
    """
    changed_on = _find_prescription_changes(opioids)
    unknown_periods = {supply.counted_on for supply in opioids if supply.is_doubted or daily_mme(supply) is None}
    announced = baseline = 0
    # These have one dose for each day.
    recent_doses: deque[int] = deque(maxlen=_HELD_DAYS)
    doses_since_change: deque[int] = deque(maxlen=_REFILL_DAYS)
    for level in levels:
        dose = round(level.value * 10)
        if level.first_on in changed_on:
            doses_since_change.clear()
        if has_risen_by_half(baseline, dose):
            # If only refills raised the dose, it may have returned to where it was before a supply ran out.
            baseline = max(baseline, min(announced, max(doses_since_change, default=0)))
        if has_risen_by_half(baseline, dose) and level.first_on in alert_days:
            yield DoseRise(level.first_on, dose, baseline if baseline < announced else None)
            announced = baseline = dose

        # Days without any supply, or with a supply whose dose is unknown, do not show that the patient took less.
        if not dose or any(period and period[0] <= level.first_on <= period[1] for period in unknown_periods):
            continue
        days = min((level.last_on - level.first_on).days + 1, _REFILL_DAYS)
        recent_doses.extend(repeat(dose, days))
        doses_since_change.extend(repeat(dose, days))
        if len(recent_doses) == _HELD_DAYS:
            baseline = min(baseline, max(recent_doses))


def _find_prescription_changes(opioids: Iterable[Supply]) -> set[date]:
    """Return the first days of the supplies that are a new drug or strength, or a higher dose than that drug's last fill."""
    changed_on = set()
    last_doses: dict[tuple[object, ...], Decimal] = {}
    for supply in sorted(opioids, key=lambda supply: (supply.starts_on, supply.key)):
        dose = daily_mme(supply)
        if dose is None or supply.counted_on is None:
            continue
        # A colleague may write the refill, so the prescriber does not matter.
        drug = supply.same_drug[1:]
        if dose > last_doses.get(drug, 0):
            changed_on.add(supply.counted_on[0])
        last_doses[drug] = dose
    return changed_on
