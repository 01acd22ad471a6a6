"""A patient has records under several names, or with and without a sex (rules 82, 85, 117). All people are made up."""

import pytest

from handlers.patients.keys import Person, patient_key
from messages.history import HistoryPatientAudited
from messages.patient import PatientMerged, PatientMergeDeclined, PatientMergeUndone
from tests.conformance.history.identities import KEY, MARIA, STAMFORD
from tests.helpers.databases import rows
from tests.helpers.patient_matches import ADMINISTRATOR, merge, proposals
from tests.helpers.people import open_account

BORN_ON = MARIA[2]
MAIDEN = ("Maria", "Quintrell", BORN_ON)
MAIDEN_KEY = patient_key(Person("Quintrell", "Maria", BORN_ON, "F", ""))
BOTH_NAMES = {"zip": "06103", "gender": "F", "other_names": ({"first_name": "Maria", "last_name": "Quintrell"},)}


@pytest.mark.parametrize(
    ("name", "details", "outcome"),
    [
        (MAIDEN, STAMFORD, "choose"),
        (MAIDEN, {"gender": "M"}, "choose"),
        (("Quintrell", "Maria", BORN_ON), STAMFORD, "choose"),
        (MARIA, STAMFORD | {"middle_name": "ROSA"}, "complete"),
        (("Maria", "Prescott", BORN_ON), STAMFORD, "complete"),
    ],
    ids=["former address", "wrong sex", "swapped names", "namesake", "stranger"],
)
async def test_an_inexact_record_is_offered_if_only_it_has_a_searched_name(office, name, details, outcome):
    await office.fills(*MARIA, patient={"middle_name": "ELENA"})
    await office.fills(*name, patient=details)
    answer = await office.ask("ADA", *MARIA, **BOTH_NAMES)
    assert answer.outcome == outcome
    if outcome == "choose":
        assert await office.count("reviews") == 0
        assert len((await office.choose("ADA", answer, 1, 2)).report.fills) == 2


async def merge_both_names(office):
    await office.fills(*MARIA)
    await office.fills(*MAIDEN, patient=STAMFORD)
    await office.send(PatientMerged(patient_id=KEY, same_as=(MAIDEN_KEY,), **ADMINISTRATOR))


async def test_a_patient_who_has_both_searched_names_needs_no_choice(office):
    await merge_both_names(office)
    await office.fills(*MAIDEN, patient={"gender": "U", "address": "9 FAR RD", "zip": "06810"})
    assert len((await office.ask("ADA", *MARIA, **BOTH_NAMES)).report.fills) == 2


@pytest.mark.parametrize("name", [MARIA, MAIDEN])
async def test_a_merged_patient_has_the_same_similar_records_under_each_name(office, name):
    await merge_both_names(office)
    await office.fills("Maria", "Quintrell", "1991-05-08", patient=STAMFORD | {"zip": "06920"})
    report = (await office.ask("ADA", *name)).report
    assert [person.likeness for person in report.patient.similar] == ["probable"]
    assert "similar_persons" in {caution.code for caution in report.cautions}


@pytest.mark.long
@pytest.mark.parametrize("is_merged_first", [False, True])
async def test_records_with_and_without_a_sex_stay_apart_after_an_administrators_decision(office, is_merged_first):
    await open_account(office.store, "JO", "Admin")
    await office.fills(*MARIA)
    await office.fills(*MARIA, patient={"gender": "U"})
    (match,) = await proposals(office)
    assert len((await office.ask("JO", *MARIA, reason="A complaint.")).report.fills) == 2
    if is_merged_first:
        await merge(office, match)
    decision = PatientMergeUndone if is_merged_first else PatientMergeDeclined
    await office.send(decision(proposal=match.no, **ADMINISTRATOR))

    listed = await office.ask("ADA", *MARIA)
    woman = next(person for person in listed.persons if person.gender == "F")
    assert len((await office.choose("ADA", listed, woman.no)).report.fills) == 1
    assert await rows(office.store, "SELECT patient_key FROM reviews") == [(KEY,)]

    await office.choose("ADA", await office.ask("ADA", *MARIA), 1, 2)
    assert len(await proposals(office)) == 1, "The user's choice has opened the match again."
    assert (await office.ask("ADA", *MARIA)).outcome == "choose"
    patient = {"first_name": "Maria", "last_name": "Olmedo", "date_of_birth": BORN_ON}
    period = {"from_on": office.now.date(), "to_on": office.now.date()}
    audit = await office.open(HistoryPatientAudited, requester="JO", patient=patient, period=period, reason="A call.")
    assert audit.outcome == "choose"
