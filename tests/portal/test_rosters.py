"""Rule 8: a roster decides who may retrieve reports, and is never replaced by accident."""

from datetime import timedelta

import pytest

from frontends.portal.sending import Refused
from messages.approval import ApprovalAgencyListReceived
from messages.history import HistoryRequestDecided, HistoryRequested
from messages.review import ReviewCaseOpened
from tests.portal.patients import BORN_ON, fills
from tests.portal.people import ADMIN, ADMINISTRATOR, OFFICER


async def with_case(portal, role):
    user = await portal.person(role)
    await portal.does(ReviewCaseOpened, account_id=user.id, case_number="C-1")
    return user


async def drop(portal, user):
    portal.clock.later(minutes=1)
    await portal.does(
        ApprovalAgencyListReceived, administrator=ADMINISTRATOR, agency=user.form["agency_name"], official_name="Lee Chief",
        official_title="Chief", sent_on=portal.today, persons=[],
    )  # fmt: skip


async def test_a_dropped_officer_retrieves_no_report_until_an_administrator_decides(portal):
    await fills(portal, await portal.person(), "Odalys", "Larch")
    officer = await with_case(portal, OFFICER)
    browser = await (await portal.browser(officer)).open("/search")
    await browser.press(
        "Submit request", {"First name": "Odalys", "Last name": "Larch", "Date of birth": BORN_ON, "Case number": "C-1"}
    )
    path = browser.path
    await portal.does(
        HistoryRequestDecided, request_id=path.split("/")[-1], administrator=ADMINISTRATOR, decision="approve"
    )
    await drop(portal, officer)
    await (await browser.open(path)).press("Retrieve report")
    assert "not on your agency's current roster" in browser.errors[0]
    admin = await (await portal.browser(await portal.person(ADMIN))).open(f"/admin/accounts/{officer.id}/keep")
    await admin.press("Confirm eligibility")
    assert "Elm Street Pharmacy" in (await browser.press("Retrieve report")).text


async def test_a_dropped_medical_examiner_gets_no_report(portal):
    examiner = await with_case(portal, "Medical Examiner")
    search = {
        "requester": examiner.id, "case_number": "C-1", "date_of_death": portal.today,
        "patient": {"first_name": "Odalys", "last_name": "Larch", "date_of_birth": BORN_ON},
    }  # fmt: skip
    await portal.does(HistoryRequested, request_id="R-1", **search)
    await drop(portal, examiner)
    with pytest.raises(Refused, match="eligibility_unconfirmed"):
        await portal.does(HistoryRequested, request_id="R-2", **search)


async def test_adding_a_known_agency_does_not_replace_its_roster(portal):
    officer = await portal.person(OFFICER, agency_name="Sheriff's Office")
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/agencies/new")
    answers = {
        "Agency name": "Sheriff’s office", "Roster members": "Kim Lee, kim@example.org", "Name of agency head": "Lee",
        "Title of agency head": "Sheriff", "This is the complete roster": True,
    }  # fmt: skip
    assert "already has a roster" in (await admin.press("Save roster", answers)).error_at("Agency name")
    assert "kim@example.org" in admin.value("Roster members")
    assert "current roster" not in (await admin.open(f"/admin/accounts/{officer.id}")).text


async def test_an_officers_account_shows_the_agency_badge_and_accepted_terms(portal):
    officer = await portal.person(OFFICER)
    admin = await (await portal.browser(await portal.person(ADMIN))).open(f"/admin/accounts/{officer.id}")
    own = await (await portal.browser(officer)).open("/account")
    for page in (admin, own):
        assert f"Agency {officer.form['agency_name']} Badge number {officer.form['badge_number']}" in page.text
        assert ", accepted on " in page.text


@pytest.mark.parametrize("listed_days_ago", [400, 0])
async def test_another_agency_s_roster_is_only_shown_to_the_administrator(portal, listed_days_ago):
    examiner = await with_case(portal, "Medical Examiner")
    await portal.does(
        ApprovalAgencyListReceived, administrator=ADMINISTRATOR, agency="Another Office", official_name="Sam Chief",
        official_title="Chief", sent_on=portal.today - timedelta(days=listed_days_ago),
        persons=[{"name": examiner.name, "email": examiner.email}],
    )  # fmt: skip
    await drop(portal, examiner)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    assert examiner.name in admin.text
    assert "on the roster of Another Office" in (await admin.open(f"/admin/accounts/{examiner.id}")).text
    patient = {"first_name": "Odalys", "last_name": "Larch", "date_of_birth": BORN_ON}
    search = {"requester": examiner.id, "case_number": "C-1", "date_of_death": portal.today, "patient": patient}
    with pytest.raises(Refused, match="eligibility_unconfirmed"):
        await portal.does(HistoryRequested, request_id="R-1", **search)
