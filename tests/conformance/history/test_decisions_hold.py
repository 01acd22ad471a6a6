"""Decisions about patients hold, and new doubts reach an administrator (rules 28, 82, 117 to 119)."""

import pytest

from handlers.digest import DigestContext
from handlers.history.digest import mixes_reported
from handlers.patients.keys import hash_id_suffix
from handlers.reviews.digest import alerts_posted
from messages.patient import (
    PatientAlertPosted,
    PatientAlertWithdrawn,
    PatientMerged,
    PatientMergeDeclined,
    PatientMergeUndone,
    PatientMixReported,
    PatientRejoined,
    PatientToldApart,
)
from tests.conformance.reviews.duties import ANN, BETH, DAY, ROBIN, Story, on
from tests.helpers.databases import change, rows
from tests.helpers.merges import DECISION

pytestmark = pytest.mark.long

NEW_HOME = {"address": "5 MILL LN", "zip": "06511"}
OPEN_MATCHES = "SELECT no, patient_id, other_id FROM patient_proposals WHERE state = 'open' AND other_id <> ''"


@pytest.fixture
async def story(store):
    return await Story.begin(store)


async def decide(story, kind, **fields):
    story.now += DAY
    outcome = await story.send(kind(**fields, **DECISION))
    await story.settle()
    return outcome


async def list_entries(story, section):
    context = {"programme": story.programme, "now": story.now + DAY, "includes_today": True}
    return (await story.store.read(lambda tx: section(DigestContext(tx=tx, **context)))).entries


async def separate(story, *patients):
    for patient in patients:
        await story.fill(0, patient)
    ((key,),) = await rows(story.store, "SELECT DISTINCT patient_key FROM patient_records")
    await decide(story, PatientToldApart, patient_id=key)
    return key


async def dispute(story):
    for sex in "FU":
        await story.fill(0, {"gender": sex})
    answer = await story.review(40)
    assert await list_entries(story, mixes_reported) == ()
    await story.send(PatientMixReported(request_id=answer.request_id, requester="SAM"))
    ((number, _, _),) = await rows(story.store, OPEN_MATCHES)
    return number


async def test_a_disputed_match_is_a_task_from_the_report_until_the_decision(story):
    number = await dispute(story)
    assert [(task.reference, task.since) for task in await list_entries(story, mixes_reported)] == [
        (str(number), on(40))
    ]
    await decide(story, PatientMergeDeclined, proposal=number)
    assert await list_entries(story, mixes_reported) == ()
    for sex in "FU":
        await story.fill(42, {"gender": sex, "id_qualifier": "06", "id": "048371926", "phone": "8605550142"})
    assert len(await rows(story.store, OPEN_MATCHES)) == 1
    assert await list_entries(story, mixes_reported) == ()


async def test_a_dispute_from_an_earlier_release_is_a_task_without_an_age(story):
    await dispute(story)
    await change(story.store, "UPDATE patient_proposals SET disputed_at = NULL")
    assert [task.since for task in await list_entries(story, mixes_reported)] == [None]


async def test_a_merge_holds_when_a_fill_is_replaced_with_another_quantity(story):
    mary = {"first_name": "MARY", "last_name": "SMITH"}
    await story.fill(0, mary)
    await story.fill(0, mary | {"last_name": "SMYTH"})
    await change(story.store, "UPDATE patient_value_counts SET patient_keys = 30000")
    await change(story.store, "UPDATE patient_value_counts SET patient_keys = 2000000 WHERE value = ''")
    moved = await story.fill(1, mary | NEW_HOME, number="77")
    assert (await story.ask("SAM", "Mary", "Smith", ROBIN[2])).outcome == "choose"
    keys = [key for (key,) in await rows(story.store, "SELECT DISTINCT patient_key FROM patient_records")]
    await decide(story, PatientMerged, patient_id=keys[0], same_as=(keys[1],))
    await story.void(moved)
    await story.fill(1, mary | NEW_HOME, number="77", quantity="45", reported=3)
    assert len((await story.ask("SAM", "Mary", "Smith", ROBIN[2])).report.fills) == 3


