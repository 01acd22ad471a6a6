"""Decide which days a dispenser still has to report (rules 41 to 43).

A day is reported only by evidence about that day: an accepted record that was filled or sold on it, a zero report, or an
exemption. ``pickup.py`` has the exception for busy pharmacies. Reminders, tasks, lists and patient reports all get the missing
days from ``find_missing_periods``.
"""

from __future__ import annotations

from calendar import SATURDAY
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import groupby
from statistics import fmean
from typing import Final, NamedTuple

from handlers.program.dates import describe_periods, format_count, is_business_day
from handlers.program.policy import Policy
from store.dispensing.dispensers import OverdueDispenser, Period
from store.dispensing.reported_days import WEEKS_COMPARED

_DAY: Final = timedelta(days=1)
_WEEKEND_DAYS_MIN: Final = 2
_WEEKEND_FILLS_MIN: Final = 6
"""A new pharmacy has few weekends to compare, and a handful of fills could fall on all of them by chance."""
_PERIODS_NAMED: Final = 3
"""More periods would not fit into a sentence that a prescriber reads at a glance."""


@dataclass(frozen=True, slots=True)
class ReportedDays:
    """What one submission says about one dispenser's days."""

    made_on: date
    """The day on which the submission was created."""
    dispensed_on: frozenset[date] = frozenset()
    """The days on which its accepted records were filled or sold."""
    zero_periods: tuple[Period, ...] = ()
    """The periods of its zero reports."""
    is_routine: bool = False
    """Whether it counts as a veterinarian's weekly submission, because it has a zero report or a fill that was not stored yet."""
    new_fills: Mapping[date, int] = field(default_factory=dict, hash=False)
    """The number of its records that were not stored yet, by their date filled."""
    new_sales: Mapping[date, int] = field(default_factory=dict, hash=False)
    """The number of the same records by their date sold, or else their date filled."""
    only_filled_on: frozenset[date] = frozenset()
    """The days of ``dispensed_on`` whose records were all sold on other days."""
    voided_fills: Mapping[date, int] = field(default_factory=dict, hash=False)
    """The number of stored records that it has voided, by their date filled."""


class MissingPeriod(NamedTuple):
    """The owed days between two reported days. It may enclose days that are not owed, such as a weekend."""

    days: Sequence[date]

    @property
    def period(self) -> Period:
        """Return the first and the last owed day."""
        return self.days[0], self.days[-1]


def find_missing_periods(
    dispenser: OverdueDispenser, through: date, policy: Policy, *, excused: Sequence[Period] = ()
) -> list[MissingPeriod]:
    """Return what a dispenser has not reported up to a day, oldest first. The ``excused`` periods count as reported."""
    # Any other day up to ``covered_to`` is known to be reported or not owed.
    open_periods = [*(gap.period for gap in dispenser.gaps), (dispenser.covered_to + _DAY, through)]
    missing = []
    for first_day, last_day in open_periods:
        from_on, to_on = max(first_day, policy.first_day), min(last_day, through)
        for period in list_periods_without_evidence(dispenser, from_on, to_on, excused):
            if owed := _select_owed_days(dispenser, list(iter_days(*period)), policy, duty=policy):
                missing.append(MissingPeriod(owed))
    return missing


def find_periods_to_store(
    dispenser: OverdueDispenser, period: Period, policy: Policy, *, excused: Sequence[Period], is_stored: bool
) -> list[Period]:
    """Return the parts of a period that are gaps, or would be without the go-live date and the office's closing days.

    These settings apply only when gaps are read, so a wrong value destroys nothing. For the same reason, a veterinarian's gap
    that ``is_stored`` stays until one of its days is reported, even if the reporting interval is longer now.
    """
    stretches = list_periods_without_evidence(dispenser, *period, excused)
    settings: dict[str, object] = {"begins_on": None, "closing_days": frozenset()}
    if is_stored and stretches == [period]:
        settings["veterinarian_report_days"] = 1
    duty = policy.model_copy(update=settings)
    owed_days = (_select_owed_days(dispenser, list(iter_days(*stretch)), policy, duty=duty) for stretch in stretches)
    return [MissingPeriod(days).period for days in owed_days if days]


def list_periods_without_evidence(
    dispenser: OverdueDispenser, first_day: date, last_day: date, excused: Sequence[Period]
) -> list[Period]:
    """Return the runs of days that are neither reported nor ``excused``, whether or not they are owed."""

    def is_reported(day: date) -> bool:
        return _is_reported(dispenser, day) or is_within(day, excused)

    runs = [
        list(days) for has_evidence, days in groupby(iter_days(first_day, last_day), is_reported) if not has_evidence
    ]
    return [(days[0], days[-1]) for days in runs]


def is_closed(dispenser: OverdueDispenser, day: date, policy: Policy) -> bool:
    """Return whether a dispenser need not report a day, even if it usually has fills on that day of the week."""
    is_holiday = day in policy.holidays or day in policy.closing_days
    return is_holiday or day.weekday() in dispenser.closed_weekdays or _has_no_duty(dispenser, day, policy)


