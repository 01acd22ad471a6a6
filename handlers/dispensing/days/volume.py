"""Find the pharmacies that still report every day, but far fewer fills than usual (rule 42)."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from statistics import median
from typing import Final

from handlers.dispensing.days.coverage import find_missing_periods, is_closed
from handlers.program.policy import Policy
from store.contract import Transaction
from store.dispensing import dispenser_histories, reported_days
from store.dispensing.dispensers import DispenserHistory

_EARLIER_WEEKS: Final = 4
_FALL_FACTOR: Final = 3
_USUAL_FILLS_MIN: Final = 20
"""A smaller pharmacy has too many weeks with a third of its usual fills by chance."""


@dataclass(frozen=True, slots=True)
class VolumeFall:
    """A pharmacy's fills on the reported days of one week, and its median on the same days of the earlier weeks."""

    pharmacy: DispenserHistory
    fills: int
    usual_fills: float


async def find_volume_falls(tx: Transaction, monday: date, today: date, policy: Policy) -> list[VolumeFall]:
    """Return the open pharmacies whose volume fell sharply in the week that begins on ``monday``, the largest loss first."""
    week = [monday + timedelta(days=number) for number in range(7)]
    # Four weeks add up to at least three times their median, which rules out most pharmacies without loading their days.
    candidates = await reported_days.list_below_share(
        tx,
        (week[0], week[-1]),
        earlier_from=monday - timedelta(weeks=_EARLIER_WEEKS),
        divisor=3 * _FALL_FACTOR,
        earlier_min=3 * _USUAL_FILLS_MIN,
        open_on=today,
    )
    pharmacies = await dispenser_histories.load_histories(tx, candidates)
    falls = [fall for pharmacy in pharmacies.values() if (fall := _check_week(pharmacy, week, policy))]
    return sorted(falls, key=lambda fall: (fall.fills - fall.usual_fills, fall.pharmacy.dispenser))


def _check_week(pharmacy: DispenserHistory, week: Sequence[date], policy: Policy) -> VolumeFall | None:
    """Return the fall of a week, unless closed days or days that are not reported yet explain it."""
    usual_week_fills = _find_usual_fills(pharmacy, week)
    if usual_week_fills < _USUAL_FILLS_MIN or _count_fills(pharmacy, week) * _FALL_FACTOR >= usual_week_fills:
        return None
    missing_days = {day for missing in find_missing_periods(pharmacy, week[-1], policy) for day in missing.days}
    reported = [day for day in week if day <= pharmacy.covered_to and day not in missing_days]
    compared = [day for day in reported if not is_closed(pharmacy, day, policy)]
    fall = VolumeFall(pharmacy, _count_fills(pharmacy, compared), _find_usual_fills(pharmacy, compared))
    is_most_of_the_week = fall.usual_fills >= usual_week_fills / 2
    return fall if is_most_of_the_week and fall.fills * _FALL_FACTOR < fall.usual_fills else None


def _find_usual_fills(pharmacy: DispenserHistory, days: Sequence[date]) -> float:
    offsets = (timedelta(weeks=weeks) for weeks in range(1, _EARLIER_WEEKS + 1))
    return median(_count_fills(pharmacy, [day - offset for day in days]) for offset in offsets)


def _count_fills(pharmacy: DispenserHistory, days: Sequence[date]) -> int:
    return sum(pharmacy.fills.get(day, 0) for day in days)
