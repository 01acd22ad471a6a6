"""Agencies' lists, cases, decisions on requests, and cards."""

from datetime import date, timedelta

import pytest

from messages.approval import ApprovalAgencyListReceived
from messages.card import CardRosterReceived
from messages.history import HistoryRequested
from messages.review import ReviewCaseOpened
from tests.portal.people import ADMIN, OFFICER

BORN = date(1980, 1, 31)


@pytest.mark.long
async def test_a_list_is_pasted_corrected_and_replaced(portal):
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/agencies/new")
    answers = {
        "Agency name": "Añasco Police",
        "Name of agency head": "Pat",
        "Title of agency head": "Chief",
        "This is": True,
    }
    for wrong in ("Lou", "lou@example.org", "Lou lou@example", "Lou lou@example.org, Al al@example.org"):
        await admin.press("Save roster", answers | {"Roster members": f"Kim, kim@example.org\n\n{wrong}"})
        assert admin.error_at("Roster members").startswith("Line 3 ")
    people = 'Kim\tLee\tkim@example.org\r\n"Roe, Lou" <Lou@example.org>;\r\n'
    await admin.press("Save roster", {"Roster members": people, "Roster date": portal.today + timedelta(days=1)})
    assert admin.error_at("Roster date")
    await admin.press("Save roster", {"Roster date": portal.today})
    await (await admin.follow("Añasco Police")).follow("Update roster")
    assert admin.value("Roster members") == "Kim Lee, kim@example.org\nRoe, Lou, lou@example.org"
    pasted = "kim@example.org\tKim Lee\nRoster\nBadge\tE-Mail\tLAST NAME\tFirst name\n7\tal@example.org\tPoe\tAl"
    await admin.press("Save roster", {"Roster members": pasted, "This is": True})
    assert "Al Poe al@example.org Yes" in admin.text
    assert "kim@example.org Yes" in admin.text
    assert "lou@example.org Not on roster" in admin.text
    most = "\n".join(f"Officer Number {number}, officer.{number}@police.example.org" for number in range(2001))
    await (await admin.follow("Update roster")).press("Save roster", {"Roster members": most, "This is": True})
    assert "2000" in admin.error_at("Roster members").replace(",", "")
    await admin.press("Save roster", {"Roster members": ""})
    assert "kim@example.org Not on roster" in admin.text


@pytest.mark.long
async def test_a_case_is_opened_once_and_closed_after_a_confirmation(portal):
    officer = await (await portal.browser(await portal.person(OFFICER, is_trained=False))).open("/cases")
    assert "You must complete a 30-minute training" in officer.text
    for _ in range(2):
        await officer.press("Open case", {"Case number": "26/<1>"})
    assert "already" in officer.error_at("Case number")
    await officer.press("Close case 26/<1>")
    assert (officer.title, officer.errors) == ("Close this case?", [])
    assert "Closed on" in (await officer.press("Close case")).text
    doctor = await portal.browser(await portal.person())
    for path in ("/cases", "/cards", "/admin/requests", "/admin/agencies"):
        assert (await doctor.open(path)).status == 403


@pytest.mark.long
async def test_repeated_requests_without_a_case_reach_the_administrators(portal):
    person = await portal.person(OFFICER)
    officer = await (await portal.browser(person)).open("/search")
    for _ in range(3):
        answers = {"Case number": "26-1", "First name": "Alex", "Last name": "Example", "Date of birth": BORN}
        assert (await officer.press("Submit request", answers)).error_at("Case number")
    admin = await (await (await portal.browser(await portal.person(ADMIN))).open("/admin/conduct")).follow("C2")
    assert f"User involved {person.name} Filed by System (automatic)" in admin.text


@pytest.mark.long
async def test_the_first_decision_on_a_request_stands(portal):
    officer, admin = await portal.person(OFFICER), await portal.person(ADMIN)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    patient = {"first_name": "Alex", "last_name": "Example", "date_of_birth": BORN}
    await portal.does(HistoryRequested, request_id="R-1", requester=officer.id, case_number="26-1", patient=patient)
    first, second = [
        await (await (await portal.browser(admin)).open("/admin/requests")).follow(officer.name) for _ in range(2)
    ]
    assert "Patient Alex Example Date of birth January 31, 1980" in first.text
    await first.press("Save decision", {"Your decision": "Approve", "End date": BORN})
    assert "within the requested range" in first.error_at("End date")
    await first.press("Save decision", {"Your decision": "Deny"})
    assert "You denied the request" in first.text
    assert "There are no pending requests" in first.text
    assert "was not saved" in (await second.press("Save decision", {"Your decision": "Approve"})).errors[0]
    assert "is not pending" in (await second.open(second.path)).text
    assert (await second.open("/admin/requests/R-2")).status == 404


async def test_the_registry_learns_only_whether_a_card_is_valid(portal):
    card = {"number": "MMP-1234", "date_of_birth": BORN, "valid_until": portal.today}
    await portal.does(CardRosterReceived, as_of=portal.clock(), cards=[card])
    registry = await (await portal.browser(await portal.person("Medical Marijuana Registry"))).open("/")
    assert (
        "is currently valid"
        in (await registry.press("Verify card", {"Medical marijuana card number": "mmp 1234", "Cardholder": BORN})).text
    )
    assert "No valid card" in (await registry.press("Verify card", {"Cardholder": date(1980, 1, 30)})).text
    await registry.press("Verify card", {"Medical marijuana card number": "#1"})
    assert registry.error_at("Medical marijuana card number")
    assert "valid" not in registry.text


@pytest.mark.long
async def test_the_approver_is_warned_while_the_agencys_roster_lacks_the_requester(portal):
    officer, approver = await portal.person(OFFICER), await portal.person(ADMIN)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    patient = {"first_name": "Alex", "last_name": "Example", "date_of_birth": BORN}
    await portal.does(HistoryRequested, request_id="R-1", requester=officer.id, case_number="26-1", patient=patient)
    roster = {
        "agency": officer.form["agency_name"],
        "official_name": "Pat",
        "official_title": "Chief",
        "sent_on": portal.today,
    }
    admin = await portal.browser(approver)
    for persons in ((), ({"name": officer.name, "email": officer.email},)):
        await portal.does(ApprovalAgencyListReceived, administrator=approver.email, persons=persons, **roster)
        assert ("Not on roster" in (await admin.open("/admin/requests")).text) == (not persons)
        await (await admin.open("/admin/today")).follow(f"Report request by {officer.name}")
        assert ("not on a current roster" in admin.text) == (not persons)


async def test_the_roster_offers_to_record_a_training_only_for_an_account(portal):
    approver, applicant = await portal.person(ADMIN), await portal.applicant(OFFICER)
    await portal.does(
        ApprovalAgencyListReceived, administrator=approver.email, agency=applicant.form["agency_name"], official_name="Pat",
        official_title="Chief", sent_on=portal.today, persons=({"name": applicant.name, "email": applicant.email},),
    )  # fmt: skip
    admin = await (await portal.browser(approver)).open("/admin/agencies")
    assert "Record it after the registration is approved" in (await admin.follow(applicant.form["agency_name"])).text
    assert "Record training" not in admin.text
