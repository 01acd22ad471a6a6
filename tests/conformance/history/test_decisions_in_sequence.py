"""One decision about a patient does not lose another, or a pending match (rules 117 to 119). All people are made up."""

from datetime import timedelta

import pytest

from handlers.patients.keys import Person, hash_id_suffix, patient_key
from messages.patient import PatientMerged, PatientMergeDeclined, PatientRejoined, PatientToldApart
from tests.conformance.history.identities import KEY, LICENSE, MARIA, STAMFORD
from tests.helpers.databases import rows
from tests.helpers.patient_matches import ADMINISTRATOR, proposals
from tests.helpers.people import open_account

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


async def test_a_namesake_who_moved_has_her_review_and_its_view_once_her_zip_codes_are_merged(office):
    today = office.now.date()
    await open_account(office.store, "JO", "Admin")
    await office.fills(*MARIA, patient={"middle_name": "ELENA", "zip": "06360"}, filled_on=today - timedelta(days=50))
    await office.fills(*MARIA, patient={"middle_name": "ISABEL"} | LICENSE, filled_on=today - timedelta(days=40))
    await office.fills(*MARIA, patient=STAMFORD | LICENSE, filled_on=today)
    await office.read_all()

    async def open_report(requester, *, is_elena, **fields):
        listed = await office.ask(requester, *MARIA, **fields)
        (person,) = (person for person in listed.persons if (person.middle_name == "ELENA") == is_elena)
        return (await office.choose(requester, listed, person.no)).report

    assert len((await open_report("ADA", is_elena=False)).fills) == 2
    await office.send(PatientToldApart(patient_id=KEY, **ADMINISTRATOR))
    old_home, new_home = (KEY + hash_id_suffix(KEY, zip_code) for zip_code in ("06103", STAMFORD["zip"]))
    await office.send(PatientMerged(patient_id=new_home, same_as=(old_home,), **ADMINISTRATOR))
    await office.read_all()

    assert await rows(office.store, f"SELECT 1 FROM missed_reviews WHERE written_on = '{today}'") == []
    for is_elena in (False, True):
        report = await open_report("JO", is_elena=is_elena, reason="An audit.")
        assert any(access.role != "Admin" for access in report.access) != is_elena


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
