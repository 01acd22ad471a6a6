"""Follow each opioid prescription through its refills, so that its return after a pause is recognized (rule 29).

A regimen is a series of supplies in which each continues the one before, at about the same dose or a lower one. For example, a
15-day supply that is refilled every two months is one regimen. A taper from 30 mg to 10 mg tablets is one too, and the return to
30 mg begins another.

Lasting use after only short courses is new, and not a return: five days after surgery do not explain a monthly prescription.
Use is measured in the calendar days that it covers, so overlapping fills add nothing, and a late refill does not restart it.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import date
from decimal import Decimal
from itertools import pairwise
from typing import Final, NamedTuple

from handlers.reviews.supply import Supply, daily_mme

_SAME_DOSE_FACTOR: Final = Decimal("1.1")
"""A smaller increase is the same dose. Entering a month as 28 days instead of 30 adds 7%."""
_NEAR_DAYS: Final = 14
"""A supply that begins closer than this to the end of another may take its place. A longer gap is a pause."""
_MONTH_DAYS: Final = 28
"""Fewer days are never lasting, and one supply of this length always is. A month is often dispensed as four weeks."""
_LASTING_DAYS: Final = 56
"""This many days are always lasting."""
_PERIOD_FACTOR: Final = 1.5
"""Lasting use covers two thirds of a period. So refills may be late, but occasional supplies do not add up."""
_LONGER_FACTOR: Final = 2
"""The supplies of a drug that is used as needed vary in length, so only more than this multiple is a change."""
_CANDIDATES_MAX: Final = 50
"""Nobody has more prescriptions at once. This limits the work if someone reports thousands of records for one name."""


class Use(NamedTuple):
    """The days on which a supply counts, and its daily MME."""

    first_on: date
    last_on: date
    mme: Decimal
    supply: Supply

    def covers(self, day: date) -> bool:
        """Return whether the supply counts on a day."""
        return self.first_on <= day <= self.last_on


def find_regimens(opioids: Iterable[Supply]) -> list[list[Use]]:
    """Return the regimens of the supplies whose dose is known, each in date order."""
    uses = [
        Use(*supply.counted_on, mme, supply) for supply in opioids if supply.counted_on and (mme := daily_mme(supply))
    ]
    uses.sort(key=lambda use: (use.first_on, use.supply.key))
    predecessors: dict[int, int] = {}
    # Ordinary refills are linked first, so that no other drug seems to replace a supply that was simply refilled.
    _link(uses, predecessors, _is_refill)
    _link(uses, predecessors, _may_continue)
    return _group_into_regimens(uses, predecessors)


def _group_into_regimens(uses: Sequence[Use], predecessors: Mapping[int, int]) -> list[list[Use]]:
    """Put each use into the regimen of its predecessor. One without a predecessor, or with a higher dose, begins a new one."""
    regimens: list[list[Use]] = []
    regimen_by_index: dict[int, list[Use]] = {}
    for index, use in enumerate(uses):
        earlier = predecessors.get(index)
        if earlier is None or use.mme >= uses[earlier].mme * _SAME_DOSE_FACTOR:
            regimen: list[Use] = []
            regimens.append(regimen)
        else:
            regimen = regimen_by_index[earlier]
        regimen.append(use)
        regimen_by_index[index] = regimen
    return regimens


def sum_returned_mme(regimens: Iterable[Sequence[Use]], *, paused_on: date, today: date) -> Decimal:
    """Return the part of today's daily MME that the regimens had before an earlier day, but not on that day.

    That is a supply after a pause, or an early refill that overlaps as others did before.
    """
    return sum((_find_returned_mme(regimen, paused_on, today) for regimen in regimens), Decimal(0))


def _find_returned_mme(regimen: Sequence[Use], paused_on: date, today: date) -> Decimal:
    doses = [use.mme for use in regimen if use.covers(today)]
    if not doses or regimen[0].first_on >= paused_on or _has_become_lasting(regimen, paused_on, today):
        return Decimal(0)
    earlier = [use for use in regimen if use.first_on < paused_on and use.mme < max(doses) * _SAME_DOSE_FACTOR]
    has_overlapped = any(use.covers(refill.first_on) for use, refill in pairwise(earlier))
    usual_count = 2 if has_overlapped else 1
    remaining_count = sum(use.covers(paused_on) for use in regimen)
    # As many supplies as remained during the pause never left, and those beyond the usual number are new.
    return sum(doses[remaining_count:usual_count], Decimal(0))


def _has_become_lasting(regimen: Sequence[Use], paused_on: date, today: date) -> bool:
    """Return whether the regimen had only short courses before a pause, and lasts much longer from today on.

    Later refills count too, so that a rise is dated to its first day, whichever fill makes it lasting.
    """
    earlier = [use for use in regimen if use.first_on < paused_on]
    if any(use.supply.days >= _MONTH_DAYS for use in earlier):
        return False
    earlier_days = max(_count_covered_days(earlier, use.first_on, _LASTING_DAYS) for use in earlier)
    if earlier_days >= _LASTING_DAYS:
        return False
    needed_days = min(max(earlier_days * _LONGER_FACTOR + 1, _MONTH_DAYS), _LASTING_DAYS)
    return _count_covered_days(regimen, today, needed_days) >= needed_days


def _count_covered_days(uses: Iterable[Use], first_on: date, needed_days: int) -> int:
    """Count the days with a supply in a period that allows for late refills. The count ends at the first pause."""
    period_days = int(needed_days * _PERIOD_FACTOR)
    covered_days = passed_days = 0
    for use in uses:
        start = max((use.first_on - first_on).days, passed_days)
        if start >= period_days or start - passed_days >= _NEAR_DAYS:
            break
        passed_days = min(max((use.last_on - first_on).days + 1, start), period_days)
        covered_days += passed_days - start
    return covered_days


def _link(uses: Sequence[Use], predecessors: dict[int, int], can_follow: Callable[[Use, Use], bool]) -> None:
    """Give each supply without a predecessor the best earlier supply that nothing continues yet."""
    continued = set(predecessors.values())
    open_indexes: deque[int] = deque(maxlen=_CANDIDATES_MAX)
    for index, use in enumerate(uses):
        if index not in predecessors:
            ending = (earlier for earlier in open_indexes if _is_ending(uses[earlier], use))
            ranked = [(_rank(uses[earlier], use), earlier) for earlier in ending if can_follow(uses[earlier], use)]
            if ranked:
                _, predecessors[index] = max(ranked)
                open_indexes.remove(predecessors[index])
        if index not in continued:
            open_indexes.append(index)


def _is_ending(earlier: Use, use: Use) -> bool:
    return earlier.first_on < use.first_on and (earlier.last_on - use.first_on).days < _NEAR_DAYS


def _is_near(earlier: Use, use: Use) -> bool:
    return (use.first_on - earlier.last_on).days <= _NEAR_DAYS


def _is_same_drug(earlier: Use, use: Use) -> bool:
    # A colleague may write the refill, so the prescriber does not matter.
    return earlier.supply.strength_key == use.supply.strength_key


def _is_same_ingredient(earlier: Use, use: Use) -> bool:
    return earlier.supply.ingredient_key == use.supply.ingredient_key


def _is_refill(earlier: Use, use: Use) -> bool:
    return _is_near(earlier, use) and _is_same_drug(earlier, use)


def _may_continue(earlier: Use, use: Use) -> bool:
    """Return whether a supply is a late refill, another strength or a switch. A dentist's three days are none of these."""
    if _is_same_drug(earlier, use):
        return True
    is_lasting = use.supply.prescriber == earlier.supply.prescriber or use.supply.days >= _NEAR_DAYS
    return is_lasting and (_is_same_ingredient(earlier, use) or _is_near(earlier, use))


def _rank(earlier: Use, use: Use) -> tuple[bool, bool, bool, date]:
    has_same_prescriber = earlier.supply.prescriber == use.supply.prescriber
    return _is_same_drug(earlier, use), _is_same_ingredient(earlier, use), has_same_prescriber, earlier.last_on
