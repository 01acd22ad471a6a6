"""Which days a pharmacy owes: weekdays, and the weekend days on which it usually has fills (rule 42)."""

from calendar import SATURDAY
from datetime import date, timedelta

import pytest
from pydantic import ValidationError

from handlers.dispensing.days.coverage import find_missing_periods
from handlers.dispensing.days.deadlines import check_overdue
from handlers.program.policy import Policy
from messages.dispenser import DispenserRegistered
from store.dispensing.dispensers import DispenserHistory
from store.dispensing.reporting_gaps import Gap

DAY = timedelta(days=1)
WEEK = timedelta(weeks=1)


def is_owed(day: date, earlier_weeks: str, *, closing_days=frozenset(), **fields) -> bool:
    """Return whether a pharmacy owes a day after it has reported the day before.

    ``earlier_weeks`` has a character for the same day of each earlier week, oldest first. That is its number of fills, or
    ``?`` for a missing day, or ``x`` for a temporary closing.
    """
    marks = {day - WEEK * weeks: mark for weeks, mark in enumerate(reversed(earlier_weeks), start=1)}
    fills = {earlier - DAY: 1 for earlier in marks}
    fills |= {earlier: int(mark) for earlier, mark in marks.items() if mark in "123456789"}
    pharmacy = DispenserHistory(
        "A", "A", "pharmacy", "A", "", "", "", "", covered_to=day - DAY, closed_on=None, zero_periods=(), fills=fills,
        exemptions=tuple((earlier, earlier) for earlier, mark in marks.items() if mark == "x"),
        gaps=tuple(Gap("A", earlier, earlier, 1, "") for earlier, mark in marks.items() if mark == "?"), **fields,
    )  # fmt: skip
    return any(
        day in missing.days for missing in find_missing_periods(pharmacy, day, Policy(closing_days=closing_days))
    )


@pytest.mark.parametrize(
    ("earlier_weeks", "expected"),
    [
        ("11111111", True),
        ("99909999", False),
        ("09999999", False),
        ("099999999", True),  # The quiet day is more than eight weeks ago.
        ("1111111?", True),
        ("111x1111", True),
        ("111111", True),
        ("11111", False),
        ("33", True),
        ("9", False),
        ("", False),
    ],
)
def test_a_saturday_is_owed_only_if_the_earlier_ones_had_fills(earlier_weeks, expected):
    assert is_owed(date(2026, 9, 26), earlier_weeks) is expected


def test_a_weekday_is_owed_even_if_it_never_has_fills():
    assert is_owed(date(2026, 9, 24), "00000000")


def test_holidays_and_closed_weekdays_are_never_owed():
    assert not is_owed(date(2026, 9, 7), "99999999")
    assert not is_owed(date(2026, 7, 4), "99999999")
    assert not is_owed(date(2026, 9, 26), "99999999", closed_weekdays=(SATURDAY,))


@pytest.mark.parametrize("day", [date(2026, 9, 24), date(2026, 9, 26)], ids=["Thursday", "Saturday"])
def test_the_state_s_own_closing_day_is_not_owed(day):
    assert not is_owed(day, "99999999", closing_days={day})
    assert is_owed(day, "99999999", closing_days={day - DAY, day + DAY})


@pytest.mark.parametrize(
    ("first_day", "last_day", "is_overdue"), [(9, 9, True), (9, 10, False), (10, 11, False), (11, 11, True)]
)
def test_the_follow_up_of_earlier_days_pauses_only_during_an_exemption(first_day, last_day, is_overdue):
    pharmacy = DispenserHistory(
        "A", "A", "pharmacy", "A", "", "", "", "", covered_to=date(2026, 6, 1), closed_on=None, zero_periods=(),
        exemptions=((date(2026, 6, first_day), date(2026, 6, last_day)),),
    )  # fmt: skip
    assert (check_overdue(pharmacy, date(2026, 6, 10), Policy()) is not None) is is_overdue


def test_a_quiet_holiday_does_not_end_the_saturdays_that_are_owed():
    assert is_owed(date(2026, 7, 11), "11111110")


@pytest.mark.parametrize(("go_live_day", "first_owed_days"), [(1, [2]), (14, [14]), (15, [])])
def test_a_veterinarian_s_first_week_begins_on_the_go_live_date(go_live_day, first_owed_days):
    veterinarian = DispenserHistory(
        "A", "A", "veterinarian", "A", "", "", "", "", covered_to=date(2026, 6, 1), closed_on=None, zero_periods=(),
        exemptions=(),
    )  # fmt: skip
    periods = find_missing_periods(veterinarian, date(2026, 6, 20), Policy(begins_on=date(2026, 6, go_live_day)))
    assert [missing.days[0].day for missing in periods] == first_owed_days


def test_closed_weekdays_may_be_abbreviated_but_must_leave_a_business_day():
    def read(*weekdays):
        details = {"dea": "AB1234563", "name": "A", "dispenser_kind": "pharmacy", "contact_email": "a@example.org"}
        return DispenserRegistered(**details, closed_weekdays=weekdays).closed_weekdays

    assert read("Mon", "TUES", "wednesday", "thu") == ("monday", "tuesday", "wednesday", "thursday")
    with pytest.raises(ValidationError, match="at least one day from Monday to Friday"):
        read("mon", "tue", "wed", "thu", "fri")
    with pytest.raises(ValidationError, match="closed_weekdays"):
        read("s")
