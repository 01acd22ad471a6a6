"""Assess a patient: each indicator is reached, is not reached, or nobody can tell (rules 92, 93).

What is known can only prove that a threshold was reached. That it was not reached needs every supply to be known.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import date
from itertools import accumulate, permutations
from operator import attrgetter

from handlers.program.policy import Policy
from handlers.reviews.clinical_alerts import Level, Rule, counted_days, levels_of, reached
from handlers.reviews.refills import WAITING_SHARE, with_refills
from handlers.reviews.supply import Supply, daily_mme
from messages.history_report import Result
from store.reviews.treatments import RecordKey


@dataclass(frozen=True, slots=True)
class Reached:
    """A threshold was reached on these days. ``causes`` made the highest value, or today's if it is still reached."""

    first_on: date
    last_on: date
    value: float
    causes: Sequence[Supply]


@dataclass(frozen=True, slots=True)
class Assessed:
    """What is known about one rule. Unless ``is_complete``, its numbers are lower bounds.

    ``unassessed`` are the supplies that could change it. ``levels`` are those within the span, in order.
    """

    rule: Rule
    times: Sequence[Reached]
    highest: float
    dispensers: int
    unassessed: Sequence[Supply]
    is_complete: bool
    levels: Sequence[Level] = ()

    @property
    def result(self) -> Result:
        """Return one of the three results."""
        if self.times:
            return "reached"
        return "not_reached" if self.is_complete else "cannot_tell"


@dataclass(frozen=True, slots=True)
class Span:
    """The days that are assessed. ``is_today`` tells whether the last is today."""

    first_on: date
    last_on: date
    is_today: bool = True

    def meets(self, supply: Supply) -> bool:
        """Tell whether the patient may have had a supply on one of these days."""
        return supply.received_on <= self.last_on and supply.may_end_on >= self.first_on


def assess(rule: Rule, supplies: Sequence[Supply], span: Span, policy: Policy, *, is_whole: bool = True) -> Assessed:
    """Assess one rule on supplies that ``with_refills`` has placed. Without ``is_whole``, the patient may have others."""
    levels = _levels_in(span, rule, supplies, policy)
    times = [_time(rule, run, supplies, span, policy) for run in reached(levels)]
    highest = max((one.value for one in levels), default=0)
    unassessed: list[Supply] = []
    if rule != "prescribers_and_dispensers":
        unassessed = [one for one in supplies if one.is_unknown and span.meets(one)]
    if rule == "daily_mme":
        unassessed += [one for one in supplies if _may_hide_mme(one) and not one.is_unknown and span.meets(one)]
    elif rule == "opioid_with_benzodiazepine":
        highest = sum(one.value for one in times)
        unassessed += () if times or unassessed else _may_wait_into_overlap(supplies, span)
        unassessed += _may_last_into_overlap(supplies, span)
    unassessed += _reaching_if_repeated(rule, supplies, times, span, policy)
    dispensers = max((one.dispensers for one in levels), default=0)
    return Assessed(rule, times, highest, dispensers, unassessed, is_whole and not unassessed, levels)


def lacks_dose(supply: Supply) -> bool:
    """Tell whether a supply has an opioid whose daily MME is unknown."""
    return daily_mme(supply) is None and supply.holds("opioid")


def _may_hide_mme(supply: Supply) -> bool:
    return lacks_dose(supply) or (supply.is_doubted and bool(daily_mme(supply)))


def _levels_in(span: Span, rule: Rule, supplies: Sequence[Supply], policy: Policy) -> list[Level]:
    return [
        one._replace(first_on=max(one.first_on, span.first_on), last_on=min(one.last_on, span.last_on))
        if one.first_on < span.first_on or one.last_on > span.last_on
        else one
        for one in levels_of(rule, supplies, policy)
        if one.last_on >= span.first_on and one.first_on <= span.last_on
    ]


def _reaching_if_repeated(
    rule: Rule, supplies: Sequence[Supply], times: Sequence[Reached], span: Span, policy: Policy
) -> list[Supply]:
    """Return the fills that may be reported twice, if the threshold is reached another time when the other records count.

    A superseded record and its revision are one fill, so they count instead of each other and never together.
    """
    if not any(supply.is_repeat and counted_days(rule, supply.as_dispensed(), policy) for supply in supplies):
        return []
    readings = [[supply for supply in supplies if not supply.is_superseded]]
    if revisions := {supply.same_as for supply in supplies if supply.is_superseded}:
        readings.append([supply for supply in supplies if supply.key not in revisions])
    unassessed: dict[RecordKey, Supply] = {}
    for reading in readings:
        doubled = with_refills(reading, counts_repeats=True)
        for supply in _reaching_in_reading(rule, supplies, doubled, times, span, policy):
            unassessed[supply.key] = supply
    return list(unassessed.values())


