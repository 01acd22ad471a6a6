"""Recounting only the patients who may reach a threshold gives the same rows as recounting everybody (rule 29)."""

from random import Random
from typing import get_args

import pytest

from bench.load import dea_number
from handlers.program.policy import Policy
from handlers.reviews import projection, threshold_crossings
from handlers.reviews.at_risk import select_at_risk
from handlers.reviews.clinical_alerts import Rule
from store.dispensing.drugs import Composition, load_by_ndc
from store.reviews.treatments import load_patient_records
from tests.conformance.reviews.duties import COLLEAGUE, DAY, DEA, START, Story, on
from tests.helpers.databases import change, rows, sqlite_store
from tests.helpers.drug_table import put_drugs
from tests.helpers.records import BENZODIAZEPINE, OPIOID, UNKNOWN, bring, drug, record
from tests.unit.handlers.bench import example_programme

pytestmark = pytest.mark.long

SETTINGS = {
    "prescribers_and_dispensers": {"alert_prescribers": 3, "alert_dispensers": 2, "alert_window_days": 45},
    "opioid_with_benzodiazepine": {"alert_opioid_with_benzodiazepine": True},
    "daily_mme": {"alert_daily_mme": 50},
}
ANY = (OPIOID, BENZODIAZEPINE, BENZODIAZEPINE, UNKNOWN)
PATIENTS = (
    ({}, ANY),
    ({"first_name": "KIM", "last_name": "SAMPLE", "address": "5 MILL RD"}, (OPIOID,)),
    ({"first_name": "KIM", "last_name": "SAMPEL", "address": "5 MILL RD"}, (BENZODIAZEPINE,)),
    ({"first_name": "LEE", "last_name": "MODEL", "date_of_birth": "1950-02-03"}, (BENZODIAZEPINE, UNKNOWN)),
)
PRESCRIBERS = (
    {"dea": DEA, "last_name": "PRESCRIBER", "first_name": "SAM"},
    COLLEAGUE,
    COLLEAGUE | {"dea_suffix": "R1", "last_name": "FIRST"},
    COLLEAGUE | {"dea_suffix": "R2", "last_name": "SECOND"},
)


def make_history(seed):
    """Return each day with its records. Some are late, voided or revised, and some revisions overtake their records."""
    chance, history, sent = Random(seed), [], []
    for number, day in enumerate(sorted(chance.choices(range(-250, 100), k=30))):
        patient, products = chance.choice(PATIENTS)
        body = record(
            str(number), filled_on=on(day - chance.choice((0, 0, 0, 20, 160))), patient=patient,
            product_id=chance.choice(products), quantity=chance.choice(("30", "120")),
            days_supply=chance.choice((7, 30, 30, 30, 90)), dispenser={"dea": dea_number(chance.randrange(3))},
            prescriber=chance.choice(PRESCRIBERS),
        )  # fmt: skip
        if chance.random() < 0.15:
            history.append((day, body | {"status": "revise", "quantity": "45"}))
        history.append((day, body))
        if sent and chance.random() < 0.15:
            history.append((day, sent.pop(chance.randrange(len(sent))) | {"status": "void"}))
        sent.append(body)
    return history


async def live(path, rule, seed):
    """Return the treatments and the alerts after each record."""
    async with sqlite_store(path) as store:
        story = await Story.begin(store)
        story.programme = example_programme(**SETTINGS[rule])
        states = []
        for day, body in make_history(seed):
            story.now = START + day * DAY
            await bring(store, body, now=story.now)
            await story.settle()
            states.append([set(await rows(store, f"SELECT * FROM {one}")) for one in ("treatments", "clinical_alerts")])
            await change(store, "UPDATE clinical_alerts SET is_unsent = 0")
        return states


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("rule", get_args(Rule))
async def test_a_random_history_is_the_same_without_the_shortcut(tmp_path, monkeypatch, rule, seed):
    with_shortcut = await live(tmp_path / "short.db", rule, seed)

    async def select_everybody(_tx, _records, since, _policy, _drugs, **_options):
        return set(since)

    for module in (projection, threshold_crossings):
        monkeypatch.setattr(module, "select_at_risk", select_everybody)
    assert with_shortcut == await live(tmp_path / "long.db", rule, seed)
    assert any(alerts for _, alerts in with_shortcut)


LOW, HIGH = {"quantity": "179"}, {"quantity": "180"}
"""A month of 180 tablets has 90 MME a day."""


def compound_of(quantity):
    ingredient = {"number": 1, "product_id": OPIOID, "quantity": quantity, "dosage_units": "01"}
    return {"product_qualifier": "06", "product_id": "99999000001", "quantity": "1", "ingredients": [ingredient]}


