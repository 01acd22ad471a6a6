"""A form whose records have changed since it was shown is refused once, and then shows the current state."""

import re
from datetime import timedelta

import pytest

from frontends.portal.forms import OUTDATED
from messages.account import AccountCorrected, AccountSuspended, AccountTermsPublished
from messages.approval import ApprovalAdministratorDecided
from messages.conduct import ConductReported
from messages.delegate import DelegateLinked
from messages.message import is_worth_waiting_for
from messages.registration import RegistrationInformationSupplied
from messages.ticket import TicketOpened
from tests.portal.changing_routes import find_changing_routes
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE, OFFICER, made_up
from tests.portal.pharmacies import pharmacy

PROTECTED = {
    "admin": [
        "/admin/accounts/{account_id}/{act}", "/admin/accounts/{account_id}/numbers", "/admin/agencies/{agency}/list",
        "/admin/conduct/{reference}", "/admin/pharmacies/senders/{sender:path}", "/admin/pharmacies/{number}/change",
        "/admin/pharmacies/{number}/close", "/admin/pharmacies/{number}/end-exemption", "/admin/pharmacies/{number}/exempt",
        "/admin/registrations/{reference}", "/admin/terms/new", "/admin/tickets/{number}",
    ],
    "applicant": [
        "/registrations/{reference}/details", "/registrations/{reference}/question", "/registrations/{reference}/supervisors",
        "/registrations/{reference}/withdraw",
    ],
    "doctor": ["/account/details", "/delegates", "/delegates/requests/{reference}"],
}  # fmt: skip
"""The routes that compare what their page showed, by a user who may open them."""
EXEMPT = {
    "It only adds something, which undoes nobody's change.": [
        "/account/dea-number", "/account/role/details", "/admin/agencies/new", "/admin/pharmacies/new", "/cases",
        "/delegates/add", "/help", "/misuse", "/register/form", "/reports/register", "/requests/{id}/alert",
        "/requests/{id}/mixed-up", "/tickets/{number}",
    ],
    "It is the user's own statement or secret.": [
        "/account/email", "/account/employment", "/account/factor", "/account/password", "/confirm-address/{change_id}",
        "/reports/zero", "/reset/{id}", "/verify/{reference}",
    ],
    "A refusal would lose its file.": ["/registrations/{reference}/documents", "/reports/new"],
    "Its message names an item or a version, whose state the workers check.": [
        "/account/changes", "/admin/cards", "/admin/cases/{account_id}/close", "/admin/changes/{account_id}",
        "/admin/patients/{no}", "/admin/pharmacies/files/{file}", "/admin/pharmacies/{number}/errors",
        "/admin/pharmacies/{number}/nothing-dispensed", "/admin/pharmacies/{number}/senders", "/admin/requests/{request}",
        "/admin/pharmacies/dismissed", "/admin/terms",
        "/admin/today/{section}", "/alerts/posted/{id}", "/cases/close", "/delegates/remove/{id}", "/reports/fill",
        "/reports/not-dispensed", "/reports/resubmitted", "/reports/zero/{number}", "/terms", "/terms/{version:path}",
    ],
    "The console posts the items that it showed, and acts only on those.": [
        "console /failures/{cause}", "console /messages/{seq:int}", "console /outgoing", "console /outgoing/stopped/restore",
        "console /pause", "console /schedule",
    ],
    "It changes no record.": ["/admin/accounts/{account_id}", "console /broker"],
}  # fmt: skip
SUSPENSION = {"Reason": "Violated program policy"}
WHOLE_ROSTER = {"This is the complete roster": True}


@pytest.fixture
async def admin(portal):
    return await portal.person(ADMIN)


async def tab(portal, person, path):
    return await (await portal.browser(person)).open(path)


async def open_ticket(portal, requester):
    answer = await portal.does(
        TicketOpened, ticket_id="T", requester_name=requester.name, requester_email=requester.email, category="medium",
        subject="Printing", description="It does not print.",
    )  # fmt: skip
    return answer.result["number"]


def test_every_route_that_changes_a_record_is_protected_or_exempt_for_a_reason():
    listed = [route for routes in (*PROTECTED.values(), *EXEMPT.values()) for route in routes]
    assert sorted(find_changing_routes()) == sorted(listed)


