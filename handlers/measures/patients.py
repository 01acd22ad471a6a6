"""Work out what one patient contributes to each quarterly measure (rule 126).

Days are numbered from the quarter's first day, which is 0, so earlier days are negative. A fill (one dispensing) lasts
``days`` days from ``first_day``, and ``covered`` is the range of those that lie in the quarter. Its ``mme`` is the daily dose in
morphine milligram equivalents. A set of days is an integer with one bit for each day: days 1 to 3 are ``0b1110``.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from itertools import accumulate
from typing import Final

from handlers.measures.fills import Fill
from handlers.measures.quarters import Quarter
from handlers.measures.results import Number

# These are fixed, unlike the program's own thresholds for alerts, so that the statistics of states can be compared.
NEW_AFTER_DAYS: Final = 60
"""A patient is new to opioids after this many days without one."""
_PROVIDERS_MIN: Final = 5
_HIGH_MME: Final = 90 - Decimal("1e-9")
"""90 MME/day, less a tolerance for rounding: three doses of 100/3 must count as 100."""


def compute_patient_measures(
    fills: Sequence[Fill], quarter: Quarter, count_prescribers: Callable[[Sequence[Fill]], int]
) -> dict[str, Number]:
    """Return the patient's contribution to each measure, except those about reviews. True counts as one patient."""
    opioids = [fill for fill in fills if fill.is_opioid]
    opioid_days, overlap_days = _find_covered_and_overlap_days(opioids)
    opioid_day_count = opioid_days.bit_count()
    benzodiazepine_days = covered_days(fill for fill in fills if fill.is_benzodiazepine)
    benzodiazepine_overlap_days = opioid_days & benzodiazepine_days
    total_mme = sum_mme(opioids)
    long_acting_start_days = {fill.first_day for fill in opioids if fill.is_long_acting and fill.is_in_quarter}
    return {
        "opioid_fills": sum(fill.is_in_quarter for fill in opioids),
        "opioid_patients": opioid_day_count > 0,
        "opioid_days": opioid_day_count,
        "mme": total_mme,
        "high_dose_average": opioid_day_count > 0 and total_mme >= _HIGH_MME * opioid_day_count,
        "high_dose_any_day": _find_peak_daily_mme(opioids) >= _HIGH_MME,
        "opioid_overlap_days": overlap_days.bit_count(),
        "benzodiazepine_overlap_days": benzodiazepine_overlap_days.bit_count(),
        "benzodiazepine_overlap_patients": benzodiazepine_overlap_days > 0,
        "long_acting_patients": bool(long_acting_start_days),
        "long_acting_new": any(_is_new_to_opioids(day, opioids) for day in long_acting_start_days),
        "multiple_providers": _has_multiple_providers(opioids, quarter, count_prescribers),
        "buprenorphine_patients": any(fill.is_buprenorphine and fill.is_in_quarter for fill in fills),
        # A fill is not assessed if its drug, dose or days' supply is unknown.
        "not_assessed_patients": any(fill.is_not_assessed for fill in fills),
    }


def covered_days(fills: Iterable[Fill]) -> int:
    """Return the set of the quarter's days that any of these fills covers."""
    days = 0
    for fill in fills:
        days |= _build_day_set(fill.covered)
    return days


def sum_mme(fills: Iterable[Fill]) -> Number:
    """Return the total MME of these fills over the quarter's days."""
    return sum(fill.mme * len(fill.covered) for fill in fills)


def _build_day_set(days: range) -> int:
    if not days:
        return 0
    one_bit_per_day = (1 << len(days)) - 1
    return one_bit_per_day << days.start


def _find_covered_and_overlap_days(fills: Iterable[Fill]) -> tuple[int, int]:
    """Return the set of days that at least one of these fills covers, and the set that at least two cover."""
    covered_once = covered_twice = 0
    for fill in fills:
        fill_days = _build_day_set(fill.covered)
        covered_twice |= covered_once & fill_days
        covered_once |= fill_days
    return covered_once, covered_twice


def _has_multiple_providers(
    opioids: Iterable[Fill], quarter: Quarter, count_prescribers: Callable[[Sequence[Fill]], int]
) -> bool:
    """Return whether the opioids of this quarter and the previous one came from many pharmacies and many prescribers."""
    recent_opioids = [fill for fill in opioids if -quarter.previous.days <= fill.first_day < quarter.days]
    pharmacy_count = len({fill.dispenser for fill in recent_opioids})
    return pharmacy_count >= _PROVIDERS_MIN and count_prescribers(recent_opioids) >= _PROVIDERS_MIN


def _find_peak_daily_mme(opioids: Iterable[Fill]) -> Number:
    """Return the highest combined dose on any day, as a running total of the doses that start and stop."""
    change_by_day: dict[int, Decimal] = defaultdict(Decimal)
    for fill in opioids:
        if fill.covered:
            change_by_day[fill.covered.start] += fill.mme
            change_by_day[fill.covered.stop] -= fill.mme
    daily_totals = accumulate(change_by_day[day] for day in sorted(change_by_day))
    return max(daily_totals, default=0)


def _is_new_to_opioids(day: int, opioids: Iterable[Fill]) -> bool:
    """Return whether no earlier fill lasted into the ``NEW_AFTER_DAYS`` days before this day."""
    lookback_start = day - NEW_AFTER_DAYS
    return not any(fill.first_day < day and fill.first_day + fill.days > lookback_start for fill in opioids)
