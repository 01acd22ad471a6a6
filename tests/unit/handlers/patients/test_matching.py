"""The variants of one made-up person are found, and only equal facts release a report (rules 82, 83)."""

import pytest

from handlers.patients.matching import (
    POINTS_MIN,
    Names,
    PatientQuery,
    birth_date_points,
    is_exact_match,
    score_animal,
)
from handlers.patients.names import encode_name_sounds
from store.patients.identities import Identity

ROBERT = Identity("1975-05-06", 0, "EXAMPLE-MOORE", "ROBERT", "M", "06103", "key")


def wanted(
    first: str = "Robert", last: str = "Example-Moore", born_on: str = "1975-05-06", gender: str = "M"
) -> PatientQuery:
    """Return what a user looks for; by default Robert himself."""
    return PatientQuery(Names.written(last, first), born_on, gender)


@pytest.mark.parametrize(
    "same",
    [
        pytest.param(wanted(), id="equal"),
        pytest.param(wanted(gender=""), id="sex not given"),
        pytest.param(wanted(gender="U"), id="unknown sex"),
        pytest.param(wanted("ROBERT J.", "Example Moore Jr"), id="case, initial, suffix"),
        pytest.param(wanted("Example-Moore", "Robert"), id="names in each other's field"),
    ],
)
def test_rule_82_equal_facts_are_an_exact_match(same: PatientQuery) -> None:
    """Such a person's report is released at once, if nobody else fits as well."""
    assert is_exact_match(same, ROBERT)
    assert score_animal(same, ROBERT) >= POINTS_MIN


@pytest.mark.parametrize(
    "similar",
    [
        pytest.param(wanted("Bob"), id="nickname"),
        pytest.param(wanted("Robert James"), id="middle name"),
        pytest.param(wanted("Robret"), id="typing error"),
        pytest.param(wanted(born_on="1975-05-07"), id="wrong day"),
        pytest.param(wanted(born_on="1975-06-05"), id="swapped day and month"),
        pytest.param(wanted(last="Moore"), id="half a surname"),
        pytest.param(wanted(gender="F"), id="another sex"),
    ],
)
def test_rule_83_a_similar_person_is_listed_and_never_released(similar: PatientQuery) -> None:
    """The user sees the person in a list, and decides."""
    assert not is_exact_match(similar, ROBERT)
    assert score_animal(similar, ROBERT) >= POINTS_MIN


@pytest.mark.parametrize(
    "other", [wanted("Kim", "Other"), wanted(born_on="1931-11-22", gender=""), wanted("Kim", "Other", "1975-05-07")]
)
def test_another_person_is_not_listed(other: PatientQuery) -> None:
    """One equal fact is not enough."""
    assert score_animal(other, ROBERT) < POINTS_MIN


def test_birth_dates_are_compared_by_their_parts() -> None:
    """An error of one digit counts more than a wrong month."""
    others = ("1975-05-06", "1975-06-05", "1976-05-06", "1975-11-06", "1962-11-23")
    assert [birth_date_points("1975-05-06", other) for other in others] == [15, 9, 7, 3, -8]


def test_names_sound_the_same_in_any_order() -> None:
    """An index search by this code finds them, whatever the birth date is."""
    assert (
        encode_name_sounds("Reed", "Catherine")
        == encode_name_sounds("KATHERINE", "REID")
        != encode_name_sounds("Reed", "Robert")
    )
