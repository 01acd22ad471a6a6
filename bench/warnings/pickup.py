"""Compare thresholds for a busy pharmacy that reports at pickup: ``python -m bench.warnings.pickup``.

Each simulated pharmacy reports every sale, and sends no zero report for a day on which it filled something but sold nothing.
"""

from calendar import SATURDAY
from collections import Counter
from datetime import date, timedelta
from math import exp
from random import Random
from unittest.mock import patch

from bench.warnings.notifications.routines import PICKUP_DELAYS
from handlers.dispensing.days import pickup
from store.dispensing.reported_days import DayVolume

_THRESHOLDS = (3, 5, 10, 15)
_WEDNESDAY, _SATURDAY = date(2026, 6, 10), date(2026, 6, 13)
_PHARMACIES = 1_000
_LATER_SHARE = sum(delay > 0 for delay in PICKUP_DELAYS) / len(PICKUP_DELAYS)


def main() -> None:
    print("Gaps a year without a lost file / lost files that are noticed, by the threshold")
    print(f"{'average fills':>28}", *(f"{threshold:>14}" for threshold in _THRESHOLDS))
    chance = Random(1)
    for average in (3, 5, 8, 10, 12, 20):
        _print_row(f"{average} on a weekday", _WEDNESDAY, average, average, chance)
    for average in (2, 4, 6, 10):
        _print_row(f"{average} on Saturday, else 20", _SATURDAY, average, 20, chance)


def _print_row(title: str, day: date, average: int, other_average: int, chance: Random) -> None:
    histories = [_make_history(day, average, other_average, chance) for _ in range(_PHARMACIES)]
    # Such a day has no sale, but has a fill that is sold later.
    quiet_days = (52 if day.weekday() == SATURDAY else 250) * exp(-average) * (1 - exp(-average * _LATER_SHARE))
    cells = []
    for threshold in _THRESHOLDS:
        with patch.object(pickup, "BUSY_FILLS_MIN", threshold):
            share = sum(pickup.needs_a_sale(day, history) for history in histories) / len(histories)
        cells.append(f"{quiet_days * share:>7.2f} / {share:>4.0%}")
    print(f"{title:>28}", *cells)


def _make_history(day: date, average: int, other_average: int, chance: Random) -> dict[date, DayVolume]:
    """Return the five weeks before a day. Patients come at random, and ``average`` of them on that day of the week."""
    fills, sales = Counter[date](), Counter[date]()
    for sold_on in (day - timedelta(days=days) for days in range(1, 36)):
        rate = average if sold_on.weekday() == day.weekday() else other_average
        elapsed = chance.expovariate(rate)
        while elapsed < 1:
            sales[sold_on] += 1
            fills[sold_on - timedelta(days=chance.choice(PICKUP_DELAYS))] += 1
            elapsed += chance.expovariate(rate)
    return {one: DayVolume(fills[one], sales[one]) for one in fills | sales}


if __name__ == "__main__":
    main()
