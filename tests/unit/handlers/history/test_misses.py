"""Searches for new patients are ordinary work, but guessing and screening are not (rule 115)."""

from datetime import timedelta

import pytest

from handlers.history.auditing.misses import Miss, find_guessing_hours, find_screening_days
from handlers.program.policy import Policy
from tests.helpers.records import NOW


def misses(people, at=NOW):
    return [Miss(at, (f"name {name}",), f"date {born_on}") for name, born_on in people]


def different(count):
    return [(number, number) for number in range(count)]


@pytest.mark.parametrize(
    ("people", "is_guessing"),
    [
        (different(100), False),
        (different(30) * 2, False),  # The schedule was checked twice.
        ([(f"{number} {spelling}", number) for number in range(10) for spelling in range(4)], False),
        ([(0, born_on) for born_on in range(19)] + different(50)[20:], False),
        ([(0, 0)] * 20, False),
        ([(0, born_on) for born_on in range(5)] * 4, False),
        ([(0, born_on) for born_on in range(20)], True),
        ([(name, 0) for name in range(20)], True),
        ([(name, f"{name} {born_on}") for name in range(4) for born_on in range(5)], True),
    ],
)
def test_only_variations_of_a_name_or_birth_date_are_guesses(people, is_guessing):
    assert list(find_guessing_hours(misses(people))) == ([NOW] if is_guessing else [])


def test_more_people_than_a_full_schedule_in_one_day_are_listed_once():
    tomorrow = NOW + timedelta(days=1)
    assert (
        list(find_screening_days(misses(different(100) * 2) + misses(different(200)[100:], tomorrow), Policy())) == []
    )
    assert list(find_screening_days(misses(different(150) * 2), Policy())) == [NOW]
