"""Rule 106: a search counts as a review if there is no report of the patient to open."""

import pytest

from messages.patient import PatientMerged
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.merges import repeat_migration
from tests.helpers.people import DELEGATE, link, open_account
from tests.helpers.records import know_drugs

BORN_ON = "1953-02-11"
PATIENT = ("Linda", "Tansy", BORN_ON)
STRANGER = ("Linda", "Prescott", BORN_ON)
MARRIED = ("Linda", "Yarrow", BORN_ON)
MARRIED_NAME = ({"first_name": "Linda", "last_name": "Yarrow"},)


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "SAM", last_name="Prescriber", dea="AS1234563")
    office = SearchOffice(store)
    await office.fills(*STRANGER)
    return office


async def is_prescription_reviewed(office, patient=PATIENT, **details):
    """Report a prescription that was written today, and return whether a review was found for it."""
    today = office.now.date()
    await office.fills(*patient, filled_on=today, patient=details)
    await office.read_all()
    return not await rows(office.store, f"SELECT patient_id FROM missed_reviews WHERE written_on = '{today}'")


@pytest.mark.parametrize("facts", [{}, {"gender": "F"}, {"zip": "06103"}])
async def test_a_list_of_strangers_counts_for_the_searched_name(office, facts):
    assert (await office.ask("SAM", *PATIENT, **facts)).outcome == "choose"
    assert await is_prescription_reviewed(office)


@pytest.mark.parametrize(
    ("facts", "reported"),
    [({}, PATIENT), ({"gender": "F"}, PATIENT), ({"zip": "06810"}, PATIENT), ({}, ("Linda M", "Tansy", BORN_ON))],
)
async def test_a_search_for_a_new_patient_counts_if_the_pharmacy_reports_no_sex(office, facts, reported):
    await office.ask("SAM", *PATIENT, **facts)
    assert await is_prescription_reviewed(office, reported, gender="U")


async def test_a_namesakes_report_does_not_count_for_a_patient_without_a_sex(office):
    await office.fills(*PATIENT, patient={"middle_name": "MAY"})
    assert (await office.ask("SAM", *PATIENT)).outcome == "complete"
    assert not await is_prescription_reviewed(office, gender="U", middle_name="ROSE", address="9 FAR RD", zip="06810")


async def test_the_upgrade_withdraws_the_missed_review_of_a_patient_without_a_sex(office, monkeypatch):
    await office.ask("SAM", *PATIENT)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("handlers.reviews.similar_names._is_similar", lambda *_: False)
        assert not await is_prescription_reviewed(office, gender="U")
    await repeat_migration(office, "0840", skipped_statements=0)
    await office.ask("SAM", "Kim", "Other", "1990-01-01")
    await office.read_all()
    assert not await rows(office.store, f"SELECT 1 FROM missed_reviews WHERE written_on = '{office.now.date()}'")


async def test_a_list_of_strangers_does_not_count_for_the_strangers(office):
    await office.ask("SAM", *PATIENT)
    assert not await is_prescription_reviewed(office, STRANGER)


async def test_a_namesake_with_another_birth_date_is_a_stranger(office):
    await office.fills("Linda", "Tansy", "1953-02-12")
    answer = await office.ask("SAM", *PATIENT)
    assert "TANSY" in {person.last_name for person in answer.persons}
    assert await is_prescription_reviewed(office)


async def test_a_delegates_list_of_strangers_counts_for_the_supervisor(office):
    await open_account(office.store, "KIM", DELEGATE)
    await link(office.store, "KIM", "SAM")
    await office.ask("KIM", *PATIENT, on_behalf_of="SAM")
    assert await is_prescription_reviewed(office)


@pytest.mark.parametrize("is_opened", [False, True])
@pytest.mark.parametrize("facts", [{"zip": "06810"}, {"middle_name": "Rose"}, {"gender": "M"}])
async def test_a_listed_person_with_the_searched_name_needs_the_report_opened(office, facts, is_opened):
    await office.fills(*PATIENT, patient={"middle_name": "MAY"})
    answer = await office.ask("SAM", *PATIENT, **facts)
    (listed,) = (person for person in answer.persons if person.last_name == "TANSY")
    assert not listed.is_exact
    if is_opened:
        await office.choose("SAM", answer, listed.no)
    assert await is_prescription_reviewed(office) is is_opened


async def test_a_listed_person_with_an_additional_name_needs_the_report_opened(office):
    await office.fills(*MARRIED)
    assert (await office.ask("SAM", *PATIENT, zip="06810", other_names=MARRIED_NAME)).outcome == "choose"
    assert not await is_prescription_reviewed(office)


async def test_a_person_who_was_merged_with_the_searched_name_needs_the_report_opened(office):
    await office.fills(*PATIENT)
    await office.read_all()
    keys = dict(await rows(office.store, "SELECT last_name, patient_key FROM patient_identities"))
    decision = {"administrator": "a@example.org", "reason": "She has married."}
    await office.send(PatientMerged(patient_id=keys["PRESCOTT"], same_as=(keys["TANSY"],), **decision))
    await change(office.store, "UPDATE dispensations SET state = 'withdrawn' WHERE patient_last_name = 'TANSY'")
    assert (await office.ask("SAM", *PATIENT)).outcome == "choose"
    assert await rows(office.store, "SELECT patient_key FROM reviews") == []


async def test_each_searched_name_counts(office):
    await office.ask("SAM", *PATIENT, other_names=MARRIED_NAME)
    assert await is_prescription_reviewed(office, MARRIED)


@pytest.mark.parametrize("facts", [{}, {"zip": "06810"}], ids=["released at once", "chosen"])
async def test_a_name_without_fills_counts_when_the_report_under_another_name_is_opened(office, facts):
    await office.fills(*PATIENT)
    answer = await office.ask("SAM", *PATIENT, other_names=MARRIED_NAME, **facts)
    if facts:
        await office.choose("SAM", answer, next(person.no for person in answer.persons if person.last_name == "TANSY"))
    assert await is_prescription_reviewed(office, MARRIED)


async def test_a_list_does_not_count_while_the_patient_may_be_in_unread_records(office, monkeypatch):
    await office.read_all()
    monkeypatch.setattr("store.history.fills.SEARCHED_MAX", 1)
    monkeypatch.setattr("store.history.fills.UNREAD_MAX", 1)
    await office.fills("Kim", "Other", "1990-01-01", 3)
    answer = await office.ask("SAM", *PATIENT)
    assert answer.outcome == "choose"
    assert answer.complete_to is not None
    assert await rows(office.store, "SELECT patient_key FROM reviews") == []
