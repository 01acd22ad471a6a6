"""Business days and help desk hours (rules 40, 72, 74)."""

from datetime import UTC, date, datetime

import pytest

from handlers.program.dates import help_desk_is_open, is_business_day, next_business_day, next_help_desk_opening
from handlers.program.policy import Policy

POLICY = Policy()


@pytest.mark.parametrize(
    ("day", "expected"),
    [
        pytest.param(date(2026, 4, 3), False, id="Good Friday is a holiday in Connecticut"),
        pytest.param(date(2026, 2, 12), False, id="Lincoln's Birthday too"),
        pytest.param(date(2026, 7, 3), False, id="July 4 on a Saturday is observed on Friday"),
        pytest.param(date(2026, 11, 24), True, id="an ordinary Tuesday"),
        pytest.param(date(2026, 11, 28), False, id="Saturday"),
    ],
)
def test_rule_40_weekends_and_holidays_are_no_business_days(day: date, expected: bool) -> None:
    assert is_business_day(day, POLICY) is expected


def test_rule_40_the_next_business_day() -> None:
    assert next_business_day(date(2026, 11, 20), POLICY) == date(2026, 11, 23)
    assert next_business_day(date(2026, 11, 25), POLICY) == date(2026, 11, 27)


@pytest.mark.parametrize(
    ("moment", "is_open"),
    [
        pytest.param(datetime(2026, 11, 24, 13, 0, tzinfo=UTC), True, id="8:00 sharp in winter"),
        pytest.param(datetime(2026, 11, 24, 12, 59, 59, tzinfo=UTC), False, id="one second before"),
        pytest.param(datetime(2026, 11, 24, 22, 0, tzinfo=UTC), False, id="17:00 sharp"),
        pytest.param(datetime(2026, 7, 6, 12, 0, tzinfo=UTC), True, id="8:00 in summer"),
        pytest.param(datetime(2026, 11, 26, 15, 0, tzinfo=UTC), False, id="Thanksgiving"),
    ],
)
def test_rule_72_help_desk_hours(moment: datetime, is_open: bool) -> None:
    assert help_desk_is_open(moment, POLICY) is is_open
    assert (next_help_desk_opening(moment, POLICY) is None) is is_open


def test_rule_74_the_next_opening_is_on_a_business_day() -> None:
    eve = datetime(2026, 11, 26, 1, 0, tzinfo=UTC)
    friday = datetime(2026, 11, 27, 23, 0, tzinfo=UTC)
    opening, after = next_help_desk_opening(eve, POLICY), next_help_desk_opening(friday, POLICY)
    assert opening is not None
    assert after is not None
    assert (opening.date(), opening.hour) == (date(2026, 11, 27), 8)
    assert after.date() == date(2026, 11, 30)


def test_a_programme_can_have_more_closing_days() -> None:
    closed = Policy(closing_days=frozenset({date(2026, 11, 24)}))
    assert not is_business_day(date(2026, 11, 24), closed)
