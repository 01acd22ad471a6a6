"""From a report of misuse to the printed list of searches, and no patient's name on the way without a reason."""

import re
from datetime import timedelta

import pytest

from messages.account import AccountRevoked
from messages.conduct import ConductReported
from messages.history import HistoryReportCollected, HistoryRequestDecided, HistoryRequested
from messages.review import ReviewCaseOpened
from tests.portal.patients import BORN_ON, fills
from tests.portal.people import ADMIN, ADMINISTRATOR, OFFICER

MARKUP = "<b>Neighbor</b> & co"


async def search(portal, person, request_id, first_name, **fields):
    patient = {"first_name": first_name, "last_name": "Quill", "date_of_birth": BORN_ON}
    await portal.does(HistoryRequested, request_id=request_id, requester=person.id, patient=patient, **fields)


@pytest.mark.long
async def test_a_report_of_misuse_is_investigated_and_leaves_today(portal):
    doctor, administrator = await portal.person(), await portal.person(ADMIN)
    for first_name in ("Toby", "Tobias"):
        await fills(portal, doctor, first_name, "Quill")
    await search(portal, doctor, "R-1", "Toby", is_current_patient=True)
    await portal.does(ConductReported, case_id="1", what="suspected_misuse", text="Snoops.", account_id=doctor.id)
    admin = await portal.browser(administrator)
    case = (await (await admin.open("/admin/today")).follow("Complaint C2")).path

    await admin.follow("Audit this user’s searches")
    assert "Quill" not in admin.text
    assert case.rpartition("/")[2] in admin.value("Reason")
    await admin.press("Run audit", {"Reason": "", "Start date": portal.today + timedelta(days=1)})
    assert all(admin.error_at(label) for label in ("Reason", "End date"))
    await admin.press("Run audit", {"Reason": MARKUP, "Start date": portal.today})
    assert all(words in admin.text for words in ("Toby Quill", f"Reason {MARKUP}", f"Run by {administrator.name}"))

    await (await admin.open(case)).follow("Audit searches for a patient")
    await admin.press("Run audit", {"First name": "Tobi", "Last name": "Quill", "Date of birth": BORN_ON})
    assert doctor.name not in admin.text
    await admin.press("View searches for Toby")
    assert (doctor.name in admin.text, admin.response.url.path) == (True, "/admin/searches/patient")
    await admin.press("View searches for Tobias")
    assert (admin.text.count(doctor.name), "Toby" in admin.text.partition("Similar patients")[0]) == (1, False)
    assert re.search(f"{doctor.name}.*? Sent by test Saw the patient listed as a similar patient Tobias", admin.text)

    await (await admin.open(case)).press("Close complaint", {"Finding": "Substantiated", "I understand": True})
    today = (await admin.open("/admin/today")).text
    assert ("Open complaints" in today, "Closed complaints" in today) == (False, True)

    colleague = await (await portal.browser(await portal.person(ADMIN))).open("/admin/searches")
    await (await colleague.follow("User search audit")).press("Find user", {"Name": administrator.email})
    await (await colleague.follow(administrator.name)).press("Run audit", {"Reason": "Yearly check"})
    assert f"Searches by {doctor.name}" in colleague.text
    assert "cannot audit your own searches" in (await admin.open(f"/admin/searches/by/{administrator.id}")).text
    await (await admin.open("/admin/searches/by/NPI:1234567893")).press("Run audit", {"Reason": "Refused"})
    assert "(account not found)" in admin.text


@pytest.mark.long
async def test_the_printouts_of_a_case_have_what_decides_it(portal):
    doctor, other = await portal.person(), await portal.person()
    await fills(portal, doctor, "Toby", "Quill")
    await fills(portal, other, "Maren", "Quill")
    for name in ("Toby", "Maren", "Kim"):
        await search(portal, doctor, name, name, is_current_patient=True)
    await portal.does(ConductReported, case_id="1", what="suspected_misuse", text="Snoops.", account_id=doctor.id)
    admin = await portal.browser(await portal.person(ADMIN))
    case = (await (await admin.open("/admin/today")).follow("Complaint C2")).path
    assert "data-print" in admin.response.text
    assert "ask the agency to call" in admin.text

    await (await admin.follow("Audit this user’s searches")).press("Run audit")
    found = re.findall(
        r"Attestation: current patient Prescribed or dispensed for this patient: ([a-z ]+) (\w+)", admin.text
    )
    assert found == [("unknown", "Kim"), ("no fill on record", "Maren"), ("yes", "Toby")]
    assert f"DEA {doctor.form['dea_number']}" in admin.text
    assert (await admin.follow("Back to complaint")).path == case

    await admin.follow("Audit searches for a patient")
    await admin.press("Run audit", {"First name": "Maren", "Last name": "Quill", "Date of birth": BORN_ON})
    assert re.search(f"DEA {doctor.form['dea_number']}.* no fill on record", admin.text)
    assert (await admin.follow("Back to complaint")).path == case


