"""After an undo, each patient has their own possible matches, mix-ups and clinical alerts (rules 29, 118, 119)."""

from itertools import compress, product

import pytest

from messages.answer_sealing import make_key, open_sealed, public_part
from messages.list import ListPage, ListRequested
from messages.patient import PatientMerged, PatientMergeUndone, PatientSplit
from store.reviews import projection_progress, treatments
from tests.conformance.reviews.duties import ANN, BETH, DAY, START, Story, on
from tests.helpers.databases import change, rows
from tests.helpers.merges import DECISION
from tests.helpers.records import bring, record
from tests.unit.handlers.bench import example_programme

pytestmark = pytest.mark.long

KIM = {"first_name": "KIM", "last_name": "SAMPLE"}
LEE = {"first_name": "LEE", "last_name": "MODEL"}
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


def list_histories(patients):
    """Vary the days of the alerts, who is viewed, and who stays."""
    return list(product((0, 9), product((False, True), repeat=patients), (1, -1)))


@pytest.mark.release_except(
    "newest first-0-.False, False.-1",
    "rebuild-9-.False, False.--1",
    "newest first-9-.False, False, False.-1",
    "oldest first-0-.True, False, False.--1",
)
@pytest.mark.parametrize(
    ("undo", "days_apart", "views", "step"),
    [
        *((undo, *history) for undo in ("newest first", "during a rebuild") for history in list_histories(2)),
        *((undo, *history) for undo in ("newest first", "oldest first") for history in list_histories(3)),
    ],
    ids=str,
)
async def test_every_alert_is_as_before_when_all_merges_are_undone(story, undo, days_apart, views, step):
    ids = []
    for number, patient in enumerate(({}, KIM, LEE)[: len(views)]):
        ids.append(await add_patient(story, number * days_apart, patient))
        await add_opioid(story, number * days_apart, patient)
    await change(story.store, "UPDATE clinical_alerts SET is_unsent = 0")
    for patient_id in compress(ids, views):
        await change(
            story.store, f"UPDATE clinical_alerts SET viewed_on = '{on(20)}' WHERE patient_id = '{patient_id}'"
        )
    story.now = START + 20 * DAY
    query = "SELECT patient_id, raised_on, noticed_on, is_unsent, is_quiet, viewed_on FROM clinical_alerts ORDER BY 1"
    before = await rows(story.store, query)

    staying_id, *other_ids = ids[::step]
    undos = [(await merge(story, staying_id, other_id))["undo"] for other_id in other_ids]
    if undo == "during a rebuild":
        await story.store.write(projection_progress.start_rebuild)
        await change(story.store, "DELETE FROM patient_records")
    for message in undos if undo == "oldest first" else reversed(undos):
        await send(story, message)

    assert len(before) == len(ids)
    assert await rows(story.store, query) == before


@pytest.mark.parametrize("step", [1, -1], ids=["Robin stays", "Kim stays"])
async def test_a_record_that_is_voided_and_resent_is_news_for_a_merged_patient(story, step):
    robin, kim = await add_patient(story, 0, {}), await add_patient(story, 0, KIM)
    await merge(story, *[robin, kim][::step])
    opioid = await add_opioid(story, 0, {})
    await story.review(2)
    await story.void(opioid)
    story.now += DAY
    await bring(story.store, opioid, now=story.now)
    await story.settle()
    assert await rows(story.store, "SELECT viewed_on FROM clinical_alerts") == [("",)]


@pytest.mark.parametrize("is_resent", [False, True])
@pytest.mark.parametrize("step", [1, -1], ids=["Robin stays", "Kim stays"])
async def test_an_ended_alert_with_unknown_fills_returns_unless_a_record_is_newer(story, is_resent, step):
    ids, opioids = [], []
    for patient in ({}, KIM):
        ids.append(await add_patient(story, 0, patient))
        opioids.append(await add_opioid(story, 0, patient))
    await change(story.store, "UPDATE clinical_alerts SET is_unsent = 0")
    undos = await merge(story, *ids[::step])
    await change(story.store, "DELETE FROM ended_alerts WHERE fill IN (SELECT fill FROM clinical_alerts)")
    for table in ("ended_alerts", "clinical_alerts"):  # as after an upgrade
        await change(story.store, f"UPDATE {table} SET counted_fills = '', patient_key = patient_id")
    await story.store.write(treatments.request_recount)
    await story.settle()
    for opioid in opioids * is_resent:
        await story.void(opioid)
        await bring(story.store, opioid, now=story.now)
    await send(story, undos["undo"])
    assert sorted(await rows(story.store, "SELECT is_unsent FROM clinical_alerts")) == [(0,), (is_resent,)]


async def test_an_ended_alert_is_deleted_when_it_returns_or_is_too_old(story):
    robin, kim = await add_patient(story, 0, {}), await add_patient(story, 0, KIM)
    opioid, _ = await add_opioid(story, 0, {}), await add_opioid(story, 0, KIM)
    await change(story.store, "UPDATE clinical_alerts SET is_unsent = 0")
    undos = await merge(story, robin, kim)
    ((staying,),) = await rows(story.store, "SELECT fill FROM clinical_alerts")
    absorbed = f"SELECT 1 FROM ended_alerts WHERE fill <> '{staying}'"
    assert await rows(story.store, absorbed)
    await send(story, undos["undo"])
    assert not await rows(story.store, absorbed)

    await story.void(opioid)
    own = f"SELECT 1 FROM ended_alerts WHERE patient_key = '{robin}'"
    assert await rows(story.store, own)
    await story.fill(200)
    await add_opioid(story, 200, {})
    assert not await rows(story.store, own)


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
