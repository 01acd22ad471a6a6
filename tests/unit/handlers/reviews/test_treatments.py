"""Courses of treatment and their reviews, counted by hand (rules 51–55)."""

from datetime import date, timedelta
from itertools import permutations

import pytest

from handlers.program.policy import Policy
from handlers.reviews.treatments import (
    apply_reviews,
    build_course,
    is_continuous,
    is_prolonged,
    join_courses,
    list_reminder_due_dates,
)
from store.reviews.treatments import PatientRecord, Treatment, to_month_number

POLICY = Policy()
FIRST = date(2026, 1, 1)


def on(day: int) -> str:
    """The day that comes so many days after the first of January."""
    return (FIRST + timedelta(days=day)).isoformat()


def record(day: int, days_supply: int = 30) -> PatientRecord:
    """A record that was filled on a day and written on the same day."""
    return PatientRecord(
        to_month_number(on(day)), "P", on(day), "D", f"{day}", 0, "30", 0, "", "AB1234563", on(day), days_supply, "1", 1
    )


def supply(day: int, days_supply: int = 30, *, schedule: str = "II") -> Treatment:
    """The course that one such record makes alone."""
    return build_course("P", record(day, days_supply), schedule, POLICY)


def due_on(course: Treatment, *reviewed: int) -> str | None:
    """When the next review is due after reviews on these days."""
    return apply_reviews(course, [on(day) for day in reviewed], POLICY).due_on


@pytest.mark.parametrize(("filled", "courses"), [(59, 1), (60, 1), (61, 2)])
def test_rule_54_a_gap_of_more_than_30_days_ends_a_treatment(filled: int, courses: int) -> None:
    """A supply of 30 days from day 0 lasts to day 29. Day 60 comes after 30 days without supply, so it still follows."""
    assert len(join_courses([supply(0), supply(filled)])) == courses


def test_rule_54_a_longer_supply_covers_a_shorter_one() -> None:
    """The gap counts from the last day that any supply covers, not from the last record."""
    (one,) = join_courses([supply(0, 90), supply(10, 5), supply(119)])
    assert (one.began_on, one.records, one.supply_ends_on, one.ends_on) == (on(0), 3, on(148), on(179))


@pytest.mark.parametrize(
    ("supplies", "continuous", "prolonged"),
    [
        pytest.param([supply(0)], False, False, id="one record"),
        pytest.param([supply(0), supply(30)], True, False, id="one follows another"),
        pytest.param([supply(0, 10), supply(0, 20)], False, False, id="two on one day"),
        pytest.param([supply(0, 89)], False, False, id="89 days"),
        pytest.param([supply(0, 90)], False, True, id="90 days"),
        pytest.param([supply(0), supply(30), supply(60), supply(90, 1)], True, True, id="four"),
    ],
)
def test_rule_54_continuous_and_prolonged(supplies: list[Treatment], continuous: bool, prolonged: bool) -> None:
    """A course is continuous once a record follows another, and prolonged once its supplies span at least 90 days."""
    (one,) = join_courses(supplies)
    assert (is_continuous(one), is_prolonged(one, POLICY)) == (continuous, prolonged)


@pytest.mark.parametrize(
    ("schedules", "days"), [("II II", 90), ("IV III", 90), ("V V", 365), ("V IV", 90), ("II V", 90)]
)
def test_rules_52_53_schedule_v_alone_is_reviewed_once_a_year(schedules: str, days: int) -> None:
    """Any record of Schedule II–IV in the course makes it 90 days (rules 52, 53)."""
    (one,) = join_courses(supply(n * 200, 190, schedule=name) for n, name in enumerate(schedules.split()))
    assert due_on(one) == on(days)


def test_rule_55_the_next_review_is_due_after_the_last() -> None:
    """The last review counts, if it was made after the window before the first prescription opened."""
    (one,) = join_courses([supply(0), supply(30), supply(60), supply(90)])
    assert due_on(one) == due_on(one, -2) == on(90)
    assert due_on(one, -2, -1) == on(89)
    assert due_on(one, -1, 0, 40, 20) == on(130)


def test_rule_54_a_treatment_that_ends_before_raises_no_duty() -> None:
    """Two records of ten days end, with the gap, long before the first reminder."""
    (one,) = join_courses([supply(0, 10), supply(10, 10)])
    assert is_continuous(one)
    assert due_on(one) is None


@pytest.mark.parametrize(
    ("days_left", "is_reminded"),
    [(15, False), (14, True), (13, False), (8, False), (7, True), (2, False), (1, True), (0, True), (-1, False), (-6, False),
     (-7, True), (-8, False), (-14, True), (-70, True)],
)  # fmt: skip
def test_rule_55_when_a_reminder_is_sent(days_left: int, is_reminded: bool) -> None:
    """14, 7 and 1 days before, on the day, and weekly while overdue."""
    assert (FIRST + timedelta(days=days_left) in list_reminder_due_dates(FIRST, POLICY)) is is_reminded


@pytest.mark.parametrize(
    ("days_supply", "reviewed", "missed"),
    [
        pytest.param(3, [], False, id="72 hours"),
        pytest.param(4, [], True, id="more"),
        pytest.param(4, [0], False, id="on the date written"),
        pytest.param(4, [-1], False, id="the day before"),
        pytest.param(4, [-2, 1], True, id="too early and too late"),
    ],
)
def test_rule_51_a_review_in_the_window_before(days_supply: int, reviewed: list[int], missed: bool) -> None:
    """More than a 72-hour supply needs a review on the date written or the day before."""
    course = apply_reviews(supply(0, days_supply), [on(day) for day in reviewed], POLICY)
    assert course.missed == (on(0) if missed else "")


def test_rule_107_refills_of_one_prescription_miss_one_review() -> None:
    fills = [build_course("P", record(day)._replace(written_on=on(0)), "IV", POLICY) for day in (0, 30, 60)]
    (course,) = join_courses(fills)
    assert apply_reviews(course, [], POLICY).missed == on(0)


def test_rule_54_records_can_be_added_in_any_order() -> None:
    """Records that are added one by one, in any order, make the courses that they make together."""
    supplies = [supply(day, days) for day, days in ((0, 10), (15, 30), (100, 30), (120, 5), (300, 90))]
    together = join_courses(supplies)
    for order in permutations(supplies):
        courses: list[Treatment] = []
        for one in order:
            courses = join_courses([*courses, one])
        assert courses == together