@pytest.mark.long
async def test_an_administrator_sees_the_patient_of_another_only_to_decide(portal):
    doctor, officer = await portal.person(), await portal.person(OFFICER)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    await search(portal, doctor, "R-1", "Toby", is_current_patient=True, reason="Mr. Quill asked.")
    await search(portal, officer, "R-2", "Toby", case_number="26-1")
    admin = await portal.browser(await portal.person(ADMIN))
    of_both = [f"{path}R-{no}" for path in ("/requests/", "/search?again=") for no in (1, 2)]
    for path in ("/requests", "/admin/requests", "/admin/requests/R-1", *of_both):
        await admin.open(path)
        assert (admin.status, "Quill" in admin.response.text) == (200, False), path
    assert (await admin.open("/requests/R-1/mixed-up")).status == 404
    assert "Toby Quill" in (await admin.open("/admin/requests/R-2")).text
    await admin.press("Save decision", {"Your decision": "Approve"})
    assert "Toby Quill" in (await admin.open("/admin/requests/R-2")).text
    await admin.press("Take back approval", {"Reason for taking back": "It was the wrong case."})
    assert "Quill" not in (await admin.open("/admin/requests/R-2")).text


@pytest.mark.long
async def test_an_administrator_closes_a_former_officers_case_from_the_patients_copy(portal):
    doctor, officer = await portal.person(), await portal.person(OFFICER)
    await fills(portal, doctor, "Toby", "Quill")
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    await search(portal, officer, "R-1", "Toby", case_number="26-1")
    await portal.does(HistoryRequestDecided, request_id="R-1", administrator=ADMINISTRATOR, decision="approve")
    await portal.does(HistoryReportCollected, request_id="R-1", requester=officer.id)
    admin = await portal.browser(await portal.person(ADMIN))
    assert "Close case 26-1" not in (await admin.open(f"/admin/accounts/{officer.id}")).text
    await portal.does(AccountRevoked, account_id=officer.id, administrator=ADMINISTRATOR, ground="other")

    async def make_copy():
        patient = {"First name": "Toby", "Last name": "Quill", "Date of birth": BORN_ON}
        identity = {"Type of ID": "Passport", "Scan or photo": ("id.png", b"scan")}
        await (await admin.open("/admin/copy")).press("Create report", patient | identity)
        assert "never includes accesses for an open investigation" in admin.text
        return admin.text.partition("Access history")[2]

    assert officer.name not in await make_copy()
    await (await admin.follow("Review case 26-1")).press("Close case 26-1")
    assert (await admin.press("Close case")).error_at("Reason")
    await admin.press("Close case", {"Reason": MARKUP})
    assert all(words in admin.text for words in ("The case has been closed", MARKUP))
    assert officer.name in await make_copy()
    assert "Review case" not in admin.text


async def test_a_task_about_an_operator_leads_to_the_operators_audit(portal):
    admin = await portal.browser(await portal.person(ADMIN))
    assert "You are auditing olga (system operator)" in (await admin.open("/admin/accounts/operator:olga")).text


@pytest.mark.long
async def test_the_audit_of_a_request_that_was_taken_back_says_what_happened_in_order(portal):
    officer, approver = await portal.person(OFFICER), await portal.person(ADMIN)
    await fills(portal, await portal.person(), "Toby", "Quill")
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    await search(portal, officer, "R-1", "Toby", case_number="26-1")
    decision = {"request_id": "R-1", "administrator": approver.email}
    await portal.does(HistoryRequestDecided, **decision, decision="approve")
    await portal.does(HistoryReportCollected, request_id="R-1", requester=officer.id)
    await portal.does(HistoryRequestDecided, **decision, decision="deny", takes_back=True, reason="The wrong case.")
    admin = await (await portal.browser(approver)).open(f"/admin/searches/by/{officer.id}")
    await admin.press("Run audit", {"Reason": "A referral."})
    assert re.search("taken back.*Retrieved.*Approved.*Requested a report", admin.text)
    assert not re.search("Search: denied|Another administrator must review", admin.text)
