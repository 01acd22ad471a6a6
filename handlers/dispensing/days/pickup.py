"""Decide whether a record that was sold on a later day also reports its date filled (rule 42).

A pharmacy that reports at pickup spreads one day's fills over several files, so a date filled does not show that the day's own
file arrived. Only a sale does. But a pharmacy can be expected to have a sale only on a day on which it is usually busy.
"""

from calendar import SATURDAY
from collections.abc import Collection, Mapping
from datetime import date, timedelta
from statistics import median
from typing import Final

from store.contract import Transaction
from store.dispensing import reported_days
from store.dispensing.reported_days import DayVolume

BUSY_FILLS_MIN: Final = 10
"""Below this many fills on a usual weekday, a day can have no sale by chance, and would wrongly count as missing.

With 5, a pharmacy that has five fills a day gets such a false gap about once a year. With 10, no pharmacy gets one on a weekday
more than about once in a century. With 15, a pharmacy that has twelve fills a day would have almost none of its lost files
noticed. ``python -m bench.warnings.pickup`` prints the comparison.
"""
_SAME_DAY_SALES_MIN: Final = 4
"""Even a busy pharmacy may sell little or nothing on one day of the week, such as Sunday."""
_WEEKDAYS_MIN: Final = 4
"""Fewer days do not show what is usual."""
_COMPARED: Final = timedelta(weeks=4)


async def select_days_that_need_a_sale(tx: Transaction, days: Collection[tuple[str, date]]) -> set[tuple[str, date]]:
    """Return those pairs of a dispenser and a day for which a date filled is not enough."""
    if not days:
        return set()
    periods: dict[str, tuple[str, date, date]] = {}
    for dispenser, day in sorted(days):
        _, first_day, _ = periods.get(dispenser, (dispenser, day - _COMPARED, day))
        periods[dispenser] = (dispenser, first_day, day)
    volumes = await reported_days.load_volumes(tx, periods.values())
    return {(dispenser, day) for dispenser, day in days if needs_a_sale(day, volumes[dispenser])}


def needs_a_sale(day: date, volumes: Mapping[date, DayVolume]) -> bool:
    """Return whether the reported days before a day show that it must have had a sale. Later days change nothing."""
    earlier = {other: volume for other, volume in volumes.items() if day - _COMPARED <= other < day}
    # The fills of the last few days have not all been picked up, so those days' sales are the better count.
    weekday_counts = [
        max(volume.fills, volume.sales or 0) for other, volume in earlier.items() if other.weekday() < SATURDAY
    ]
    if len(weekday_counts) < _WEEKDAYS_MIN or median(weekday_counts) < BUSY_FILLS_MIN:
        return False
    sales = [
        volume.sales
        for other, volume in earlier.items()
        if other.weekday() == day.weekday() and volume.sales is not None
    ]
    return bool(sales) and median(sales) >= _SAME_DAY_SALES_MIN
