"""Courses of treatment, and when a patient's record must be reviewed (rules 51–55).

A course is the union of its supplies. Each supply covers its days and the gap that may follow. So a record can be added to a
course in any order, without the older records. Days are texts (YYYY-MM-DD), as in the tables: they sort like dates.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import date, timedelta
from functools import lru_cache
from operator import attrgetter
from typing import Final

from handlers.program.policy import Policy
from store.reviews.treatments import FUTURE_DUTY, PatientRecord, Treatment

SCHEDULES: Final = frozenset({"II", "III", "IV", "V"})
"""The schedules that raise duties."""

DAY: Final = timedelta(days=1)
_DAY_CHARS = len("YYYY-MM-DD")
_BEGINNING = attrgetter("began_on", "prescribed_on")
_OVERDUE_DAYS_MAX = 3660


@lru_cache(maxsize=16_384)  # the same days again and again
def plus(day: str, days: int) -> str:
    """Return the day that comes so many days after another; outside the calendar its first or last day.

    A record may name any date written. One from the year 1 must not stop the projection for all patients.
    """
    ordinal = date.fromisoformat(day).toordinal() + days
    return date.fromordinal(min(max(ordinal, date.min.toordinal()), date.max.toordinal())).isoformat()


def course_of(patient_id: str, record: PatientRecord, schedule: str, policy: Policy) -> Treatment:
    """Return the course that one record makes alone (rule 54). ``with_reviews`` then adds the reviews.

    A prescription for more than 72 hours is missed until a review in time is found (rule 51), unless it was written before
    the first day of duty, or was hidden from the prescriber.
    """
    needs_review = record.days_supply > policy.review_supply_days_max and record.written_on >= _first_day(policy)
    needs_review &= record.has_duty != FUTURE_DUTY
    filled_on = record.filled_on
    supply_ends_on = plus(filled_on, max(record.days_supply - 1, 0))
    return Treatment(
        patient_id,
        record.prescriber,
        filled_on,
        record.written_on,
        filled_on,
        supply_ends_on,
        plus(supply_ends_on, policy.treatment_gap_days + 1),
        1,
        int(schedule == "V"),
        None,
        None,
        record.written_on if needs_review else "",
    )


def _first_day(policy: Policy) -> str:
    return policy.begins_on.isoformat() if policy.begins_on else ""


def join(courses: Iterable[Treatment]) -> list[Treatment]:
    """Join the courses of one patient and prescriber where one begins before the other has ended (rule 54)."""
    joined: list[Treatment] = []
    for course in sorted(courses, key=_BEGINNING):
        if joined and course.began_on <= joined[-1].ends_on:
            joined[-1] = _continued(joined[-1], course)
        else:
            joined.append(course)
    return joined


def _continued(first: Treatment, second: Treatment) -> Treatment:
    """Return two courses as one. The first does not begin later than the second."""
    longer = first if first.supply_ends_on > second.supply_ends_on else second
    return Treatment(
        *first[:4],
        max(first.last_filled_on, second.last_filled_on),
        longer.supply_ends_on,
        longer.ends_on,
        first.records + second.records,
        first.is_schedule_v_only & second.is_schedule_v_only,
        max(first.reviewed_on or "", second.reviewed_on) if second.reviewed_on else first.reviewed_on,
        None,
        _union(first.missed, second.missed),
    )


def _union(days: str, more: str) -> str:
    """Return two sorted lists of days as one. Mostly all new days come last."""
    if days.endswith(more):  # several drugs of one day
        return days
    if days[-_DAY_CHARS:] < more[:_DAY_CHARS]:
        return f"{days} {more}".strip()
    return " ".join(sorted({*days.split(), *more.split()}))


def with_reviews(course: Treatment, reviewed_on: Collection[str], policy: Policy) -> Treatment:
    """Return the course with its last review, the day when the next one is due, and what was missed (rules 51-53, 55).

    A review counts from the window before the first prescription to the end of the course. A course without a duty, or one that
    ends before the first reminder, has no next review. No review is due before the first day of duty, and a course that began
    earlier counts from that day if it has no review.
    """
    last, missed = course.reviewed_on, course.missed
    for day in reviewed_on:
        if (last or "") < day <= course.ends_on:
            last = day
        # A review is in time on the date written and in the days before it, one by default (rule 51).
        for later in range(policy.review_window_days + 1):
            if (in_time := plus(day, later)) in missed:
                missed = f" {missed}".replace(f" {in_time}", "").lstrip()
    if last and last < min(plus(course.prescribed_on, -policy.review_window_days), course.began_on):
        last = None
    due: str | None = None
    first_day = _first_day(policy)
    if course.ends_on >= first_day and (is_continuous(course) or is_prolonged(course, policy)):
        days = policy.review_days_schedule_v if course.is_schedule_v_only else policy.review_days
        due = max(plus(last or max(course.began_on, first_day), days), first_day)
        if plus(due, -max(policy.review_reminder_days or (0,))) > course.ends_on:
            due = None
    found = last, due, missed
    return course if course[-3:] == found else Treatment._make(course[:-3] + found)


def is_continuous(course: Treatment) -> bool:
    """Tell whether one record has followed another (rule 54)."""
    return course.last_filled_on > course.began_on


def is_prolonged(course: Treatment, policy: Policy) -> bool:
    """Tell whether the supplies span more than 90 days (rule 54)."""
    return course.supply_ends_on >= plus(course.began_on, policy.treatment_prolonged_days)


def reminded_on(today: date, policy: Policy) -> list[date]:
    """Return the due dates that trigger a reminder today at a site with daily delivery (rule 55).

    Nobody is reminded of what has been overdue for ten years.
    """
    ahead = [today + DAY * days for days in policy.review_reminder_days]
    step = policy.review_overdue_days
    overdue = [today - DAY * days for days in range(step, _OVERDUE_DAYS_MAX, step)]
    return sorted({*ahead, *overdue})