def find_last_day_before(dispenser: OverdueDispenser, missing: MissingPeriod, policy: Policy) -> date:
    """Return the "Reported through" date before a missing period. Days off without a record may have been lost with it."""
    day = missing.days[0] - _DAY
    while not _is_reported(dispenser, day) and (
        not is_business_day(day, policy) or day.weekday() in dispenser.closed_weekdays
    ):
        day -= _DAY
    return day


def find_last_reported_day(dispenser: OverdueDispenser, today: date, policy: Policy) -> date:
    """Return the last day of a dispenser's submissions, or of an exemption or zero report that follows without a gap."""
    yesterday = today - _DAY
    missing = find_missing_periods(dispenser, yesterday, policy, excused=[(date.min, dispenser.covered_to)])
    limit = missing[0].days[0] - _DAY if missing else yesterday
    periods = [*dispenser.zero_periods, *dispenser.exemptions]
    return max([dispenser.covered_to, *(min(last_day, limit) for first_day, last_day in periods if first_day <= limit)])


def estimate_daily_fills(dispenser: OverdueDispenser) -> float:
    """Return the average number of fills on the days that have any. It is 0 if no such day is known.

    The days before each missing period count, so that a trickle after a silence does not hide the earlier volume. The most recent
    weeks count alone if the dispenser has grown.
    """
    counts = {day: count for day, count in dispenser.fills.items() if count > 0}
    if not counts:
        return 0
    recent_from = max(counts) - timedelta(weeks=WEEKS_COMPARED)
    recent_counts = [count for day, count in counts.items() if day > recent_from]
    return max(fmean(counts.values()), fmean(recent_counts))


def summarize_periods(missing: Sequence[MissingPeriod]) -> str:
    """Name the most recent periods, and count the days of the others."""
    dates = describe_periods(recent.period for recent in missing[-_PERIODS_NAMED:])
    earlier_days = sum(len(earlier.days) for earlier in missing[:-_PERIODS_NAMED])
    return f"{dates}, as well as {format_count(earlier_days, 'earlier day')}" if earlier_days else dates


def _is_reported(dispenser: OverdueDispenser, day: date) -> bool:
    return day in dispenser.fills or is_within(day, (*dispenser.zero_periods, *dispenser.exemptions))


def _select_owed_days(dispenser: OverdueDispenser, stretch: list[date], policy: Policy, *, duty: Policy) -> list[date]:
    """Return the days that are owed among consecutive days without evidence.

    ``duty`` decides which of these days are excused, and ``policy`` which earlier weekends show the dispenser's habits.
    """
    if dispenser.kind != "veterinarian":
        return [day for day in stretch if not is_closed(dispenser, day, duty) and _is_usual_day(dispenser, day, policy)]
    if stretch[-1] == dispenser.last_closed_on:  # The closing has cut this week short.
        return stretch
    # A veterinarian owes only whole weeks. If a late submission skipped a week, it may still have its last day.
    neighbors = (stretch[0] - _DAY, stretch[-1] + _DAY)
    is_skipped = stretch[-1] < dispenser.covered_to and not any(_has_no_duty(dispenser, day, duty) for day in neighbors)
    if len(stretch) < duty.veterinarian_report_days - (1 if is_skipped else 0):
        return []
    return [day for day in stretch if day <= (dispenser.closed_on or date.max)]


def _is_usual_day(dispenser: OverdueDispenser, day: date, policy: Policy) -> bool:
    """Return whether a day is a weekday, or the dispenser had records on the same day of all recent weekends.

    Weekends that tell nothing are left out: those before its first record, those that are missing, and closed ones.
    """
    if day.weekday() < SATURDAY:
        return True
    earlier_days = [day - timedelta(weeks=weeks) for weeks in range(1, WEEKS_COMPARED + 1)]
    fills = [dispenser.fills[earlier] for earlier in earlier_days if earlier in dispenser.fills]
    if len(fills) < _WEEKEND_DAYS_MIN or sum(max(count, 1) for count in fills) < _WEEKEND_FILLS_MIN:
        return False
    known_period = (min(dispenser.fills), dispenser.covered_to)
    gaps = [gap.period for gap in dispenser.gaps]
    quiet_days = [earlier for earlier in earlier_days if earlier not in dispenser.fills]
    return all(
        not is_within(quiet, [known_period]) or is_within(quiet, gaps) or is_closed(dispenser, quiet, policy)
        for quiet in quiet_days
    )


def _has_no_duty(dispenser: OverdueDispenser, day: date, policy: Policy) -> bool:
    return not policy.first_day <= day <= (dispenser.closed_on or date.max) or is_within(day, dispenser.exemptions)


def is_within(day: date, periods: Iterable[Period]) -> bool:
    """Return whether a day lies in one of these periods."""
    return any(first_day <= day <= last_day for first_day, last_day in periods)


def iter_days(first_day: date, last_day: date) -> Iterator[date]:
    """Yield the days of a period, including its first and last one."""
    return map(date.fromordinal, range(first_day.toordinal(), last_day.toordinal() + 1))
