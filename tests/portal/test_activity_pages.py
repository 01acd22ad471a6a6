"""Who can open the pages for an investigator's report on a prescriber or pharmacy, and what they say about mistakes."""

from datetime import timedelta

import pytest

from frontends.portal.wording import format_date
from handlers.history.activity_reports import approved_activity
from handlers.history.searches import records
from handlers.program.roles import standard_roles
from messages.history import HistoryActivityRequested, HistoryRequestDecided
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from tests.portal.patients import fills
from tests.portal.people import ADMIN, ADMINISTRATOR, OFFICER, made_up

pytestmark = pytest.mark.long


async def test_only_investigators_can_open_the_pages(portal):
    doctor = await portal.person()
    roles = {role.profile: role for role in standard_roles()}.values()
    for role in roles:
        person = await portal.person(role.name, supervisor=doctor if role.is_delegate else None)
        browser = await portal.browser(person)
        statuses = [(await browser.open(path)).status for path in ("/cases/activity", "/cases/activity/R-1")]
        # An investigator is sent on to the list of cases, and to a request that does not exist.
        assert statuses == ([200, 404] if role.history == "investigator" else [403, 403]), role.name
    for visitor in (await portal.browser(), await portal.browser(await portal.applicant(OFFICER))):
        assert "Submit request" not in (await visitor.open("/cases/activity")).text


async def test_the_form_names_each_mistake(portal):
    person = await portal.person(OFFICER)
    officer = await (await portal.browser(person)).open("/cases/activity")
    assert "You have no open case" in officer.text
    await portal.does(ReviewCaseOpened, account_id=person.id, case_number="26-1")
    await (await officer.open("/cases")).follow("Request a prescriber or pharmacy report")
    await officer.press("Submit request", {"Case": "26-1", "Start date": portal.today})
    assert "either one prescriber or one pharmacy" in officer.error_at("Prescriber's DEA number")
    await officer.press("Submit request", {"Pharmacy's DEA number": "AB1234560"})
    assert "not a valid DEA number" in officer.error_at("Pharmacy's DEA number")
    await officer.press("Submit request", {"Pharmacy's DEA number": "ab 1234563"})
    assert "Pharmacy activity (AB1234563)" in officer.text


async def test_an_approval_is_taken_back_between_two_pages(portal, monkeypatch):
    monkeypatch.setattr(approved_activity, "_PAGE_FILLS", 1)
    person, doctor = await portal.person(OFFICER), await portal.person()
    await fills(portal, doctor, "Alex", "Example", days_ago=(5, 40))
    await portal.does(ReviewCaseOpened, account_id=person.id, case_number="26-1")
    period = {"from_on": portal.today - timedelta(days=60), "to_on": portal.today}
    request = {"request_id": "R-1", "case_number": "26-1", "prescriber": doctor.form["dea_number"], "period": period}
    await portal.does(HistoryActivityRequested, requester=person.id, **request)
    await portal.does(HistoryRequestDecided, request_id="R-1", administrator=ADMINISTRATOR, decision="approve")
    officer = await (await portal.browser(person)).open("/requests/R-1")
    assert f"expires after {format_date(portal.today + timedelta(days=30))}" in officer.text
    await officer.press("Retrieve report")
    assert f"was generated for {person.name} on" in officer.text
    assert '"Fill">1<' in officer.response.text  # Cautions name fills by their numbers.

    admin = await (await portal.browser(await portal.person(ADMIN))).open("/requests/R-1")
    assert doctor.name in (await admin.follow("Take back the approval")).text
    await admin.press("Take back approval", {"Reason for taking": "Wrong case."})
    assert "You took back the approval" in admin.text
    assert "was taken back" in (await officer.press("Retrieve page 2")).errors[0]
    await officer.follow("Back to the request")
    assert "Wrong case." in officer.text
    assert "View saved report" not in officer.text
    assert (officer.title, "denied" in officer.text) == ("Approval taken back", False)
    assert "Approval taken back" in (await officer.open("/requests")).text