async def test_every_form_of_a_protected_route_is_refused_if_its_records_differ(portal, admin):
    doctor, own = await portal.person(), await pharmacy(portal)
    await portal.person(OFFICER)
    await portal.person(DELEGATE, supervisor=doctor)
    applicant = await portal.applicant(DELEGATE, supervisor=doctor)
    await portal.does(
        ApprovalAdministratorDecided, registration_id=applicant.id, administrator=ADMINISTRATOR,
        decision="want_information", question="Where do you work?",
    )  # fmt: skip
    complaint = await portal.does(ConductReported, case_id="C", what="policy_violation", text="It was shared.")
    values = {"account_id": doctor.id, "act": "suspend", "agency": 1, "number": own.dea, "reference": applicant.id}
    paths = {
        "/admin/conduct/{reference}": f"/admin/conduct/{complaint.result['reference']}",
        "/admin/tickets/{number}": f"/admin/tickets/{await open_ticket(portal, doctor)}",
        "/admin/pharmacies/senders/{sender:path}": "/admin/pharmacies/senders/portal",
    }
    for user, routes in PROTECTED.items():
        browser = await portal.browser({"admin": admin, "applicant": applicant, "doctor": doctor}[user])
        for route in routes:
            await browser.open(paths.get(route) or route.format(**values))
            forms = [form for form in browser.main.all("form") if not form.get("enctype")]
            clicks = [browser.filled(form.all("button")[-1].text) for form in forms]
            assert clicks, route
            for click in clicks:
                click["data"]["_shown"] = re.sub(r"(record\.\w+)=\w+", r"\1=earlier", *click["data"]["_shown"])
                portal.broker.kinds.clear()
                assert (await browser.send(click)).errors == [OUTDATED], route
                assert not any(map(is_worth_waiting_for, portal.broker.kinds)), route


async def test_an_older_form_neither_shortens_nor_ends_a_colleague_s_suspension(portal, admin):
    path = f"/admin/accounts/{(await portal.person()).id}"
    older, newer = await tab(portal, admin, f"{path}/suspend"), await tab(portal, admin, f"{path}/suspend")
    await newer.press("Suspend account", SUSPENSION | {"Explanation": "Shared a report."})
    await older.press("Suspend account", SUSPENSION | {"Reinstatement date": portal.today + timedelta(days=1)})
    assert older.errors[0] == OUTDATED
    assert "remains in effect until the account is reinstated" in older.text
    assert (older.title, older.value("Year"), older.value("Explanation")) == (
        "Change suspension",
        "",
        "Shared a report.",
    )

    await older.open(f"{path}/reinstate")
    await (await newer.open(f"{path}/suspend")).press("Change suspension", {"Explanation": "Sold a report."})
    assert (await older.press("Reinstate account", {"Explanation": "Settled."})).errors == [OUTDATED]
    assert "Sold a report." in older.text
    assert older.value("Explanation") == "Settled."
    assert "has been reinstated" in (await older.press("Reinstate account")).page.text


async def test_changing_only_the_reason_of_a_suspension_keeps_its_end(portal, admin):
    doctor, until = await portal.person(), portal.today + timedelta(days=9)
    await portal.does(AccountSuspended, account_id=doctor.id, administrator=ADMINISTRATOR, ground="other", until=until)
    browser = await tab(portal, admin, f"/admin/accounts/{doctor.id}/suspend")
    await browser.press("Change suspension", SUSPENSION)
    assert f"The suspension ends on {until:%B} {until.day}" in browser.text
    assert "Violated program policy" in browser.text


async def test_neither_a_double_click_nor_a_first_sign_in_refuses_a_form(portal, admin):
    doctor = await portal.person()
    browser = await tab(portal, admin, f"/admin/accounts/{doctor.id}/suspend")
    await portal.cookie_of(doctor)
    click = browser.filled("Suspend account", SUSPENSION)
    for _ in range(2):
        assert "has been suspended" in (await browser.send(click)).page.text
    assert browser.text.count("Violated program policy") == 1


async def test_a_form_that_is_tried_again_after_an_outage_is_compared(portal, admin):
    doctor = await portal.person()
    browser = await tab(portal, admin, f"/admin/accounts/{doctor.id}/suspend")
    portal.broker.is_away = True
    await browser.press("Suspend account", SUSPENSION)
    portal.broker.is_away = False
    await portal.does(AccountSuspended, account_id=doctor.id, administrator=ADMINISTRATOR, ground="other")
    assert (await browser.press("Try again")).errors[0] == OUTDATED


async def test_an_older_form_does_not_bring_back_a_dropped_officer(portal, admin):
    officer = await portal.person(OFFICER)
    older, newer = [await tab(portal, admin, "/admin/agencies/1/list") for _ in range(2)]
    await newer.press("Save roster", WHOLE_ROSTER | {"Roster members": "Kim Lee, kim@example.org"})
    await older.press("Save roster", WHOLE_ROSTER | {"Title of agency head": "Colonel"})
    assert older.errors[0] == OUTDATED
    assert "current value" in older.error_at("Roster members")
    assert "check the box" in (await older.press("Save roster")).errors[0]
    assert "Colonel" in (await older.press("Save roster", WHOLE_ROSTER)).text
    assert "not on a current roster" in (await older.open(f"/admin/accounts/{officer.id}")).text


@pytest.mark.parametrize("has_mistake", [False, True])
async def test_an_older_form_does_not_undo_a_sale(portal, admin, has_mistake):
    own, new_dea = await pharmacy(portal, submitters=["portal"]), made_up().form["dea_number"]
    older, newer = [await tab(portal, admin, f"/admin/pharmacies/{own.dea}/change") for _ in range(2)]
    await newer.press("Save changes", {"Name": "Buyer Drugs", "DEA number": new_dea})
    await older.press("Save changes", {"Phone number": "860-555-0199", "Additional contacts": "@" * has_mistake})
    assert older.errors[0] == OUTDATED
    await older.press("Save changes", {"Additional contacts": ""})
    assert (older.title, older.path) == ("Buyer Drugs", f"/admin/pharmacies/{new_dea}")
    assert "860-555-0199" in older.text


