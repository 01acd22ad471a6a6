"""The ways in which dispensers that follow the rules report their fills."""

from calendar import FRIDAY, MONDAY, SATURDAY, SUNDAY
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from random import Random
from typing import Any

from bench.warnings.notifications.pharmacies import Fill, Pharmacy, Submission, is_business_day, is_holiday
from bench.warnings.notifications.script import EVENING_HOUR, NIGHTLY_FILE_HOUR, OFFICE_HOUR, to_date

_MORNING_HOUR = 10
"""This is after the daily jobs, which therefore have not seen the morning's file."""
PICKUP_DELAYS = (0, 0, 0, 0, 0, 0, 1, 1, 2, 5)

_FillsByDay = Mapping[int, list[Fill]]


@dataclass(frozen=True)
class Routine:
    """How a dispenser works and reports."""

    name: str
    report: Callable[[Routine, _FillsByDay], Iterator[Submission]]
    """Yields the submissions for the fills of each open day."""
    closed_weekdays: Sequence[int] = ()
    """A dispenser that closes on some weekday also closes on holidays."""
    daily_fills: Sequence[int] = (1, 2)
    """The number of fills on an open day is one of these. It is small to keep the benchmark quick."""
    weekend_fills: Sequence[int] = ()
    """The same for Saturdays and Sundays, if they differ."""
    registration: dict[str, Any] = field(default_factory=dict)

    def is_open(self, day: int) -> bool:
        """Return whether the dispenser is open on a day."""
        return not self.closed_weekdays or not (to_date(day).weekday() in self.closed_weekdays or is_holiday(day))

    def find_open_day_after(self, day: int) -> int:
        """Return the next day on which the dispenser is open."""
        return next(filter(self.is_open, count(day + 1)))

    def make_pharmacy(self, number: int, days: range, chance: Random) -> Pharmacy:
        """Return a dispenser that follows this routine without an incident."""
        fills_by_day = self._dispense(days, chance)
        submissions = [submission for submission in self.report(self, fills_by_day) if submission.day in days]
        fills = {fill for submission in submissions for fill in submission.fills}
        return Pharmacy(number, self.name, days, submissions, fills, registration=self.registration)

    def _dispense(self, days: range, chance: Random) -> _FillsByDay:
        numbers = count(1)
        fills_by_day = {}
        for day in filter(self.is_open, days):
            is_weekend = to_date(day).weekday() >= SATURDAY
            fill_count = chance.choice(self.weekend_fills if is_weekend and self.weekend_fills else self.daily_fills)
            fills_by_day[day] = [Fill(next(numbers), day) for _ in range(fill_count)]
        return fills_by_day


def _find_deadline(day: int) -> int:
    return next(filter(is_business_day, count(day + 1)))