def _reaching_in_reading(
    rule: Rule,
    supplies: Sequence[Supply],
    doubled: Sequence[Supply],
    times: Sequence[Reached],
    span: Span,
    policy: Policy,
) -> list[Supply]:
    """Return the paired fills that make the placed supplies ``doubled`` reach the threshold at another time."""
    known = [(time.first_on, time.last_on) for time in times]
    runs = [(run[0].first_on, run[-1].last_on) for run in reached(_levels_in(span, rule, doubled, policy))]
    further = [run for run in runs if not _meets_any(run, known)]
    if not further:
        return []
    days = {supply.key: counted for supply in doubled if (counted := counted_days(rule, supply, policy))}
    paired = [supply for supply in supplies if supply.same_as and supply.key in days]
    meeting = {
        key for supply in paired if _meets_any(days[supply.key], further) for key in (supply.key, supply.same_as)
    }
    return [supply for supply in paired if supply.key in meeting] or paired  # else they only delay a later fill


def _meets_any(days: tuple[date, date], others: Sequence[tuple[date, date]]) -> bool:
    """Tell whether some days meet any of the others, which are in order and do not meet each other."""
    begun = bisect_right(others, (days[1], date.max))
    return begun > 0 and others[begun - 1][1] >= days[0]


def _time(rule: Rule, run: Sequence[Level], supplies: Iterable[Supply], span: Span, policy: Policy) -> Reached:
    first_on, last_on = run[0].first_on, run[-1].last_on
    if span.is_today and last_on == span.last_on:
        level, day = run[-1], last_on
    else:
        level = max(run, key=attrgetter("value"))
        day = level.first_on
    causes = [one for one in supplies if (days := counted_days(rule, one, policy)) and days[0] <= day <= days[1]]
    if rule == "opioid_with_benzodiazepine":
        return Reached(first_on, last_on, (last_on - first_on).days + 1, causes)
    return Reached(first_on, last_on, level.value, [one for one in causes if rule != "daily_mme" or daily_mme(one)])


def _may_wait_into_overlap(supplies: Sequence[Supply], span: Span) -> list[Supply]:
    """Return the supplies of unknown strength that could make an opioid meet a benzodiazepine.

    Without the strength, nobody knows whether another product follows it, and so ends later.
    """
    if all(one.has_strength or not one.drugs for one in supplies):
        return []
    days: dict[str, set[int]] = {"opioid": set(), "benzodiazepine": set()}
    vague: list[Supply] = []
    for drug_class, covered in days.items():
        group = [one for one in supplies if one.holds(drug_class)]
        unsure = [one for one in group if one.kind == "ndc" and not one.has_strength]
        wait = 0
        if unsure and len({one.product for one in group}) > 1:
            vague += unsure
            wait = max(one.days for one in group) // WAITING_SHARE
        for one in group:
            first_on = max(one.received_on if wait else one.starts_on, span.first_on)
            last = min(one.ends_on.toordinal() + wait, span.last_on.toordinal())
            covered.update(range(first_on.toordinal(), last + 1))
    return vague if days["opioid"] & days["benzodiazepine"] else []


def _may_last_into_overlap(supplies: Sequence[Supply], span: Span) -> list[Supply]:
    """Return the opioids and benzodiazepines with an unknown or doubted days' supply that may have met one of the other class."""
    found = [one for one in supplies if not one.has_days and not one.is_unknown and span.meets(one)]
    if not found:
        return []
    may_meet = set()
    for drug_class, other_class in permutations(("opioid", "benzodiazepine")):
        others = sorted(
            (one.starts_on, one.may_end_on) for one in supplies if one.holds(other_class) and span.meets(one)
        )
        latest_ends = list(accumulate((last_on for _, last_on in others), max))
        for one in found:
            begun = bisect_right(others, (one.may_end_on, date.max))
            if one.holds(drug_class) and begun and latest_ends[begun - 1] >= one.starts_on:
                may_meet.add(one.key)
    return [one for one in found if one.key in may_meet]
