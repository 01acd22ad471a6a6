"""One decision about a patient does not lose another, or a pending match (rules 117 to 119). All people are made up."""

import pytest

from handlers.patients.keys import Person, patient_key
from messages.patient import PatientMerged, PatientMergeDeclined, PatientRejoined, PatientToldApart
from tests.conformance.history.identities import KEY, LICENSE, MARIA
from tests.helpers.databases import rows
from tests.helpers.patient_matches import ADMINISTRATOR, proposals

MARRIED = ("Maria", "Quill", "1991-05-06")
MISSPELLED = ("Maria", "Olmeda", "1991-05-06")


async def add_namesakes(office, patient):
    for middle_name in ("ELENA", "ISABEL"):
        await office.fills(*patient, patient={"middle_name": middle_name})


async def merge_into_married_name(office):
    married_key = patient_key(Person("Quill", "Maria", "1991-05-06", "F", ""))
    await office.send(PatientMerged(patient_id=married_key, same_as=(KEY,), **ADMINISTRATOR))


@pytest.mark.parametrize("steps", [("close", "merge"), ("merge", "close")], ids=" and ".join)
async def test_a_closed_mix_up_stays_closed_in_a_merge(office, steps):
    await add_namesakes(office, MARIA)
    (mix_up,) = await proposals(office)
    await office.fills(*MARRIED)
    for step in steps:
        if step == "merge":
            await merge_into_married_name(office)
        else:
            await office.send(PatientMergeDeclined(proposal=mix_up.no, **ADMINISTRATOR))
    answer = await office.ask("ADA", *MARIA)
    assert answer.outcome == "complete"
    assert len(answer.report.fills) == 3


async def test_a_closed_mix_up_does_not_settle_that_of_the_other_merged_patient(office):
    await add_namesakes(office, MARIA)
    (mix_up,) = await proposals(office)
    await office.send(PatientMergeDeclined(proposal=mix_up.no, **ADMINISTRATOR))
    await add_namesakes(office, MARRIED)
    await proposals(office)
    await merge_into_married_name(office)
    assert (await office.ask("ADA", *MARRIED)).outcome == "choose"


async def list_pending_matches(office):
    await proposals(office)
    return await rows(office.store, "SELECT patient_id, other_id FROM patient_proposals WHERE state = 'open'")


async def test_a_pending_match_follows_a_separation_and_its_undoing(office):
    await office.fills(*MARIA)
    await office.fills(*MISSPELLED)
    original = await list_pending_matches(office)
    await office.send(PatientToldApart(patient_id=KEY, **ADMINISTRATOR))
    separated = await list_pending_matches(office)
    assert len(original) == len(separated) == 1
    assert separated != original

    await office.send(PatientRejoined(patient_id=KEY, **ADMINISTRATOR))
    assert await list_pending_matches(office) == original
    await office.send(PatientToldApart(patient_id=KEY, **ADMINISTRATOR))
    assert await list_pending_matches(office) == separated


async def separate_and_rejoin(office):
    await office.send(PatientToldApart(patient_id=KEY, **ADMINISTRATOR))
    await proposals(office)
    await office.send(PatientRejoined(patient_id=KEY, **ADMINISTRATOR))


async def test_a_separation_declines_no_match(office):
    await office.fills(*MARIA)
    await office.fills(*MARIA, patient={"gender": "U"})
    await proposals(office)
    await separate_and_rejoin(office)
    answer = await office.ask("ADA", *MARIA)
    assert answer.outcome == "complete"
    assert len(answer.report.fills) == 2


async def test_a_separation_does_not_forget_that_a_reopened_match_was_declined(office):
    await office.fills(*MARIA)
    await office.fills(*MARIA, patient={"gender": "U"})
    (match,) = await proposals(office)
    await office.send(PatientMergeDeclined(proposal=match.no, **ADMINISTRATOR))
    await office.fills(*MARIA, patient=LICENSE)
    await office.fills(*MARIA, patient=LICENSE | {"gender": "U"})
    assert len(await proposals(office)) == 1
    await separate_and_rejoin(office)
    assert (await office.ask("ADA", *MARIA)).outcome == "choose"


async def test_a_match_that_was_declined_during_a_separation_stays_declined(office):
    await office.fills(*MARIA)
    await office.fills(*MISSPELLED)
    await proposals(office)
    await office.send(PatientToldApart(patient_id=KEY, **ADMINISTRATOR))
    (match,) = await proposals(office)
    await office.send(PatientMergeDeclined(proposal=match.no, **ADMINISTRATOR))
    await office.send(PatientRejoined(patient_id=KEY, **ADMINISTRATOR))
    await office.fills(*MARIA)
    assert await list_pending_matches(office) == []
