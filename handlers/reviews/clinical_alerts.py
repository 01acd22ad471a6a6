"""Calculate a patient's risk indicators day by day, for both patient reports and emailed alerts (rules 29, 92).

A rule is a type of alert (``Rule``), whereas a numbered rule is a requirement in docs/rules.md. A level is an
indicator's value over consecutive days on which the same supplies count. For example, 30 MME for March 1–30 and 60 MME
for March 21–25 give three levels: 30 for March 1–20, 90 for March 21–25, and 30 for March 26–30.

Each emailed alert is off until a site switches it on. Alerts are informational and accuse nobody.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import date
from decimal import Context, Decimal
from itertools import groupby, pairwise
from operator import attrgetter, itemgetter
from typing import Literal, NamedTuple

from handlers.program.policy import Policy
from handlers.reviews.supply import Supply, daily_mme
from handlers.reviews.treatments import DAY

_EXACT = Context(prec=100)
"""Adds daily amounts without rounding, so that subtracting one leaves the others exactly as they were."""
_STARTS = 1
_STOPS = -1

Rule = Literal["prescribers_and_dispensers", "opioid_with_benzodiazepine", "daily_mme"]


class Level(NamedTuple):
    """The value of a rule from ``first_on`` through ``last_on``."""

    first_on: date
    last_on: date
    value: float
    """The daily MME, the number of prescribers, or 1 for an opioid with a benzodiazepine."""
    dispensers: int
    """The number of pharmacies. Only the rule about prescribers and pharmacies counts them."""
    is_reached: bool
    """Whether the rule's threshold is reached."""
    prescribers: frozenset[str]
    """The prescribers of the counted supplies. It is empty except on the level that first reaches the threshold."""


def sum_daily_mme(supplies: Iterable[Supply], day: date) -> Decimal:
    """Return the known MME of one day, from supplies that are already adjusted for early refills."""
    return sum((daily_mme(supply) or Decimal(0) for supply in supplies if supply.covers(day)), Decimal(0))


def find_reached_runs(levels: Iterable[Level]) -> list[list[Level]]:
    """Return each run of consecutive levels that reach the threshold."""
    return [list(run) for is_reached, run in groupby(levels, key=attrgetter("is_reached")) if is_reached]


def calculate_levels(rule: Rule, supplies: Iterable[Supply], policy: Policy) -> Iterator[Level]:
    """Yield the levels of a rule in date order.

    This makes one pass over the days on which a supply starts or stops counting, because someone may report 50,000 records
    for one name.
    """
    changes: list[tuple[date, int, Supply]] = []
    for supply in supplies:
        if period := find_counted_period(rule, supply, policy):
            first_on, last_on = period
            changes += (first_on, _STARTS, supply), (last_on + DAY, _STOPS, supply)
    changes.sort(key=itemgetter(0))  # by day
    totals = _RunningTotals(rule)
    was_reached = False
    for (day, delta, supply), (next_day, _, _) in pairwise(changes):
        totals.update(supply, delta)
        if next_day > day:  # All changes of this day have been applied.
            value, is_reached = totals.measure(policy)
            is_crossing = is_reached and not was_reached
            prescribers = frozenset(totals.prescribers if is_crossing else ())
            yield Level(day, next_day - DAY, value, len(totals.dispensers), is_reached, prescribers)
            was_reached = is_reached


def find_counted_period(rule: Rule, supply: Supply, policy: Policy) -> tuple[date, date] | None:
    """Return the first and the last day on which a rule counts a supply; None if it never does."""
    if rule == "prescribers_and_dispensers":
        # The alert window is the period over which a patient's prescribers and dispensers are counted.
        last_on = supply.filled_on + DAY * (policy.alert_window_days - 1)
        # Only a drug that is or may be monitored counts, and a fill that was reported twice counts once.
        return (supply.filled_on, last_on) if supply.is_counted and not supply.is_repeat else None
    if supply.holds("opioid") or (rule == "opioid_with_benzodiazepine" and supply.holds("benzodiazepine")):
        return supply.counted_on  # These are the first and the last day of use.
    return None


@dataclass(slots=True)
class _RunningTotals:
    """The totals of the supplies that one rule counts on the current day."""

    rule: Rule
    prescribers: Counter[str] = field(default_factory=Counter)
    dispensers: Counter[str] = field(default_factory=Counter)
    opioids: int = 0
    benzodiazepines: int = 0
    mme: Decimal = Decimal(0)

    def update(self, supply: Supply, delta: int) -> None:
        """Add a supply (``delta`` is 1), or remove it again (-1)."""
        _update_count(self.prescribers, supply.prescriber, delta)
        if self.rule == "prescribers_and_dispensers":
            _update_count(self.dispensers, supply.pharmacy, delta)
        elif self.rule == "daily_mme":
            self.mme = _EXACT.fma(delta, daily_mme(supply) or 0, self.mme)  # delta * dose + total
        else:
            if supply.holds("opioid"):
                self.opioids += delta
            if supply.holds("benzodiazepine"):
                self.benzodiazepines += delta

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


def _update_count(counter: Counter[str], name: str, delta: int) -> None:
    """Change a count, and remove it at zero, so that the counter's length is the number of distinct names."""
    total = counter.get(name, 0) + delta
    if total:
        counter[name] = total
    else:
        counter.pop(name)


def list_enabled_rules(policy: Policy) -> Iterator[Rule]:
    """Yield the rules for which the site has enabled emailed alerts."""
    if policy.alert_prescribers or policy.alert_dispensers:
        yield "prescribers_and_dispensers"
    if policy.alert_opioid_with_benzodiazepine:
        yield "opioid_with_benzodiazepine"
    if policy.alert_daily_mme:
        yield "daily_mme"
