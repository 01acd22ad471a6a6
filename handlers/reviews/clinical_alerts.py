"""Clinical alerts with thresholds (rule 29). Each is off until a site switches it on. Alerts inform and accuse nobody."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from decimal import Context, Decimal, InvalidOperation
from itertools import groupby
from operator import attrgetter, itemgetter
from typing import Literal

from handlers.dispensing.ingredients import mme_of_unit
from handlers.policy import Policy
from handlers.reviews.treatments import DAY
from store.dispensing.drugs import Drug
from store.reviews.treatments import RecordKey

_EXACT = Context(prec=100)
"""Adds daily amounts without rounding, so that taking one away leaves the others as they were."""
_CLASS = attrgetter("drug_class")

Rule = Literal["prescribers_and_dispensers", "opioid_with_benzodiazepine", "daily_mme"]


@dataclass(frozen=True, slots=True)
class Supply:
    """One dispensed supply of a scheduled drug. ``key`` identifies the record (rule 48).

    ``drugs`` has the scheduled drug, or each scheduled ingredient of a compound. The patient uses it from ``starts_on``.
    """

    key: RecordKey
    prescriber: str
    filled_on: date
    starts_on: date
    days_supply: int
    drugs: tuple[Drug, ...]
    product: str = ""

    @property
    def same_drug(self) -> tuple[str, ...]:
        """What a refill has in common with the supply before: ingredient and strength if they are known, else the product."""
        known = self.drugs[0].composition
        return self.prescriber, *((known.ingredient, known.strength) if known.ingredient else (self.product,))

    def holds(self, drug_class: str) -> bool:
        """Tell whether anything in it is of this class."""
        return drug_class in map(_CLASS, self.drugs)

    @property
    def ends_on(self) -> date:
        """The last day that the supply covers."""
        return self.starts_on + DAY * max(self.days_supply - 1, 0)

    def covers(self, day: date) -> bool:
        """Tell whether the patient uses it on this day."""
        return self.starts_on <= day <= self.ends_on


@dataclass(frozen=True, slots=True)
class ClinicalAlert:
    """A threshold was crossed on a day, and stayed crossed until ``last_on``.

    ``prescribers`` wrote the records that were counted on the first day.
    """

    rule: Rule
    raised_on: date
    prescribers: frozenset[str]
    last_on: date = date.max


def in_sequence(supplies: Sequence[Supply], policy: Policy) -> list[Supply]:
    """Let an early refill start when the earlier supply of the same drug and prescriber ends.

    Otherwise two days of overlap would double the daily amount. The start moves by at most ``treatment_gap_days``.
    """
    found: list[Supply] = []
    ends: dict[tuple[str, ...], date] = {}
    in_order = sorted(supplies, key=lambda one: (one.filled_on, one.key))
    for filled_on, group in groupby(in_order, key=lambda one: one.filled_on):
        latest = filled_on + DAY * policy.treatment_gap_days
        starts = [(one, min(max(filled_on, ends.get(one.same_drug, date.min) + DAY), latest)) for one in group]
        of_day = [one if one.starts_on == day else replace(one, starts_on=day) for one, day in starts]
        for one in of_day:
            ends[one.same_drug] = max(ends.get(one.same_drug, date.min), one.ends_on)
        found += of_day
    return found


def alerts_of(supplies: Sequence[Supply], policy: Policy, since: date = date.min) -> list[ClinicalAlert]:
    """Return each crossing of a threshold since a day.

    Only the beginning of a supply can cross a threshold. What was crossed the day before is not crossed again.
    """
    together = _Current()
    for supply in supplies:
        together.change(supply, 1)
    possible = [rule for rule in switched_on(policy) if together.reaches(rule, policy)]  # for most patients none
    supplies = in_sequence(supplies, policy) if possible else ()
    found = [alert for rule in possible for alert in _crossings(rule, supplies, policy, since)]
    return sorted(found, key=lambda alert: alert.raised_on)


def _crossings(rule: Rule, supplies: Sequence[Supply], policy: Policy, since: date) -> Iterator[ClinicalAlert]:
    """Go through the days once, however many records a patient has: someone may report 50,000 for one name."""
    window = DAY * policy.alert_window_days
    changes: list[tuple[date, int, Supply]] = []
    for supply in supplies:
        if rule == "prescribers_and_dispensers":
            changes += (supply.filled_on, 1, supply), (supply.filled_on + window, -1, supply)
        elif _counts(rule, supply):
            changes += (supply.starts_on, 1, supply), (supply.ends_on + DAY, -1, supply)
    current, crossed = _Current(), None
    for day, group in groupby(sorted(changes, key=itemgetter(0)), key=itemgetter(0)):
        was_reached = day >= since and current.reaches(rule, policy)
        for _, number, supply in group:
            current.change(supply, number)
        if day < since or current.reaches(rule, policy) is was_reached:
            continue
        if not was_reached:
            crossed = ClinicalAlert(rule, day, frozenset(current.prescribers))
        elif crossed is not None:
            yield replace(crossed, last_on=day - DAY)
            crossed = None


def _counts(rule: Rule, supply: Supply) -> bool:
    return supply.holds("opioid") or (rule == "opioid_with_benzodiazepine" and supply.holds("benzodiazepine"))


@dataclass(slots=True)
class _Current:
    """What one rule counts on a day."""

    prescribers: Counter[str] = field(default_factory=Counter)
    dispensers: Counter[str] = field(default_factory=Counter)
    classes: Counter[str] = field(default_factory=Counter)
    mme: Decimal = Decimal(0)

    def change(self, supply: Supply, number: int) -> None:
        """Add a supply (1), or take it away again (-1)."""
        for counter, names in (
            (self.prescribers, (supply.prescriber,)),
            (self.dispensers, (supply.key[0],)),
            (self.classes, {drug.drug_class for drug in supply.drugs}),
        ):
            for name in names:
                counter[name] += number
                if not counter[name]:
                    del counter[name]
        self.mme = _EXACT.add(self.mme, number * (daily_mme(supply) or 0))

    def reaches(self, rule: Rule, policy: Policy) -> bool:
        """Tell whether the threshold is reached."""
        if not self.prescribers:
            return False
        if rule == "prescribers_and_dispensers":
            return len(self.prescribers) >= policy.alert_prescribers and len(self.dispensers) >= policy.alert_dispensers
        if rule == "opioid_with_benzodiazepine":
            return {"opioid", "benzodiazepine"} <= self.classes.keys()
        return +self.mme >= policy.alert_daily_mme


def daily_mme(supply: Supply) -> Decimal | None:
    """Return the morphine milligram equivalents of one day; None if ingredient or strength are unknown.

    The strength of a compound is never known: its quantity is that of the mixture.
    """
    drug = supply.drugs[0]
    in_unit = mme_of_unit(drug.composition.ingredient, drug.composition.strength)
    if in_unit is None or supply.days_supply < 1:
        return None
    try:
        return Decimal(supply.key[4]) * in_unit / supply.days_supply
    except InvalidOperation:
        return None  # a quantity that is no number; its record has a warning


def switched_on(policy: Policy) -> Iterator[Rule]:
    """Yield the alerts that the site wants."""
    if policy.alert_prescribers or policy.alert_dispensers:
        yield "prescribers_and_dispensers"
    if policy.alert_opioid_with_benzodiazepine:
        yield "opioid_with_benzodiazepine"
    if policy.alert_daily_mme:
        yield "daily_mme"
