"""Find the fills whose records may hide a higher dose, and say what they would be then (rule 29).

A report says "cannot tell" for them. The prescriber who opens no report gets an alert that names the doubt.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from operator import attrgetter
from typing import Final

from handlers.drugs.doses import Dose
from handlers.reviews.repeats import with_repeats_marked
from handlers.reviews.supply import Supply, daily_mme
from store.reviews.treatments import RecordKey

_CORRECTED_DAYS_MAX: Final = 3
"""A corrected day filled is mostly the day written or the day collected, and so at most a weekend away."""


def at_higher_dose(supplies: Collection[Supply]) -> dict[RecordKey, Supply]:
    """Return, by its record, each doubted opioid as the supply that it may really be."""
    opioids = sorted((supply for supply in supplies if supply.holds("opioid")), key=attrgetter("received_on"))
    marked = {supply.key: supply for supply in with_repeats_marked(opioids)}
    changed = {}
    for supply in opioids:
        real = _in_believed_days(supply)
        record = marked[supply.key]
        if record.is_repeat and record.same_as and _may_be_another_fill(record, marked[record.same_as]):
            real = _with_own_number(real)
        if real is not supply:
            changed[supply.key] = real
    return changed


def _in_believed_days(supply: Supply) -> Supply:
    """Spread the quantity of an impossible days' supply over the days for which it counts."""
    if not supply.is_doubted or not (mme := daily_mme(supply)):
        return supply
    return replace(supply, days_supply=supply.days, dose=Dose(mme * supply.days_supply / supply.days))


def _may_be_another_fill(repeat: Supply, counted: Supply) -> bool:
    """Tell whether a whole supply came again. A correction keeps about its day, and a part of a fill has its own days."""
    return repeat.days == counted.days and abs((repeat.filled_on - counted.filled_on).days) > _CORRECTED_DAYS_MAX


def _with_own_number(supply: Supply) -> Supply:
    """Give a supply a prescription number that only the records of its day share."""
    key = supply.key
    return replace(supply, key=(key[0], f"{key[1]} {supply.filled_on}", *key[2:]))
