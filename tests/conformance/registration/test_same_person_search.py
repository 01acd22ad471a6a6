"""The search for a person's other accounts finds every pair that the comparison accepts (rule 6)."""

from dataclasses import replace
from datetime import date
from itertools import product
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from handlers.context import Context
from handlers.registration.applicant_names import list_beginnings
from handlers.registration.earlier_applications import list_matching_details, list_same_person
from messages.registration import Applicant
from store.registration import registrations
from store.registration.earlier_applications import EarlierApplication
from tests.helpers.databases import change
from tests.helpers.license_lists import open_state

SPELLINGS = {
    "first_name": ["José", "Jose", "J. Jose", "Jo Sé", "Kim"],
    "last_name": [
        "Garcia", "GARCÍA", "GarcÃ\xada", "Garcia Jr.", "M. Garcia", "Júnior Garcia", "Gar-cia", "'Garcia", "Ávila", "Avila",
        "O'Neil", "O Neil", "ONEIL", "İnce", "Ince", "王",
    ],
    "date_of_birth": [None, None, None, date(1980, 2, 3), date(1980, 3, 2)],
    "license_number": [None, "PCT.0012345", "12-345", "RN 77"],
    "badge_number": [None, None, "47-11", "4711"],
    "agency_name": [None, None, "Town Police", "TOWN  POLICE"],
    "phone": [None, "860-555-0142", "Tel. 860/555/0142", "203-555-0111"],
}  # fmt: skip
PEOPLE = 90


def quote(text):
    return "'" + text.replace("'", "''") + "'"


async def store_random_people(store):
    """Give imported accounts random details. Some have changed their last name since they registered."""
    chance = Random(1)
    names = [f"P{number}" for number in range(PEOPLE)]
    bench = await open_state(store, names)
    people = []
    for name in names:
        form = Applicant(**{field: chance.choice(values) for field, values in SPELLINGS.items()})
        last_name = chance.choice([form.last_name, form.last_name, chance.choice(SPELLINGS["last_name"])])
        form_email = f"former{chance.randrange(PEOPLE // 2)}@example.org"
        state = chance.choice(["active", "active", "revoked"])
        await change(
            store,
            f"UPDATE registrations SET applicant = {quote(form.model_dump_json())}, last_name = {quote(form.last_name)}, "
            f"first_name = {quote(form.first_name)}, email = '{form_email}', email_key = '{form_email}' "
            f"WHERE registration_id = '{name}'",
        )
        await change(
            store,
            f"UPDATE accounts SET first_name = {quote(form.first_name)}, last_name = {quote(last_name)}, state = '{state}' "
            f"WHERE account_id = '{name}'",
        )
        people.append(EarlierApplication(name, state, form.first_name, last_name, name, None, form, form_email))
    return bench, people


@pytest.mark.long
async def test_the_search_agrees_with_comparing_everybody(store):
    bench, people = await store_random_people(store)
    kinds_of_pairs = set()

    async def compare(tx):
        context = Context(tx=tx, programme=bench.programme, now=bench.now)
        for person in people:
            registration = replace(await registrations.get(tx, person.registration_id), registration_id="NEW")
            details = {other.registration_id: list_matching_details(registration, other) for other in people}
            found = await list_same_person(context, registration, includes_active=True)
            assert [other.registration_id for other in found] == [name for name in details if len(details[name]) >= 2]
            kinds_of_pairs.update(map(tuple, details.values()))

    await store.read(compare)
    seconds = ["date of birth", "license number", "badge number", "phone number", "agency"]
    assert {*product(["name"], seconds), ("license number", "badge number")} <= kinds_of_pairs


@given(st.lists(st.sampled_from([*"aodLÉñø王 -.'’2", "Jr", "md", "Senior", "\u0301", "Ã±"]), min_size=1).map("".join))
def test_every_spelling_of_a_last_name_has_one_of_the_beginnings_that_are_searched(spelling):
    rest = spelling.lower().lstrip("abcdefghijklmnopqrstuvwxyz0123456789")
    assert spelling.lower().removesuffix(rest) in list_beginnings(spelling)
