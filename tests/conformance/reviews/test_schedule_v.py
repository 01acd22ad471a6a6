"""Only nonnarcotic Schedule V drugs have the yearly review, unless the site has set that interval (rule 53)."""

from dataclasses import replace
from datetime import date
from functools import partial

import pytest

from handlers.program.policy import Policy
from store.dispensing.drugs import Composition
from tests.helpers.databases import rows
from tests.helpers.drug_table import put_drugs
from tests.helpers.records import NOW, bring, drug, record
from tests.helpers.reminders import DAY, Practice
from tests.unit.handlers.bench import HandlerBench, example_programme

BEGAN_ON = date(2026, 1, 5)
CODEINE, DIPHENOXYLATE, DIFENOXIN, PREGABALIN = (f"9990100{number}01" for number in range(11, 15))
DRUGS = [
    drug(CODEINE, "V", "", Composition("codeine/promethazine", "10/6.25 mg/5 mL", "syrup")),
    drug(DIPHENOXYLATE, "V", "", Composition("diphenoxylate/atropine", "2.5/0.025 mg", "tablet")),
    drug(DIFENOXIN, "V", "", Composition("difenoxin/atropine", "0.5/0.025 mg", "tablet")),
    drug(PREGABALIN, "V", "", Composition("pregabalin", "75 mg", "capsule")),
]
TREATMENTS = {
    "ADA": [CODEINE, CODEINE],
    "BEN": [DIPHENOXYLATE, DIPHENOXYLATE],
    "CLEO": [DIFENOXIN, DIFENOXIN],
    "DORA": [PREGABALIN, CODEINE],
    "EVE": [PREGABALIN, PREGABALIN],
}


@pytest.fixture
async def practice(store):
    await store.write(partial(put_drugs, drugs=DRUGS, now=NOW))
    for first_name, products in TREATMENTS.items():
        for number, product in enumerate(products * 2):
            filled_on = BEGAN_ON + (90 - number * 90) * DAY
            patient = {"first_name": first_name}
            await bring(
                store,
                record(
                    f"{first_name}{number}", filled_on=filled_on, days_supply=90, product_id=product, patient=patient
                ),
            )
    return Practice(HandlerBench(store, example_programme()))


async def load_intervals(practice, **settings):
    practice.bench.programme = replace(practice.bench.programme, policy=Policy(**settings))
    await practice.project()
    courses = await rows(practice.store, "SELECT began_on, due_on FROM treatments")
    return sorted((date.fromisoformat(due_on) - date.fromisoformat(began_on)).days for began_on, due_on in courses)


async def test_narcotics_need_a_review_every_90_days_unless_the_site_sets_the_interval(practice):
    assert await load_intervals(practice) == [90, 90, 90, 90, 365]
    assert await load_intervals(practice, review_days_schedule_v=365) == [365] * 5
    assert await load_intervals(practice, review_days_schedule_v=180) == [180] * 5