async def test_the_pages_point_out_a_number_of_the_other_type_and_a_closed_case(portal):
    person, doctor = await portal.person(OFFICER), await portal.person()
    case = {"account_id": person.id, "case_number": "26-1"}
    await portal.does(ReviewCaseOpened, **case)
    request = {"request_id": "R-1", "case_number": "26-1", "pharmacy": doctor.form["dea_number"]}
    await portal.does(HistoryActivityRequested, requester=person.id, **request)
    await portal.does(ReviewCaseClosed, **case)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/requests/R-1")
    assert f"registered to the prescriber {doctor.name}" in admin.text
    assert "an approval would give no access" in admin.text

    await portal.does(ReviewCaseOpened, **case)
    await admin.press("Save decision", {"Your decision": "Approve", "Reason": "Checked."})
    officer = await portal.browser(person)
    assert "Retrieve the report for case 26-1" in (await officer.open("/to-do")).text
    for change in (ReviewCaseClosed, ReviewCaseOpened):
        await portal.does(change, **case)
        assert "Retrieve the report" not in (await officer.open("/to-do")).text
        assert "Approval ended" in (await officer.open("/requests")).text
    await officer.open("/requests/R-1")
    assert all(words in officer.text for words in ("Checked.", "ended when the case was closed"))
    assert "Retrieve report" not in officer.text


async def approve_report(portal, person, number, request_id="R-1", case_number="26-1"):
    await portal.does(ReviewCaseOpened, account_id=person.id, case_number=case_number)
    request = {"request_id": request_id, "case_number": case_number, "prescriber": number}
    await portal.does(HistoryActivityRequested, requester=person.id, **request)
    await portal.does(HistoryRequestDecided, request_id=request_id, administrator=ADMINISTRATOR, decision="approve")


async def test_an_administrator_finds_a_decided_request(portal, monkeypatch):
    monkeypatch.setattr(records, "_PAGE", 1)
    person, other, doctor = await portal.person(OFFICER), await portal.person(OFFICER), await portal.person()
    await approve_report(portal, person, doctor.form["dea_number"])
    await approve_report(portal, other, doctor.form["dea_number"], "R-2", "26-2")
    await approve_report(portal, person, doctor.form["dea_number"], "R-3", "26-3")
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    await (await admin.follow("Law enforcement requests")).follow(f"{person.name}, case 26-3")
    assert all(words in admin.text for words in ("Status Approved", "Take back the approval"))

    await (await admin.open("/admin/requests")).press("Next page")
    assert ("26-2" in admin.text, "26-3" in admin.text) == (True, False)
    await admin.press("Search", {"Case number": "26-1"})
    assert (f"{person.name}, case 26-1" in admin.text, "26-2" in admin.text) == (True, False)
    await admin.press("Search", {"Decided on or before": portal.today - timedelta(days=1)})
    assert "No decided requests were found" in admin.text
    assert (await admin.press("Search", {"Case number": "x" * 500})).error_at("Case number")

    await (await admin.open(f"/admin/accounts/{person.id}")).follow("View this user’s approved and denied requests")
    assert "case 26-1" in (await admin.press("Next page")).text
    assert (await admin.open("/admin/requests?investigator=%20x")).status == 404


@pytest.mark.parametrize("has_account", [True, False])
async def test_the_report_begins_with_its_subject_and_says_who_else_was_named(portal, has_account):
    person, doctor = await portal.person(OFFICER), await portal.person() if has_account else made_up()
    await fills(portal, doctor, "Alex", "Example", days_ago=(5, 40), payment_type="01")
    other = {"dea": doctor.form["dea_number"], "last_name": "OAK", "first_name": "TINA"}
    written_on = portal.today - timedelta(days=9)
    await fills(portal, doctor, "Bo", "Example", days_ago=(3,), prescriber=other, written_on=written_on.isoformat())
    await approve_report(portal, person, doctor.form["dea_number"])
    officer = await (await (await portal.browser(person)).open("/requests/R-1")).press("Retrieve report")
    heading, _, table = " ".join(officer.text.split()).partition("Fills, newest first")
    assert all(words in heading for words in (doctor.name, "Case 26-1", "Date range", "3 fills", "2 private pay"))
    assert (table.count("Private pay"), table.count("Tina Oak")) == (2, 1)
    assert f"{written_on:%b} {written_on.day}, {written_on.year}" in table
    assert ("named Tina Oak as the prescriber" in table) is has_account


async def test_a_future_end_date_is_shown_at_its_own_field(portal):
    doctor = await (await portal.browser(await portal.person())).open("/activity")
    dates = {"Report start date": portal.today, "Report end date": portal.today + timedelta(days=1)}
    await doctor.press("View prescriptions", dates)
    assert doctor.error_at("Report end date").endswith("The end date cannot be in the future.")
