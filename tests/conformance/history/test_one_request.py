"""A portal reads one request, whoever sent it, and what the user can still do with it (rules 28, 83, 112, 114)."""

from datetime import timedelta

import pytest

from handlers.outcomes import DONE
from messages.delegate import DelegateUnlinked
from messages.history import HistoryRequestsListed
from messages.patient import NamedPatient, PatientAlertPosted, PatientAlertWithdrawn
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import read
from tests.helpers.people import DELEGATE, PRESCRIBER, link, open_account
from tests.helpers.records import NOW, know_drugs


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, last_name="Prescriber", dea="AS1234563")
    await open_account(store, "BO", PRESCRIBER, dea="AB1234563")
    await open_account(store, "LEE", DELEGATE)
    await link(store, "LEE", "ADA")
    office = SearchOffice(store)
    for first_name in ("Maria", "Marie"):
        await office.fills(first_name, "Example", "1980-01-01", 4)
    await office.read_all()
    return office


async def one(office, requester, request_id):
    found = (await office.open(HistoryRequestsListed, requester=requester, only=request_id)).requests
    return found[0] if found else None


async def test_only_its_requester_gets_the_persons_and_only_while_choosing_is_possible(office):
    asked = await office.ask("LEE", "Mari", "Example", "1980-01-01", on_behalf_of="ADA", envelope={"sender": "ehr"})
    assert len(asked.persons) == 2
    assert (await one(office, "LEE", asked.request_id)).persons == asked.persons
    assert (await one(office, "ADA", asked.request_id)).persons == ()
    assert await one(office, "BO", asked.request_id) is None
    first = await office.choose("LEE", asked, 1)
    assert [person.no for person in (await one(office, "LEE", asked.request_id)).persons] == [2]
    office.now += timedelta(minutes=office.programme.policy.history_choice_minutes + 1)
    late = await one(office, "LEE", asked.request_id)
    assert (late.persons, late.report_ids, len(late.patient_ids)) == ((), (first.report.report_id,), 1)


async def test_an_unlinked_delegate_gets_nothing_that_the_search_found(office):
    asked = await office.ask("LEE", "Mari", "Example", "1980-01-01", on_behalf_of="ADA")
    await office.send(DelegateUnlinked(delegate="lee@example.org", supervisor="ada@example.org", by="supervisor"))
    found = await one(office, "LEE", asked.request_id)
    assert (found.patient.first_name, found.persons, found.report_ids, found.patient_ids) == ("Mari", None, None, None)


async def test_an_author_reads_own_alerts_but_learns_no_new_name(office):
    asked = await office.ask("ADA", "Maria", "Example", "1980-01-01")
    (patient_id,) = (await one(office, "ADA", asked.request_id)).patient_ids
    for author in ("ADA", "BO"):
        patient = NamedPatient(patient_id=patient_id)
        posted = PatientAlertPosted(alert_id=author, author=author, patient=patient, concern="misuse", text="Look.")
        assert await office.send(posted) == DONE
    await office.send(PatientAlertWithdrawn(alert_id="BO", author="BO"))
    rows = [row for author in ("ADA", "BO") for row in (await read(office, "own_alerts", reader=author)).items]
    assert [(row.patient.first_name, row.withdrawn_at) for row in rows] == [("MARIA", None), ("", NOW)]


async def test_a_review_leaves_the_list_before_the_projection_reads_it(office):
    office.now = NOW + timedelta(days=14)
    await office.ask("BO", "Marie", "Example", "1980-01-01")
    await office.ask("LEE", "Maria", "Example", "1980-01-01", on_behalf_of="ADA")
    assert [
        row.patient.first_name for row in (await read(office, "reviews_due", reader="ADA", state="open")).items
    ] == ["MARIE"]