@pytest.mark.parametrize(
    ("fills", "day", "is_at_risk"),
    [
        ([LOW], 0, False),
        ([HIGH], 0, True),
        ([LOW, {"quantity": "1"}], 0, True),
        ([LOW, {"product_id": UNKNOWN}], 0, False),
        ([LOW, {"product_id": BENZODIAZEPINE}], 0, True),
        ([HIGH], 55, True),
        ([HIGH], 56, False),
        ([HIGH | {"sold_on": on(1).isoformat()}], 56, True),
        ([HIGH | {"partial_fill": 1}], 56, True),
        ([HIGH, {"quantity": "1", "days_supply": 10}], 56, True),
        ([HIGH, {"quantity": "1", "days_supply": 11}], 56, False),
        ([HIGH, {"product_id": UNKNOWN, "days_supply": 10}], 56, False),
        ([HIGH, {"quantity": "1", "days_supply": 100}], 56, False),
        ([HIGH, {"quantity": "1", "days_supply": 101}], 56, True),
        ([LOW, {"product_id": BENZODIAZEPINE}], 56, True),
        ([LOW | {"dosage_units": "02"}], 0, False),
        ([HIGH | {"dosage_units": "02"}], 0, True),
        ([LOW | {"days_supply": 300}], 0, False),
        ([HIGH | {"days_supply": 300}], 0, True),
        ([compound_of(179)], 0, False),
        ([compound_of(180)], 0, True),
    ],
)
async def test_an_opioid_is_a_risk_while_it_may_be_used_in_a_high_dose_or_with_a_benzodiazepine(
    store, fills, day, is_at_risk
):
    story = await Story.begin(store)
    story.now = START + DAY
    for number, fields in enumerate(fills):
        await bring(store, record(str(number), filled_on=on(0), **fields), now=story.now)
    await story.settle()
    policy = Policy(alert_daily_mme=90, alert_opioid_with_benzodiazepine=True)
    ((key,),) = await rows(store, "SELECT DISTINCT patient_key FROM patient_records")
    records = [(key, one) for one in await store.read(lambda tx: load_patient_records(tx, {key: 0}))]
    since = {key: on(day).isoformat()}
    drugs = await store.read(lambda tx: load_by_ndc(tx, [one.product_id for _, one in records]))
    selected = await store.read(lambda tx: select_at_risk(tx, records, since, policy, drugs, reads_doses=True))
    assert (len(records), bool(selected)) == (len(fills), is_at_risk)


@pytest.mark.parametrize(
    ("fields", "is_recounted"), [({"product_id": BENZODIAZEPINE}, False), (LOW, False), (HIGH, True)]
)
async def test_only_a_patient_at_risk_is_recounted(store, fields, is_recounted):
    story = await Story.begin(store)
    story.programme = example_programme(alert_daily_mme=90, alert_prescribers=5, alert_dispensers=5)
    await bring(store, record("first", filled_on=on(0), **fields), now=story.now)
    await story.settle()
    before = await rows(store, "SELECT records FROM treatments")
    await change(store, "UPDATE treatments SET records = 5")  # Only a recount repairs this.
    await story.fill(25)
    assert (before, await rows(store, "SELECT records FROM treatments")) == ([(1,)], [(2 if is_recounted else 6,)])


@pytest.mark.parametrize("fields", [LOW, HIGH])
async def test_a_step_that_is_repeated_counts_an_opioid_once(store, fields):
    story = await Story.begin(store)
    story.programme = example_programme(alert_daily_mme=90)
    await story.settle()
    ((cursor,),) = await rows(store, "SELECT passed_seq FROM projections WHERE name = 'treatments'")
    await bring(store, record("first", filled_on=on(0), **fields), now=story.now)
    await story.settle()
    await change(store, f"UPDATE projections SET passed_seq = {cursor} WHERE name = 'treatments'")
    await story.settle()
    assert await rows(store, "SELECT records FROM treatments") == [(1,)]
    assert await story.count("clinical_alerts") == (fields == HIGH)


async def test_a_record_that_arrives_after_its_revision_is_not_added_to_the_treatment(store):
    story = await Story.begin(store)
    await story.fill(0, number="7", status="revise", quantity="45")
    await story.fill(0, number="7")
    assert await rows(store, "SELECT records FROM treatments") == [(1,)]


async def test_days_that_were_saved_before_the_loaded_records_still_cause_an_alert(store):
    story = await Story.begin(store)
    story.programme = example_programme(alert_daily_mme=90)
    morphine = drug("00406831501", "II", "opioid", Composition("morphine", "15 mg", "tablet"))
    await store.write(lambda tx: put_drugs(tx, drugs=[morphine], now=story.now))
    parts = [
        (0, {"partial_fill": 1, "days_supply": 60, "quantity": "320"}),
        (2, {"partial_fill": 2, "quantity": "160"}),
    ]
    fills = [(day, fields | {"prescription_number": "P"}) for day, fields in parts]
    fills += [(32 + 30 * month, {"quantity": "160"}) for month in range(18)]
    fills += [(542 + 57, {"quantity": "30", "product_id": morphine.ndc})]
    for number, (day, fields) in enumerate(fills):
        assert not await story.count("clinical_alerts")
        story.now = START + (day - 700) * DAY
        await bring(store, record(str(number), filled_on=on(day - 700), **fields), now=story.now)
        await story.settle()
    assert await story.count("clinical_alerts")
