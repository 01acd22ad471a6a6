"""Decide which days a dispenser still has to report (rules 41 to 43).

A day is reported only by evidence about that day: an accepted record that was filled or sold on it, a zero report, or an
exemption. ``pickup.py`` has the exception for busy pharmacies. Reminders, tasks, lists and patient reports all get the missing
days from ``find_missing_periods``.

* A *stretch* is a run of days without evidence. A caller's ``excused`` periods count as evidence too.
* A day of a stretch is *owed* unless the dispenser was closed (``is_closed``), or it is a weekend day on which it does not
  usually dispense. A veterinarian owes a stretch only if that is as long as its reporting interval.
* ``covered_to`` is the last day that a dispenser has reported. A *gap* is a stored period of owed days before that day.
"""

from calendar import SATURDAY
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import groupby
from statistics import fmean
from typing import Final, NamedTuple

from handlers.program.dates import describe_periods, format_count, is_business_day
from handlers.program.policy import Policy
from store.dispensing.dispensers import DispenserHistory, Period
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
    dispenser: DispenserHistory, through: date, policy: Policy, *, excused: Sequence[Period] = ()
) -> list[MissingPeriod]:
    """Return what a dispenser has not reported up to a day, oldest first. The ``excused`` periods count as reported."""
    # Any other day up to ``covered_to`` is known to be reported or not owed.
    open_periods = [*(gap.period for gap in dispenser.gaps), (dispenser.covered_to + _DAY, through)]
    missing = []
    for first_day, last_day in open_periods:
        from_on, to_on = max(first_day, policy.first_day), min(last_day, through)
        for stretch in list_periods_without_evidence(dispenser, from_on, to_on, excused):
            if owed_days := _select_owed_days(dispenser, stretch, policy):
                missing.append(MissingPeriod(owed_days))
    return missing


def find_periods_to_store(
    dispenser: DispenserHistory, period: Period, policy: Policy, *, excused: Sequence[Period], is_stored: bool
) -> list[Period]:
    """Return the parts of a period to store as gaps. ``is_stored`` says that the period is a gap already.

    A mistaken setting must not destroy a gap. For example, if March 3 is entered as a closing day of the office, a gap on March 3
    is still stored. ``find_missing_periods`` hides it until the setting is corrected. The same goes for the go-live date, and for
    a veterinarian's stored gap that is shorter than the present reporting interval.
    """
    stretches = list_periods_without_evidence(dispenser, *period, excused)
    is_unchanged_gap = is_stored and stretches == [period]
    gaps = []
    for stretch in stretches:
        if days := _select_days_to_store(dispenser, stretch, policy, is_unchanged_gap=is_unchanged_gap):
            gaps.append(MissingPeriod(days).period)
    return gaps


def list_periods_without_evidence(
    dispenser: DispenserHistory, first_day: date, last_day: date, excused: Sequence[Period]
) -> list[Period]:
    """Return the stretches in a period, whether or not their days are owed."""

    def lacks_evidence(day: date) -> bool:
        return not (_is_reported(dispenser, day) or is_within(day, excused))

    runs = groupby(iter_days(first_day, last_day), lacks_evidence)
    stretches = [list(days) for is_stretch, days in runs if is_stretch]
    return [(days[0], days[-1]) for days in stretches]


def is_closed(dispenser: DispenserHistory, day: date, policy: Policy) -> bool:
    """Return whether a dispenser need not report a day, even if it usually has fills on that day of the week."""
    is_closed_by_settings = day < policy.first_day or day in policy.closing_days
    return is_closed_by_settings or _is_day_off(dispenser, day, policy)


def find_last_day_before(dispenser: DispenserHistory, missing: MissingPeriod, policy: Policy) -> date:
    """Return the "Reported through" date before a missing period. Days off without a record may have been lost with it."""
    day = missing.days[0] - _DAY
    while not _is_reported(dispenser, day) and (
        not is_business_day(day, policy) or day.weekday() in dispenser.closed_weekdays
    ):
        day -= _DAY
    return day


def find_last_reported_day(dispenser: DispenserHistory, today: date, policy: Policy) -> date:
    """Return the last day of a dispenser's submissions, or of an exemption or zero report that follows without a gap."""
    yesterday = today - _DAY
    later_missing = find_missing_periods(dispenser, yesterday, policy, excused=[(date.min, dispenser.covered_to)])
    complete_to = later_missing[0].days[0] - _DAY if later_missing else yesterday
    periods = [*dispenser.zero_periods, *dispenser.exemptions]
    last_days = [min(last_day, complete_to) for first_day, last_day in periods if first_day <= complete_to]
    return max([dispenser.covered_to, *last_days])


