"""A drug update recomputes only the patients of the changed drugs, with the result of a full recomputation (rule 44)."""

from dataclasses import replace
from random import Random

import pytest

from handlers.program.policy import Policy
from store.reviews import changed_drugs, treatments
from tests.conformance.reviews.projecting import project
from tests.helpers.databases import change, rows
from tests.helpers.drug_files import CSV, MENTHOL, PRODUCTS, correction, load, oxycodone, powder, take_back
from tests.helpers.records import NOW, PROGRAMME, bring, record
from workers.projection import _stale_patients
from workers.projection import projection as module

LISTED, OTHER_PACKAGE, CORRECTED, UNKNOWN, STRIPS = (
    "99911000101",
    "99911000102",
    "99911000301",
    "99911000201",
    "99912000101",
)
COMPOUND = f"99911000801 {CORRECTED}"
RECEIVED = (LISTED, OTHER_PACKAGE, CORRECTED, UNKNOWN, STRIPS, COMPOUND)
UPDATES = {
    "the same directory": (oxycodone(5), set()),
    "a package that nobody has": ("NDCPACKAGECODE\n99911-001-09\n", set()),
    "a product that nobody has": (oxycodone(5, "99911-009"), set()),
    "a product": (oxycodone(30), {LISTED, OTHER_PACKAGE}),
    "a package": (correction(40, "99911-001-02"), {OTHER_PACKAGE}),
    "an ingredient": (f"{CSV}99911-003,Mild,,,over_48_hours,yes,,,\n", {CORRECTED, COMPOUND}),
    "a removed product": ("999110003", {CORRECTED, COMPOUND}),
    "unknown to monitored": (oxycodone(30, "99911-002"), {UNKNOWN}),
    "unknown to unmonitored": (PRODUCTS + MENTHOL, {UNKNOWN}),
    "unknown to bulk": (powder("Lactose", "99911-002"), {UNKNOWN}),
    "a removed labeler": ("99912", {STRIPS}),
    "a labeler's first drug": (oxycodone(5, "99912-009"), {STRIPS}),
}


def start(store):
    return module.TreatmentsProjection(store, replace(PROGRAMME, policy=Policy(alert_daily_mme=80)), lambda: NOW, "one")


def fill(number, product_id, month=6):
    patient = {"last_name": "ABCDEF"[number] * 5, "date_of_birth": f"19{number + 3}0-01-01"}
    filled_on = NOW.date().replace(month=month)
    return record(
        f"{number}-{product_id}",
        filled_on=filled_on,
        product_id=product_id,
        patient=patient,
        details={"schedule": "02"},
    )


async def update(store, text):
    await (take_back if text.isdigit() else load)(store, text)


async def read_results(store):
    tables = ("treatments", "missed_reviews", "clinical_alerts")
    return [set(await rows(store, f"SELECT * FROM {table}")) for table in tables]


async def check_against_full_recomputation(store):
    await project(start(store))
    results = await read_results(store)
    await store.write(treatments.request_recount)
    await project(start(store))
    assert results == await read_results(store)


@pytest.fixture
async def history(store, monkeypatch):
    """Each patient has one product, after a fill that never changes. A page therefore ends within a patient's records."""
    for number, product_id in enumerate(RECEIVED):
        month = 5 + number % 2
        await bring(store, fill(number, "99910000101", month), fill(number, product_id.split()[0], month))
    await change(store, f"UPDATE dispensations SET ingredients = '{COMPOUND}' WHERE product_id = '99911000801'")
    await load(store, oxycodone(5), correction(30, "99911-003"), "device_labeler\n99912\n")
    await project(start(store))
    monkeypatch.setattr(_stale_patients, "_PATIENTS_FLAGGED_AT_ONCE", 3)
    return store


@pytest.mark.long
@pytest.mark.parametrize(("text", "expected"), UPDATES.values(), ids=UPDATES)
async def test_only_the_patients_of_a_changed_drug_are_recomputed(history, monkeypatch, text, expected):
    recount, recounted = _stale_patients.recount_patients, set()

    async def observe(tx, marks, *arguments):
        recounted.update(mark.patient_key for mark in marks)
        return await recount(tx, marks, *arguments)

    monkeypatch.setattr(_stale_patients, "recount_patients", observe)
    await update(history, text)
    await project(start(history))
    keys = dict(await rows(history, "SELECT product_id, patient_key FROM patient_records"))
    assert recounted == {keys[product_id] for product_id in expected}
    await check_against_full_recomputation(history)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
async def test_quick_updates_new_fills_and_restarts_end_like_a_full_recomputation(history, seed):
    chance = Random(seed)
    for number, (text, _) in enumerate(chance.sample(list(UPDATES.values()), 6)):
        await update(history, text)
        if chance.random() < 0.2:  # Release 0.11.0 leaves only an empty fingerprint.
            await change(history, "DELETE FROM changed_drugs")
            await history.write(treatments.request_recount)
        if chance.random() < 0.3:
            await bring(history, fill(number, chance.choice(RECEIVED[:-1]), month=4))
        for _ in range(chance.randrange(8)):
            await start(history).run_once()
    await check_against_full_recomputation(history)


async def test_an_update_during_a_step_begins_the_search_again(history):
    await load(history, oxycodone(5, "99911-009"))
    last_step = (await history.read(changed_drugs.find_recount))._replace(month=999_999)
    await load(history, oxycodone(30))
    await history.write(lambda tx: changed_drugs.finish(tx, last_step))
    await check_against_full_recomputation(history)


async def test_the_first_and_the_last_entry_concern_the_patients_of_unknown_drugs(store):
    await bring(store, fill(0, UNKNOWN))
    await project(start(store))
    for text, expected in ((correction(5), 1), ("999110001", 0)):
        await update(store, text)
        await project(start(store))
        assert len(await rows(store, "SELECT * FROM treatments")) == expected
