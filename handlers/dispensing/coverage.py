"""Decide which missing days a submission covers, and which ones it skips (rules 41, 42 in docs/rules.md).

A submission is a dispenser's report of its fills, or a zero report, which states that nothing was dispensed. A period is a
first and a last day. ``covered_to`` is the last day that the dispenser has reported. A pharmacy must report each day by the end
of the next business day, and a veterinarian reports weekly.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Final

from handlers.dispensing.deadlines import compute_next_deadline, due_on, extend_coverage
from handlers.program.policy import Policy
from store.dispensing.dispensers import Kind, Period

_DAY: Final = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class ReportedDays:
    """What one submission says about one dispenser's days."""

    made_on: date
    """The day on which the submission was created."""
    dispensed_on: frozenset[date] = frozenset()
    """The days of its new records. Revisions and voids are left out."""
    zero_periods: tuple[Period, ...] = ()
    """The periods of its zero reports."""
    is_routine: bool = False
    """Whether it can be the day's regular submission even without a recent fill. A correction by hand cannot."""


@dataclass(frozen=True, slots=True)
class Duty:
    """What a dispenser has to report."""

    kind: Kind
    """The kind of dispenser, which decides its deadlines."""
    policy: Policy
    """The program's settings, including its business days."""
    excused: Sequence[Period] = ()
    """The periods that need no submission: zero reports, exemptions, and the time after closing."""


@dataclass(frozen=True, slots=True)
class Progress:
    """The effect of a submission on the days after the last reported day."""

    covered_to: date
    """The new last reported day."""
    skipped: Sequence[Period] = ()
    """The overdue periods before that day that the submission left out."""


def advance(duty: Duty, covered_to: date, reported: ReportedDays) -> Progress:
    """Apply a submission to the days after ``covered_to``.

    A dispenser that is on time is trusted to have sent everything up to the day before the submission. One that is overdue
    covers only the days from its first new fill to its last, and the following days if those are not overdue yet.
    """
    span = _find_span(duty, reported, covered_to + _DAY)
    if span is None:
        if reported.is_routine and _is_on_time(duty, covered_to, reported.made_on):
            return Progress(max(covered_to, _find_last_implied_day(duty, reported)))
        return Progress(covered_to)

    first_day, last_day = span
    # A submission may report days after its stated creation day. Deadlines are then judged as of its last reported day, and it
    # implies no days beyond that.
    judged_on = max(reported.made_on, last_day)
    unreported = list_owed_periods(duty, (covered_to + _DAY, first_day - _DAY))
    has_skipped = any(_find_deadline(duty, period) < judged_on for period in unreported)
    following = list_owed_periods(duty, (last_day + _DAY, judged_on))
    if not any(_find_deadline(duty, period) < judged_on for period in following):
        last_day = max(last_day, _find_last_implied_day(duty, reported))
    return Progress(last_day, unreported if has_skipped else ())


def fill_gap(duty: Duty, gap: Period, reported: ReportedDays) -> list[Period]:
    """Return the periods of a gap that are still missing after a submission, which may have arrived out of order."""
    first_day, last_day = gap
    reported_inside = ReportedDays(
        made_on=reported.made_on,
        dispensed_on=frozenset(day for day in reported.dispensed_on if day <= last_day),
        is_routine=reported.is_routine and not reported.zero_periods,
    )
    progress = advance(duty, first_day - _DAY, reported_inside)
    remaining = [*progress.skipped, (progress.covered_to + _DAY, last_day)]
    owed = []
    for period in remaining:
        owed += list_owed_periods(duty, period, also_excused=reported.zero_periods)
    return owed


def list_owed_periods(duty: Duty, period: Period, *, also_excused: Collection[Period] = ()) -> list[Period]:
    """Return the parts of a period that need a submission.

    Excused days are left out. So is a part without a business day, or for a veterinarian one that is shorter than a week.

    ``due_on`` returns the reporting deadline for a day, so for the day before a part it returns the first day of that part on
    which a submission is needed.
    """
    parts = _subtract(period, [*duty.excused, *also_excused])
    return [part for part in parts if due_on(duty.kind, part[0] - _DAY, duty.policy) <= part[1]]


def _subtract(period: Period, removed: Iterable[Period]) -> list[Period]:
    first_day, last_day = period
    parts = []
    for begins_on, ends_on in sorted(removed):
        if begins_on > last_day:
            break
        if begins_on > first_day:
            parts.append((first_day, begins_on - _DAY))
        if ends_on >= last_day:
            return parts
        first_day = max(first_day, ends_on + _DAY)
    if first_day <= last_day:
        parts.append((first_day, last_day))
    return parts


def _find_span(duty: Duty, reported: ReportedDays, first_day: date) -> Period | None:
    """Return the first and the last day on which the submission reports, from ``first_day`` on, or None."""
    days = [day for day in reported.dispensed_on if day >= first_day]
    if duty.kind == "veterinarian":  # The zero reports of other dispensers count only for their own days.
        for begins_on, ends_on in reported.zero_periods:
            if ends_on >= first_day:
                days += [max(begins_on, first_day), ends_on]
    return (min(days), max(days)) if days else None


def _is_on_time(duty: Duty, covered_to: date, today: date) -> bool:
    """Return whether the dispenser is not overdue on a day."""
    excused = [(begins_on, min(ends_on, today)) for begins_on, ends_on in duty.excused]
    # This moves the last reported day forward over the excused periods that follow it without a gap.
    reached = extend_coverage(duty.kind, covered_to, excused, duty.policy)
    return compute_next_deadline(duty.kind, reached, duty.policy) >= today


def _find_deadline(duty: Duty, owed: Period) -> date:
    """Return the last day on which the first business day of a period, or a veterinarian's week, is reported in time."""
    first_owed_on = due_on(duty.kind, owed[0] - _DAY, duty.policy)
    if duty.kind == "veterinarian":
        return first_owed_on
    return due_on(duty.kind, first_owed_on, duty.policy)


def _find_last_implied_day(duty: Duty, reported: ReportedDays) -> date:
    """Return the last day that a timely submission covers whatever its dates. For a veterinarian, its own day counts."""
    return reported.made_on if duty.kind == "veterinarian" else reported.made_on - _DAY
