"""After an undo, each patient has their own possible matches, mix-ups and clinical alerts (rules 29, 118, 119)."""

import pytest

from messages.answer_sealing import make_key, open_sealed, public_part
from messages.list import ListPage, ListRequested
from messages.patient import PatientMerged, PatientMergeUndone, PatientSplit
from store.reviews import projection_progress
from tests.conformance.reviews.duties import ANN, BETH, DAY, Story, on
from tests.helpers.databases import change, rows
from tests.helpers.merges import DECISION
from tests.helpers.records import bring, record
from tests.unit.handlers.bench import example_programme

pytestmark = pytest.mark.long

KIM = {"first_name": "KIM", "last_name": "SAMPLE"}
ALERTS = "SELECT patient_id, viewed_on <> '' FROM clinical_alerts"


@pytest.fixture
async def story(store):
    story = await Story.begin(store)
    story.programme = example_programme(alert_opioid_with_benzodiazepine=True)
    return story


async def add_patient(story, day, patient):
    """Report a fill under a new spelling, and return the patient's ID."""
    query = "SELECT patient_key FROM patient_records"
    known = await rows(story.store, query)
    await story.fill(day, patient)
    ((key,),) = set(await rows(story.store, query)) - set(known)
    return key


async def add_opioid(story, day, patient):
    number = f"O{await story.count('dispensations')}"
    body = record(number, filled_on=on(day), patient=patient)
    await bring(story.store, body, now=story.now)
    await story.settle()
    return body


async def merge(story, target_id, source_id):
    """Merge two patients, and return both messages that would undo it."""
    story.now += DAY
    outcome = await story.send(PatientMerged(patient_id=target_id, same_as=(source_id,), **DECISION))
    await story.settle()
    return {
        "undo": PatientMergeUndone(proposal=outcome.result["proposal"], **DECISION),
        "split": PatientSplit(patient_id=target_id, split_off=source_id, **DECISION),
    }


async def send(story, message):
    story.now += DAY
    await story.send(message)
    await story.settle()


async def list_pending(story):
    pending = await rows(story.store, "SELECT patient_id, other_id FROM patient_proposals WHERE state = 'open'")
    return [{*pair} - {""} for pair in pending]


@pytest.mark.parametrize("how", ["undo", "split"])
@pytest.mark.parametrize("step", [1, -1], ids=["Robin stays", "Kim stays"])
async def test_a_third_patients_match_stays_with_the_similar_patient(story, how, step):
    robin, kim = await add_patient(story, 0, {}), await add_patient(story, 0, KIM)
    undos = await merge(story, *[robin, kim][::step])
    misspelled = await add_patient(story, 2, KIM | {"last_name": "SAMPEL"})
    await send(story, undos[how])
    assert await list_pending(story) == [{kim, misspelled}]


@pytest.mark.parametrize("step", [1, -1], ids=["Robin stays", "Kim stays"])
async def test_a_mix_up_stays_with_the_patient_who_has_a_namesake(story, step):
    robin, kim = await add_patient(story, 0, ANN), await add_patient(story, 0, KIM)
    undos = await merge(story, *[robin, kim][::step])
    await story.fill(2, BETH)
    await send(story, undos["undo"])
    assert await list_pending(story) == [{robin}]


@pytest.mark.parametrize("kims_day", [0, 29])
@pytest.mark.parametrize("step", [1, -1], ids=["Robin stays", "Kim stays"])
async def test_only_the_alert_whose_report_was_opened_is_viewed(story, kims_day, step):
    ids = []
    for day, patient in ((0, {}), (kims_day, KIM)):
        ids.append(await add_patient(story, day, patient))
        await add_opioid(story, day, patient)
    await change(story.store, "UPDATE clinical_alerts SET is_unsent = 0")
    await story.review(30)
    await send(story, (await merge(story, *ids[::step]))["undo"])
    assert dict(await rows(story.store, ALERTS)) == dict(zip(ids, (True, False), strict=True))


@pytest.mark.parametrize("step", [1, -1], ids=["Robin stays", "Kim stays"])
async def test_an_alert_that_was_viewed_during_the_merge_is_no_news(story, step):
    robin, kim = await add_patient(story, 0, {}), await add_patient(story, 0, KIM)
    undos = await merge(story, *[robin, kim][::step])
    await add_opioid(story, 0, {})
    await story.review(3)
    await send(story, undos["undo"])
    assert await rows(story.store, ALERTS) == [(robin, True)]


async def test_an_alert_that_had_ended_before_the_merge_is_news(story):
    robin, kim = await add_patient(story, 0, {}), await add_patient(story, 0, KIM)
    opioid = await add_opioid(story, 0, {})
    await story.review(1)
    await story.void(opioid)
    undos = await merge(story, kim, robin)
    await add_opioid(story, 0, {})
    await send(story, undos["undo"])
    assert await rows(story.store, ALERTS) == [(robin, False)]


async def test_an_alert_that_ended_during_the_merge_does_not_hide_the_other_patients(story):
    robin, kim = await add_patient(story, 0, {}), await add_patient(story, 0, KIM)
    undos = await merge(story, kim, robin)
    opioid = await add_opioid(story, 0, {})
    await story.review(2)
    await story.void(opioid)
    await add_opioid(story, 0, KIM)
    await send(story, undos["undo"])
    assert await rows(story.store, ALERTS) == [(kim, False)]


async def test_an_undo_during_a_rebuild_keeps_the_mix_up(story):
    robin, kim = await add_patient(story, 0, ANN), await add_patient(story, 0, KIM)
    await story.fill(0, BETH)
    undos = await merge(story, robin, kim)
    await story.store.write(projection_progress.start_rebuild)
    await change(story.store, "DELETE FROM patient_records")  # This is the rebuild's first step.
    await send(story, undos["undo"])
    assert await list_pending(story) == [{robin}]


async def test_a_namesakes_alert_keeps_her_name_in_a_merge(story):
    robin = await add_patient(story, 0, ANN)
    await story.fill(0, BETH)
    await add_opioid(story, 0, BETH)
    await merge(story, await add_patient(story, 1, KIM), robin)
    key = make_key()
    outcome = await story.send(ListRequested(list="alerts", reader="SAM", answer_key=public_part(key)))
    page = ListPage.model_validate_json(open_sealed(outcome.result["sealed"], key))
    assert [alert.patient.first_name for alert in page.items] == ["ROBIN"]
