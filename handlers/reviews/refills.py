"""Decide on which days each supply is used: an early refill either waits for the supply before, or adds to it (rule 93)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from datetime import date
from heapq import heappop, heappush
from typing import Final

from handlers.reviews.supply import Supply
from handlers.reviews.treatments import DAY

WAITING_SHARE: Final = 4
"""A refill waits in the last quarter of the supply before."""
_HABIT_SHARE: Final = 10
"""A refill in the last tenth of the days dispensed, such as on day 28 of 30, is ordinary however often it happens."""
_PART_DAYS_MAX: Final = 15
"""Two partial fills that both name a longer supply each repeat the days of the whole prescription."""


def with_refills(supplies: Iterable[Supply]) -> list[Supply]:
    """Return the supplies of one patient, in the order received, with the days on which they are used."""
    found: list[Supply] = []
    running: dict[tuple[object, ...], list[tuple[date, int]]] = defaultdict(list)
    """For each drug, a heap of the supplies that no refill continues yet: their last days, and their places in ``found``."""
    longest: dict[tuple[object, ...], Supply] = {}
    for one in sorted(supplies, key=lambda one: (one.received_on, one.key[5], one.key)):
        if not one.days_supply:  # nobody knows its end, so no fill is early against it or waits for it
            found.append(one)
            continue
        drug, received_on = one.same_drug, one.received_on
        heap, used = running[drug], one
        while heap and heap[0][0] < received_on:
            heappop(heap)
        if heap and (refill := _continuing(found[heap[0][1]], one)):
            heappop(heap)
            used = refill
        elif heap and longest[drug].received_on < received_on:
            used = one.placed(received_on, _days_left(longest[drug], received_on), one.days_cut)
        elif one.starts_on != received_on:
            used = one.placed(received_on, one.days_early, one.days_cut)
        if drug not in longest or used.ends_on > longest[drug].ends_on:
            longest[drug] = used
        heappush(heap, (used.ends_on, len(found)))
        found.append(used)
    return found


def _continuing(earlier: Supply, refill: Supply) -> Supply | None:
    """Return the refill as it follows the earlier supply; None if it came so early that it adds up.

    Somebody who is always two days early saves up at most a quarter of a supply. Beyond that the refill is shortened, so that
    neither the dose doubles nor the last day drifts away.
    """
    left, days, cut = _days_left(earlier, refill.received_on), earlier.days_supply, 0
    if left * WAITING_SHARE > days and not _is_rest_of(earlier, refill):
        early_as_dispensed = days - (refill.received_on - earlier.received_on).days
        if early_as_dispensed * _HABIT_SHARE > days or refill.days_supply != days:
            return None
        cut = min(left - days // WAITING_SHARE, days // _HABIT_SHARE)
    days_early = None if _is_rest_of(earlier, refill) else left
    return refill.placed(earlier.ends_on + DAY, days_early, cut)


def _is_rest_of(earlier: Supply, later: Supply) -> bool:
    """Tell whether both are parts of one fill, and each names its own days. Such parts are taken one after the other."""
    is_same_fill = earlier.key[:2] == later.key[:2] and earlier.key[3] == later.key[3]
    has_own_days = earlier.days_supply != later.days_supply or later.days_supply <= _PART_DAYS_MAX
    return is_same_fill and earlier.key[5] != later.key[5] and has_own_days


def _days_left(supply: Supply, day: date) -> int:
    return (supply.ends_on - day).days + 1