def _report_after_midnight(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    return (Submission(day + 1, NIGHTLY_FILE_HOUR, fills) for day, fills in fills_by_day.items() if fills)


def _report_at_closing_time(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    return (Submission(day, EVENING_HOUR, fills) for day, fills in fills_by_day.items() if fills)


def _report_next_morning(routine: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    for day, fills in fills_by_day.items():
        yield Submission(routine.find_open_day_after(day), _MORNING_HOUR, fills)


def _report_at_the_deadline(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    fills_by_deadline = defaultdict(list)
    for day, fills in fills_by_day.items():
        fills_by_deadline[_find_deadline(day)] += fills
    return (Submission(deadline, EVENING_HOUR, fills) for deadline, fills in fills_by_deadline.items())


def _report_last_three_days(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    for day in fills_by_day:
        window = [fill for earlier_day in range(day - 2, day + 1) for fill in fills_by_day.get(earlier_day, ())]
        yield Submission(day + 1, NIGHTLY_FILE_HOUR, window)


def _report_at_pickup(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    """Report the fills that were picked up each day. Six in ten are picked up on the day on which they are filled."""
    fills_by_pickup = defaultdict(list)
    for day, fills in fills_by_day.items():
        for fill in fills:
            sold_day = day + PICKUP_DELAYS[fill.number * 3 % len(PICKUP_DELAYS)]
            fills_by_pickup[sold_day].append(replace(fill, sold_day=sold_day))
    return (Submission(day + 1, NIGHTLY_FILE_HOUR, fills) for day, fills in sorted(fills_by_pickup.items()))


def _report_at_pickup_without_date(routine: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    for submission in _report_at_pickup(routine, fills_by_day):
        yield replace(submission, fills=[replace(fill, sold_day=None) for fill in submission.fills])


def _report_at_pickup_except_sundays(routine: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    """Fill on every day, but keep the counter closed on Sundays."""
    for submission in _report_at_pickup(routine, fills_by_day):
        if to_date(submission.day).weekday() == MONDAY:
            fills = [replace(fill, sold_day=submission.day) for fill in submission.fills]
            yield replace(submission, day=submission.day + 1, fills=fills)
        else:
            yield submission


def _report_at_delivery(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    """Deliver every fill on the next morning, and report it on that day."""
    for day, fills in fills_by_day.items():
        yield Submission(day + 1, OFFICE_HOUR, [replace(fill, sold_day=day + 1) for fill in fills])


def _report_in_real_time(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    for day, fills in fills_by_day.items():
        yield from (Submission(day, OFFICE_HOUR, [fill], is_single_record=True) for fill in fills)


def _report_friday_evening_and_mornings(routine: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    for day, fills in fills_by_day.items():
        if to_date(day).weekday() == FRIDAY:
            yield Submission(day, EVENING_HOUR, fills)
        else:
            yield Submission(routine.find_open_day_after(day), _MORNING_HOUR, fills)


def _report_fills_or_zero(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    for day, fills in fills_by_day.items():
        yield Submission(_find_deadline(day), OFFICE_HOUR, fills, range(0) if fills else range(day, day + 1))


def _report_on_fridays(_: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    """Report every seven days, even on a holiday, with the fills up to the day before."""
    fills_by_friday = defaultdict(list)
    for day, fills in fills_by_day.items():
        fills_by_friday[day + 1 + (FRIDAY - to_date(day + 1).weekday()) % 7] += fills
    for friday, fills in fills_by_friday.items():
        yield Submission(friday, OFFICE_HOUR, fills, range(0) if fills else range(friday - 7, friday))


def _report_wednesdays_only(routine: Routine, fills_by_day: _FillsByDay) -> Iterator[Submission]:
    wednesdays = {day: fills for day, fills in fills_by_day.items() if to_date(day).weekday() == 2}
    return _report_at_closing_time(routine, wednesdays)


_WEEKEND = (SATURDAY, SUNDAY)
AFTER_MIDNIGHT = Routine("after midnight", _report_after_midnight)
AT_CLOSING_TIME = Routine("at closing time", _report_at_closing_time)
ROLLING_WINDOW = Routine("a rolling window of three days", _report_last_three_days)
BUSY = Routine("after midnight, 30 fills a week", _report_after_midnight, daily_fills=(3, 4, 5, 6))
SMALL_AT_PICKUP = Routine("at pickup, with a date sold", _report_at_pickup, daily_fills=(3, 4, 5))
ROUTINES = (
    AFTER_MIDNIGHT,
    AT_CLOSING_TIME,
    ROLLING_WINDOW,
    Routine("the next morning", _report_next_morning, closed_weekdays=(SUNDAY,)),
    Routine("at the deadline", _report_at_the_deadline, daily_fills=(3, 4, 5)),
    SMALL_AT_PICKUP,
    Routine("at pickup, without a date sold", _report_at_pickup_without_date, daily_fills=(3, 4, 5)),
    Routine("single records in real time", _report_in_real_time),
    Routine("Friday evening and weekday mornings", _report_friday_evening_and_mornings, closed_weekdays=_WEEKEND),
    Routine(
        "closed on Sunday and Monday",
        _report_next_morning,
        closed_weekdays=(SUNDAY, MONDAY),
        registration={"closed_weekdays": ["sunday", "monday"]},
    ),
    Routine("no fills on half of the weekend days", _report_after_midnight, weekend_fills=(0, 1)),
    Routine("a few fills a week", _report_fills_or_zero, closed_weekdays=_WEEKEND, daily_fills=(0, 1)),
    Routine(
        "a weekly veterinarian",
        _report_on_fridays,
        closed_weekdays=_WEEKEND,
        daily_fills=(0, 1),
        registration={"dispenser_kind": "veterinarian"},
    ),
)
BUSY_AT_PICKUP = Routine("at pickup, 12 fills a day", _report_at_pickup, daily_fills=range(9, 16))
ROUTINES_WITH_DATES_SOLD = (
    BUSY_AT_PICKUP,
    SMALL_AT_PICKUP,
    replace(BUSY_AT_PICKUP, name="at pickup, with quiet weekends", weekend_fills=(0, 1, 2)),
    replace(BUSY_AT_PICKUP, name="at pickup, with no sales on Sundays", report=_report_at_pickup_except_sundays),
    replace(BUSY_AT_PICKUP, name="delivered the next day", report=_report_at_delivery, closed_weekdays=_WEEKEND),
)
ROUTINES_WITHOUT_ZERO_REPORTS = (
    Routine("one fill a week", _report_wednesdays_only, closed_weekdays=_WEEKEND, daily_fills=(1,)),
    Routine("a few fills a week", _report_at_closing_time, closed_weekdays=_WEEKEND, daily_fills=(0, 1)),
)
"""These small pharmacies send every fill, but break the rule about zero reports."""
