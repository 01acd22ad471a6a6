"""A stricter review rule applies from its date (rules 51 and 55)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.program.policy import Policy
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.missed_reviews import count_missed_reviews, read_administrators_list, read_statistics
from tests.helpers.people import open_account
from tests.helpers.records import NOW, know_drugs

TODAY = NOW.date()
DAY = timedelta(days=1)
BORN_ON = "1953-02-11"


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "SAM", last_name="Prescriber", dea="AS1234563")
    return SearchOffice(store)


def change_settings(office, **settings):
    office.programme = replace(office.programme, policy=Policy(**settings))


async def prescribe_on_three_days(office):
    for first_name, days_ago in {"Linda": 11, "Susan": 10, "Karen": 9}.items():
        await office.fills(first_name, "Tansy", BORN_ON, filled_on=TODAY - days_ago * DAY, days_supply=5)


async def read_due_dates(office):
    await office.read_all()
    return [due_on for (due_on,) in await rows(office.store, "SELECT due_on FROM treatments ORDER BY due_on")]


@pytest.mark.long
@pytest.mark.parametrize(
    ("dates", "missed"),
    [
        ({}, 3),
        ({"review_rule_begins_on": TODAY - 10 * DAY}, 2),
        ({"review_rule_begins_on": TODAY}, 0),
        ({"review_rule_begins_on": TODAY + 365 * DAY}, 3),
        ({"review_rule_begins_on": TODAY - 10 * DAY, "begins_on": TODAY - 9 * DAY}, 1),
    ],
)
async def test_earlier_prescriptions_are_neither_missed_nor_counted_as_searched(office, dates, missed):
    change_settings(office, review_supply_days_max=7)
    await prescribe_on_three_days(office)
    assert await count_missed_reviews(office, "SAM") == 0
    change_settings(office, **dates)
    assert await count_missed_reviews(office, "SAM") == missed
    assert [row.reviews_made for row in (await read_statistics(office)).prescribers] == [0]


async def test_a_future_date_takes_effect_when_it_arrives_and_removing_it_restores_everything(office):
    change_settings(office, review_rule_begins_on=TODAY + DAY)
    await prescribe_on_three_days(office)
    assert (await read_administrators_list(office)).entries
    office.now += DAY
    assert await count_missed_reviews(office, "SAM") == 0
    await office.fills("Nancy", "Tansy", BORN_ON)  # This earlier prescription is reported after the date.
    assert await count_missed_reviews(office, "SAM") == 0
    change_settings(office)
    assert await count_missed_reviews(office, "SAM") == 4


async def test_earlier_due_dates_move_to_the_date_and_no_interval_restarts(office):
    await office.fills("Linda", "Tansy", BORN_ON, 3)  # This treatment began 65 days ago.
    await office.fills("Susan", "Tansy", BORN_ON, 2)  # This one began 35 days ago.
    change_settings(office, review_days=40, review_rule_begins_on=TODAY - 2 * DAY)
    expected = [str(TODAY - 2 * DAY), str(TODAY + 5 * DAY)]
    assert await read_due_dates(office) == expected
    await office.fills("Linda", "Tansy", BORN_ON, filled_on=TODAY)
    assert await read_due_dates(office) == expected
    await office.ask("SAM", "Linda", "Tansy", BORN_ON)
    assert await read_due_dates(office) == [str(TODAY + 5 * DAY), str(TODAY + 40 * DAY)]


async def test_the_statistics_say_from_when_reviews_are_counted(office):
    await prescribe_on_three_days(office)
    change_settings(office, review_rule_begins_on=TODAY)
    await office.read_all()
    note = "Reviews are counted only for prescriptions written on or after June 15, 2026."
    assert note in (await read_statistics(office)).notes