def estimate_daily_fills(dispenser: DispenserHistory) -> float:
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


def _is_reported(dispenser: DispenserHistory, day: date) -> bool:
    return day in dispenser.fills or is_within(day, (*dispenser.zero_periods, *dispenser.exemptions))


def _select_owed_days(dispenser: DispenserHistory, stretch: Period, policy: Policy) -> list[date]:
    if dispenser.kind == "veterinarian":
        interval_days = policy.veterinarian_report_days
        return _select_veterinarian_days(dispenser, stretch, interval_days, go_live_on=policy.first_day)
    open_days = (day for day in iter_days(*stretch) if not is_closed(dispenser, day, policy))
    return [day for day in open_days if _is_usual_day(dispenser, day, policy)]


def _select_days_to_store(
    dispenser: DispenserHistory, stretch: Period, policy: Policy, *, is_unchanged_gap: bool
) -> list[date]:
    """Return the days that would be owed without a go-live date and the office's closing days."""
    if dispenser.kind == "veterinarian":
        interval_days = 1 if is_unchanged_gap else policy.veterinarian_report_days
        return _select_veterinarian_days(dispenser, stretch, interval_days, go_live_on=date.min)
    open_days = (day for day in iter_days(*stretch) if not _is_day_off(dispenser, day, policy))
    return [day for day in open_days if _is_usual_day(dispenser, day, policy)]


def _select_veterinarian_days(
    dispenser: DispenserHistory, stretch: Period, interval_days: int, *, go_live_on: date
) -> list[date]:
    """Return the days that a veterinarian owes of a stretch, which are none if it is shorter than the reporting interval.

    A stretch that a later submission has skipped may be one day shorter. For example, the week of March 2 to 8 is not reported on
    time. A late submission with a fill on March 8 leaves six days, and those are still owed.
    """
    first_day, last_day = stretch
    days = list(iter_days(first_day, last_day))
    if last_day == dispenser.last_closed_on:  # The closing has cut this week short.
        return days
    neighbors = (first_day - _DAY, last_day + _DAY)
    is_skipped = last_day < dispenser.covered_to and all(
        day >= go_live_on and _has_duty(dispenser, day) for day in neighbors
    )
    days_min = interval_days - 1 if is_skipped else interval_days
    if len(days) < days_min:
        return []
    return [day for day in days if day <= (dispenser.closed_on or date.max)]


def _is_usual_day(dispenser: DispenserHistory, day: date, policy: Policy) -> bool:
    """Return whether a day is a weekday, or the dispenser had records on the same day of all recent weekends."""
    if day.weekday() < SATURDAY:
        return True
    earlier_days = [day - timedelta(weeks=weeks) for weeks in range(1, WEEKS_COMPARED + 1)]
    # A day with sales but no fills counts as one fill, because the dispenser was open.
    fills = [max(dispenser.fills[earlier], 1) for earlier in earlier_days if earlier in dispenser.fills]
    if len(fills) < _WEEKEND_DAYS_MIN or sum(fills) < _WEEKEND_FILLS_MIN:
        return False
    return not any(_was_quiet(dispenser, earlier, policy) for earlier in earlier_days)


def _was_quiet(dispenser: DispenserHistory, day: date, policy: Policy) -> bool:
    """Return whether a day is known to have had no records, although the dispenser was not closed."""
    if day in dispenser.fills:
        return False
    is_in_known_period = min(dispenser.fills) <= day <= dispenser.covered_to
    is_missing = is_within(day, (gap.period for gap in dispenser.gaps))
    return is_in_known_period and not is_missing and not is_closed(dispenser, day, policy)


def _is_day_off(dispenser: DispenserHistory, day: date, policy: Policy) -> bool:
    return day in policy.holidays or day.weekday() in dispenser.closed_weekdays or not _has_duty(dispenser, day)


def _has_duty(dispenser: DispenserHistory, day: date) -> bool:
    """Return whether a dispenser is in business on a day, and not exempt."""
    return day <= (dispenser.closed_on or date.max) and not is_within(day, dispenser.exemptions)


def is_within(day: date, periods: Iterable[Period]) -> bool:
    """Return whether a day lies in one of these periods."""
    return any(first_day <= day <= last_day for first_day, last_day in periods)


def iter_days(first_day: date, last_day: date) -> Iterator[date]:
    """Yield the days of a period, including its first and last one."""
    return map(date.fromordinal, range(first_day.toordinal(), last_day.toordinal() + 1))
