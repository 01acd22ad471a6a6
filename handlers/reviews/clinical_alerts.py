"""Follow the indicators of a patient through the days (rules 29, 92). Reports and e-mailed alerts both count here.

Each e-mailed alert is off until a site switches it on. Alerts inform and accuse nobody.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date
from decimal import Context, Decimal
from itertools import groupby, pairwise
from operator import attrgetter, itemgetter
from typing import Literal, NamedTuple

from handlers.program.policy import Policy
from handlers.reviews.refills import with_refills
from handlers.reviews.supply import Supply, daily_mme
from handlers.reviews.treatments import DAY

_EXACT = Context(prec=100)
"""Adds daily amounts without rounding, so that taking one away leaves the others as they were."""

Rule = Literal["prescribers_and_dispensers", "opioid_with_benzodiazepine", "daily_mme"]


@dataclass(frozen=True, slots=True)
class ClinicalAlert:
    """A threshold was crossed on a day, and stayed crossed until ``last_on``.

    ``prescribers`` wrote the records that were counted on the first day.
    """

    rule: Rule
    raised_on: date
    prescribers: frozenset[str]
    last_on: date = date.max


class Level(NamedTuple):
    """What a rule counts on some days: the daily MME, the prescribers, or 1 for an opioid with a benzodiazepine.

    Only a level that crosses the threshold names its ``prescribers``.
    """

    first_on: date
    last_on: date
    value: float
    dispensers: int
    is_reached: bool
    prescribers: frozenset[str]


def alerts_of(supplies: Sequence[Supply], policy: Policy, since: date = date.min) -> list[ClinicalAlert]:
    """Return each crossing of a threshold since a day. What was crossed the day before is not crossed again."""
    used = with_refills(supplies)
    with_duty = [supply for supply in used if not supply.is_clinic_methadone]
    found = [
        ClinicalAlert(rule, run[0].first_on, run[0].prescribers, run[-1].last_on)
        for rule in switched_on(policy)
        for run in reached(levels_of(rule, used if rule == "opioid_with_benzodiazepine" else with_duty, policy))
        if run[0].first_on >= since
    ]
    return sorted(found, key=attrgetter("raised_on"))


def mme_on(supplies: Iterable[Supply], day: date) -> Decimal:
    """Return the known MME of one day, from supplies that ``with_refills`` has placed."""
    return sum((daily_mme(supply) or Decimal(0) for supply in supplies if supply.covers(day)), Decimal(0))


def reached(levels: Iterable[Level]) -> list[list[Level]]:
    """Return the levels of each time in which the threshold stayed reached."""
    return [list(run) for is_reached, run in groupby(levels, key=attrgetter("is_reached")) if is_reached]


def levels_of(rule: Rule, supplies: Iterable[Supply], policy: Policy) -> Iterator[Level]:
    """Go through the days once, however many records a patient has: someone may report 50,000 for one name."""
    changes: list[tuple[date, int, Supply]] = []
    for supply in supplies:
        if days := counted_days(rule, supply, policy):
            changes += (days[0], 1, supply), (days[1] + DAY, -1, supply)
    changes.sort(key=itemgetter(0))
    current, was_reached = _Current(rule), False
    for (day, number, supply), (next_day, _, _) in pairwise(changes):
        current.change(supply, number)
        if next_day > day:
            value, is_reached = current.measure(policy)
            named = frozenset(current.prescribers if is_reached and not was_reached else ())
            yield Level(day, next_day - DAY, value, len(current.dispensers), is_reached, named)
            was_reached = is_reached


def counted_days(rule: Rule, supply: Supply, policy: Policy) -> tuple[date, date] | None:
    """Return the first and the last day on which a rule counts a supply; None if it never does."""
    if rule == "prescribers_and_dispensers":
        last_on = supply.filled_on + DAY * (policy.alert_window_days - 1)
        return (supply.filled_on, last_on) if supply.is_counted and not supply.is_repeat else None
    if supply.holds("opioid") or (rule == "opioid_with_benzodiazepine" and supply.holds("benzodiazepine")):
        return supply.counted_on
    return None


@dataclass(slots=True)
class _Current:
    """What one rule counts on a day."""

    rule: Rule
    prescribers: Counter[str] = field(default_factory=Counter)
    dispensers: Counter[str] = field(default_factory=Counter)
    opioids: int = 0
    benzodiazepines: int = 0
    mme: Decimal = Decimal(0)

    def change(self, supply: Supply, number: int) -> None:
        """Add a supply (1), or take it away again (-1)."""
        _count(self.prescribers, supply.prescriber, number)
        if self.rule == "prescribers_and_dispensers":
            _count(self.dispensers, supply.key[0], number)
        elif self.rule == "daily_mme":
            self.mme = _EXACT.fma(number, daily_mme(supply) or 0, self.mme)
        else:
            self.opioids += number * supply.holds("opioid")
            self.benzodiazepines += number * supply.holds("benzodiazepine")

    def measure(self, policy: Policy) -> tuple[float, bool]:
        """Return the value as a report shows it, and whether it reaches the threshold."""
        if not self.prescribers:
            return 0, False
        if self.rule == "prescribers_and_dispensers":
            count = len(self.prescribers)
            return count, count >= policy.alert_prescribers and len(self.dispensers) >= policy.alert_dispensers
        if self.rule == "daily_mme":
            mme = round(float(self.mme), 1)
            return mme, mme >= policy.alert_daily_mme
        has_both = self.opioids > 0 and self.benzodiazepines > 0
        return has_both, has_both


def _count(counter: Counter[str], name: str, number: int) -> None:
    if total := counter.get(name, 0) + number:
        counter[name] = total
    else:
        counter.pop(name)


def switched_on(policy: Policy) -> Iterator[Rule]:
    """Yield the alerts that the site wants."""
    if policy.alert_prescribers or policy.alert_dispensers:
        yield "prescribers_and_dispensers"
    if policy.alert_opioid_with_benzodiazepine:
        yield "opioid_with_benzodiazepine"
    if policy.alert_daily_mme:
        yield "daily_mme"