async def test_a_misspelling_is_merged_with_one_of_two_namesakes_in_a_zip_code(story):
    key = await separate(story, ANN, {"middle_name": "BETH", "address": "9 OAK AVE"})
    await story.fill(2, ANN | {"last_name": "EXAMPEL"})
    ((_, *ids),) = await rows(story.store, OPEN_MATCHES)
    misspelled_id, ann_id = sorted(ids, key=len)
    refusal = await decide(
        story, PatientMerged, patient_id=key + hash_id_suffix(key, "06103"), same_as=(misspelled_id,)
    )
    assert (refusal.code, refusal.field) == ("told_apart", "patient_id")
    await decide(story, PatientMerged, patient_id=ann_id, same_as=(misspelled_id,))
    assert sorted(await rows(story.store, "SELECT records FROM treatments")) == [(1,), (2,)]
    assert len((await story.review(9, "ANN")).report.fills) == 2


@pytest.mark.parametrize("is_merged", [True, False])
async def test_a_separated_patients_new_zip_code_is_a_possible_match(story, is_merged):
    await separate(story, ANN, BETH)
    assert await rows(story.store, OPEN_MATCHES) == []
    await story.fill(30, ANN | NEW_HOME)
    ((number, patient_id, other_id),) = await rows(story.store, OPEN_MATCHES)

    async def read_report():
        report = (await story.ask("SAM", *ROBIN, zip="06511")).report
        return len(report.fills), [one.likeness for one in report.patient.similar if one.middle_name == "ANN"]

    assert await read_report() in [(1, ["probable"]), (1, ["same"])]
    if is_merged:
        await decide(story, PatientMerged, patient_id=patient_id, same_as=(other_id,))
    else:
        await decide(story, PatientMergeDeclined, proposal=number)
    await story.fill(60, ANN | NEW_HOME)
    assert await rows(story.store, OPEN_MATCHES) == []
    assert await read_report() == ((3, []) if is_merged else (2, ["weak"]))


async def test_a_third_namesake_is_no_possible_match(story):
    await separate(story, ANN, BETH)
    await story.fill(30, NEW_HOME | {"middle_name": "CLARA"})
    assert await rows(story.store, OPEN_MATCHES) == []


async def post_alert(story, alert_id, patient_id):
    story.now += DAY
    fields = {"author": "SAM", "concern": "misuse", "text": "Text.", "patient": {"patient_id": patient_id}}
    await story.send(PatientAlertPosted(alert_id=alert_id, **fields))


async def list_doubtful_alerts(story):
    return [task.reference for task in await list_entries(story, alerts_posted) if "either patient" in task.text]


async def test_an_alert_from_an_undone_merge_is_a_task_until_it_is_withdrawn(story):
    for first_name in ("BOB", "ROBERT"):
        await story.fill(0, {"first_name": first_name})
    bob, robert = (key for (key,) in await rows(story.store, "SELECT patient_key FROM patient_records"))
    await post_alert(story, "BEFORE", bob)
    merge = await decide(story, PatientMerged, patient_id=bob, same_as=(robert,))
    await post_alert(story, "DURING", bob)
    story.now += 100 * DAY
    assert await list_doubtful_alerts(story) == []
    await decide(story, PatientMergeUndone, proposal=merge.result["proposal"])
    await post_alert(story, "AFTER", bob)
    assert await list_doubtful_alerts(story) == ["DURING"]
    await story.send(PatientAlertWithdrawn(alert_id="DURING", author="SAM"))
    assert await list_doubtful_alerts(story) == []


async def test_an_alert_about_separated_people_is_a_task_until_they_are_rejoined(story):
    for patient in (ANN, BETH):
        await story.fill(0, patient)
    ((key,),) = await rows(story.store, "SELECT DISTINCT patient_key FROM patient_records")
    await post_alert(story, "BOTH", key)
    await post_alert(story, "ANN", key + hash_id_suffix(key, "06103"))
    await decide(story, PatientToldApart, patient_id=key)
    assert await list_doubtful_alerts(story) == ["BOTH"]
    await decide(story, PatientRejoined, patient_id=key)
    assert await list_doubtful_alerts(story) == []