@pytest.mark.parametrize("is_timed_out", [False, True])
async def test_an_older_profile_form_does_not_undo_a_corrected_name(portal, is_timed_out):
    doctor = await portal.person()
    browser = await tab(portal, doctor, "/account/details")
    await portal.does(
        AccountCorrected, account_id=doctor.id, administrator=ADMINISTRATOR, first_name="Robyn", reason="Misspelled."
    )
    portal.clock.later(minutes=20 * is_timed_out)
    await browser.press("Save changes", {"Job title": "Chief"})
    if is_timed_out:
        await browser.press("Sign in", {"Email address": doctor.email, "Password": doctor.password})
    assert browser.errors[0] == OUTDATED
    await browser.press("Save changes")
    assert f"Name Robyn {doctor.form['last_name']}" in browser.text
    assert "Chief" in browser.text


async def test_an_answer_does_not_close_a_question_that_was_not_shown(portal):
    applicant = await portal.applicant()
    asking = {"registration_id": applicant.id, "administrator": ADMINISTRATOR, "decision": "want_information"}
    await portal.does(ApprovalAdministratorDecided, **asking, question="Where do you work?")
    browser = await tab(portal, applicant, f"/registrations/{applicant.id}/question")
    await portal.does(ApprovalAdministratorDecided, **asking, question="Since when?")
    assert (await browser.press("Submit response", {"Your response": "At the clinic."})).errors == [OUTDATED]
    assert "Since when?" in browser.text
    assert browser.value("Your response") == "At the clinic."


async def test_a_supervisor_does_not_approve_a_name_that_was_not_shown(portal):
    doctor = await portal.person()
    applicant = await portal.applicant(DELEGATE, supervisor=doctor)
    browser = await tab(portal, doctor, f"/delegates/requests/{applicant.id}")
    form = applicant.form | {"first_name": "Quentin"}
    await portal.does(RegistrationInformationSupplied, registration_id=applicant.id, applicant=form)
    assert (await browser.press("Submit decision", {"Does this person": "Yes"})).errors == [OUTDATED]
    assert "You approved Quentin" in (await browser.press("Submit decision")).page.text


async def test_new_terms_do_not_replace_a_version_that_was_not_shown(portal, admin):
    browser = await tab(portal, admin, "/admin/terms/new")
    later = portal.today + timedelta(days=3)
    await portal.does(AccountTermsPublished, version="B", effective_on=later, administrator=ADMINISTRATOR, text="B")
    answers = {"Version name": "A", "Effective date": later, "Terms of use text": "Mine", "I have reviewed": True}
    assert (await browser.press("Publish terms", answers)).errors == [OUTDATED]
    assert "Version B" in browser.text
    assert browser.value("Terms of use text") == "Mine"


async def test_a_ticket_is_not_resolved_over_an_unread_reply_but_a_reply_is_never_refused(portal, admin):
    doctor = await portal.person()
    number = await open_ticket(portal, doctor)
    staff, requester = (
        await tab(portal, admin, f"/admin/tickets/{number}"),
        await tab(portal, doctor, f"/tickets/{number}"),
    )
    await requester.press("Send reply", {"Your reply": "Still broken."})
    assert (await staff.press("Resolve ticket", {"Resolution": "Fixed."})).errors == [OUTDATED]
    assert "Still broken." in staff.text
    assert "has been resolved" in (await staff.press("Resolve ticket")).page.text
    assert "has been sent" in (await requester.press("Send reply", {"Your reply": "Really."})).page.text


@pytest.mark.parametrize("change", ["patient", "supervisor"])
async def test_next_patient_opens_nobody_whom_it_did_not_name(portal, change):
    doctor, colleague = await portal.person(), await portal.person()
    delegate = await portal.person(DELEGATE, supervisor=doctor)
    await portal.does(DelegateLinked, by="supervisor", supervisor=colleague.email, delegate=delegate.email)
    browser = await tab(portal, delegate, "/schedule")
    await browser.press("Read list", {"Patients": "Patient\tDOB\nRivera, Ana\t3/9/1971\nVogel, Kim\t1/2/1950"})
    await browser.press("Search for the first patient", {"Each of these people": True, doctor.name: True})
    older_click = browser.filled("Next patient")
    await browser.open("/schedule")
    if change == "patient":
        await browser.open(
            [link.get("href") for link in browser.main.all("a") if "/schedule/row" in link.get("href")][-1]
        )
        click = browser.filled("Save", {"First name": "Lou"})
    else:
        click = browser.filled("Change", {doctor.name: False, colleague.name: True})
    for _ in range(2):
        assert not (await browser.send(click)).errors
    assert (await browser.send(older_click)).errors == [OUTDATED]
    assert portal.counted.number("SELECT count(*) FROM history_requests") == 1
    await browser.press("Next patient")
    assert portal.counted.number("SELECT count(*) FROM history_requests") == 2
