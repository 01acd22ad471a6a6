"""When a dispensing must be reported, with holidays, weekends and changes of the clock (rules 40 to 42)."""

from calendar import MONDAY, THURSDAY, TUESDAY
from datetime import date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from handlers.dispensing.days.deadlines import (
    business_days_overdue,
    compute_next_deadline,
    compute_overdue_cutoff,
    due_on,
)
from handlers.program.dates import is_business_day
from handlers.program.policy import Policy
from store.dispensing.dispensers import Kind as DispenserKind
from store.dispensing.dispensers import Period

POLICY = Policy()
DAYS = st.dates(date(2020, 1, 1), date(2032, 12, 31))
KINDS: st.SearchStrategy[DispenserKind] = st.sampled_from(["pharmacy", "practitioner", "veterinarian"])


@pytest.mark.parametrize(
    ("dispensed", "due"),
    [
        ("2026-06-12", "2026-06-15"),  # Friday: Monday
        ("2026-06-13", "2026-06-15"),  # Saturday
        ("2026-04-02", "2026-04-06"),  # the day before Good Friday
        ("2026-02-11", "2026-02-13"),  # the day before Lincoln's Birthday
        ("2026-07-02", "2026-07-06"),  # Independence Day is on a Saturday, observed on Friday
        ("2026-12-24", "2026-12-28"),  # before Christmas on a Friday
        ("2026-11-25", "2026-11-27"),  # before Thanksgiving
        ("2026-03-07", "2026-03-09"),  # the clock goes forward between
        ("2026-10-30", "2026-11-02"),  # the clock goes back between
    ],
)
def test_rule_40_the_next_business_day(dispensed: str, due: str) -> None:
    for kind in ("pharmacy", "practitioner"):
        assert due_on(kind, date.fromisoformat(dispensed), POLICY).isoformat() == due


@given(DAYS)
def test_rule_40_the_deadline_is_the_first_business_day_after(dispensed_on: date) -> None:
    due = due_on("pharmacy", dispensed_on, POLICY)
    assert due > dispensed_on
    assert is_business_day(due, POLICY)
    between = (dispensed_on + timedelta(days=n) for n in range(1, (due - dispensed_on).days))
    assert not any(is_business_day(day, POLICY) for day in between)
    assert (due - dispensed_on).days <= 5


@given(DAYS)
def test_rule_41_exactly_seven_days_after_is_in_time(day: date) -> None:
    """Seven calendar days, also over holidays."""
    assert (
        due_on("veterinarian", day, POLICY)
        == compute_next_deadline("veterinarian", day, POLICY)
        == day + timedelta(days=7)
    )


@given(DAYS, KINDS)
def test_rule_42_a_dispenser_is_overdue_if_it_reported_only_up_to_that_day(today: date, kind: DispenserKind) -> None:
    """If it reported one day more, it is not."""
    cover = compute_overdue_cutoff(kind, today, POLICY)
    assert compute_next_deadline(kind, cover, POLICY) < today
    assert compute_next_deadline(kind, cover + timedelta(days=1), POLICY) >= today


@given(DAYS, st.integers(1, 40))
def test_rule_42_business_days_are_counted_from_the_day_after(due: date, later: int) -> None:
    today = due + timedelta(days=later)
    before = business_days_overdue(due, today - timedelta(days=1), POLICY)
    assert business_days_overdue(due, today, POLICY) - before == is_business_day(today, POLICY)


def june(day: int) -> date:
    """Return a day of June 2026. The 1st, 8th and 15th are Mondays. Friday the 19th is a holiday."""
    return date(2026, 6, day)


@pytest.mark.parametrize(
    ("kind", "dispensed_on", "closed_weekdays", "due"),
    [
        ("pharmacy", 12, (MONDAY,), 16),
        ("pharmacy", 12, (MONDAY, TUESDAY), 17),
        ("pharmacy", 12, (TUESDAY,), 15),
        ("pharmacy", 17, (THURSDAY,), 22),  # The next day is a holiday.
        ("veterinarian", 8, (MONDAY,), 15),
    ],
)
def test_rule_40_a_deadline_on_a_closed_weekday_moves_except_for_a_veterinarian(
    kind, dispensed_on, closed_weekdays, due
):
    assert due_on(kind, june(dispensed_on), POLICY, closed_weekdays) == june(due)


@pytest.mark.parametrize(
    ("exempt", "days"), [([], 5), ([(15, 16)], 3), ([(13, 14)], 5), ([(1, 30)], 0), ([(15, 15), (15, 17)], 2)]
)
def test_rule_43_days_of_an_exemption_do_not_count(exempt: list[tuple[int, int]], days: int) -> None:
    """Between Friday the 12th and Monday the 22nd are five business days."""
    given: list[Period] = [(june(begins), june(ends)) for begins, ends in exempt]
    assert business_days_overdue(june(12), june(22), POLICY, given) == days


def test_rule_40_a_day_is_the_programmes_day() -> None:
    """23:59:59 in Hartford is in time, although it is the next day in UTC."""
    zone = ZoneInfo("America/New_York")
    for due in (date(2026, 6, 15), date(2026, 12, 14)):
        last = datetime(due.year, due.month, due.day, 23, 59, 59, tzinfo=zone)
        assert POLICY.local_date(last.astimezone(ZoneInfo("UTC"))) == due
        assert POLICY.local_date(last + timedelta(seconds=1)) == due + timedelta(days=1)
