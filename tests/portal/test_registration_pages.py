"""The pages of applicants, and the administrator's page of a registration."""

from contextlib import nullcontext
from datetime import date

import pytest

from frontends.cli.installers import admin as command
from frontends.portal import documents
from messages.account import AccountDeactivated, AccountSuspended, AccountTermsPublished
from messages.approval import ApprovalAgencyListReceived, ApprovalSupervisorDecided
from messages.errors import Permanent
from messages.registration import RegistrationInformationSupplied
from tests.helpers.databases import change
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE, OFFICER, PASSWORD
from tests.portal.registrations import complete_applicant, png, upload

pytestmark = pytest.mark.long

PDF = ("form.pdf", b"%PDF-1.7 a signed form")
DETAILS = {
    "Email address": "lee@example.org", "First name": "Lee", "Last name": "<b>Helper", "Date of birth": date(1990, 1, 2),
    "Phone number": "860-555-0100", "License number": "L-1", "Employer name": "Elm & Oak",
}  # fmt: skip
CHECKED = {"I have verified this person’s identity and eligibility": True}


def passwords(first=PASSWORD, again=PASSWORD):
    return {"Password": first, "Confirm password": again, "I have read and agree to the terms of use": True}


async def opened(portal, person, path):
    browser = await portal.browser(person)
    await browser.open(path)
    return browser


async def test_a_delegate_registers_and_each_error_is_at_its_field(portal):
    doctor = await portal.person()
    await portal.does(
        AccountTermsPublished, version="9", effective_on=portal.today, text="Be kind.", administrator=ADMINISTRATOR
    )
    browser = await opened(portal, None, "/register")
    await browser.press("Continue", {"Your role": DELEGATE})
    await browser.press("Continue", DETAILS | {"Supervisor’s email address": "Dana Maple"})
    assert "such as name@example.org" in browser.error_at("Supervisor’s email address")
    await browser.press("Continue", {"Supervisor’s email address": f"Dana Maple <{doctor.email}>"})
    assert "<b>Helper" in browser.text and "Be kind." in browser.text
    await browser.press("Edit your information")
    assert (browser.value("Employer name"), browser.errors) == ("Elm & Oak", [])
    await browser.press("Continue")
    await browser.press("Submit registration", passwords(again="Other-2026!"))
    assert browser.error_at("Confirm password")
    assert PASSWORD not in browser.response.text
    await browser.press("Submit registration", passwords("short", "short"))
    assert "8 characters" in browser.error_at("Password")
    click = browser.filled("Submit registration", passwords())
    for _ in range(2):
        await browser.send(click)
        assert browser.path == "/register/sent"
    assert portal.counted.rows("SELECT terms_version FROM registrations WHERE email = 'lee@example.org'") == [("9",)]


async def test_an_expired_link_offers_a_new_one_and_a_used_one_leads_on(portal):
    person = await portal.applicant(is_verified=False)
    link = await portal.link(person.email, "Confirm")
    own = await opened(portal, person, f"/registrations/{person.id}/documents")
    assert "please confirm your email address" in own.text
    portal.clock.later(hours=49)
    browser = await opened(portal, None, link)
    await browser.press("Confirm email address", {"Link from the email": link})
    assert "expired" in browser.error_at("Link from the email")
    await browser.press("Send me a new link")
    link = await portal.link(person.email, "email_verification")
    for said in "has been confirmed", "already":
        await browser.open(link)
        await browser.press("Confirm email address", {"Link from the email": link})
        assert said in browser.text


@pytest.mark.core
async def test_only_small_documents_of_known_types_are_kept(portal, monkeypatch):
    person = await portal.applicant()
    browser = await opened(portal, person, f"/registrations/{person.id}/documents")
    for content, said in (
        (b"<html>", "save it as a PDF"),
        (b"\0\0\0\x18ftypheic", "HEIC photo. On a phone"),
        (b"II*\0", "Print to PDF"),
        (b"%PDF-" + bytes(16 * 2**20), "maximum size is 15 MB. Upload a screenshot"),
    ):
        await browser.press("Upload", {"File": ("a.pdf", content)})
        assert said in browser.error_at("File")
    assert portal.counted.number("SELECT count(*) FROM document_parts") == 0
    monkeypatch.setattr(documents, "PER_REGISTRATION_MAX", 1)
    await browser.press("Upload", {"File": PDF})
    assert "reached the upload limit" in browser.text
    await browser.follow("Notarized identity form")
    assert (browser.response.content, browser.response.headers["content-disposition"][:10]) == (PDF[1], "attachment")
    address = browser.path
    assert (await opened(portal, await portal.applicant(), address)).status == 403
    assert (await opened(portal, await portal.person(), f"/admin{address}")).status == 403
    await change(portal.store, "UPDATE document_parts SET content = substr(content, 2)")
    await browser.open(address)
    assert (browser.status, "damaged" in browser.text) == (404, True)


async def test_an_investigator_who_abbreviates_her_agency_is_found_by_her_address(portal):
    chief, person = await portal.person(ADMIN), await portal.applicant(OFFICER, agency_name="Hartford Police Dept.")
    await portal.does(
        ApprovalAgencyListReceived, administrator=ADMINISTRATOR, agency="Hartford Police Department", official_name="Lee Chief",
        official_title="Chief", sent_on=portal.today, persons=[{"name": person.name, "email": person.email}],
    )  # fmt: skip
    own = await opened(portal, person, f"/registrations/{person.id}")
    assert "on the roster of Hartford Police Department" in own.text and "Not on roster" not in own.text
    staff = await opened(portal, chief, "/admin/registrations")
    assert "listed their agency as “Hartford Police Dept.”" in (await staff.follow(person.name)).text
    assert (await staff.press("Approve", CHECKED)).error_at("Applicant’s agency")
    await staff.press("Approve", {"Applicant’s agency": "Hartford Police Department"})
    assert "View account" in staff.text and "Agency Hartford Police Department" in staff.text


async def test_a_refused_delegate_names_another_supervisor_and_withdraws(portal):
    first, second = await portal.person(), await portal.person()
    person = await portal.applicant(DELEGATE, supervisor=first)
    await portal.does(ApprovalSupervisorDecided, registration_id=person.id, supervisor=first.email, decision="refuse")
    browser = await opened(portal, person, await portal.link(person.email, "supervisors_refused"))
    assert "Declined" in browser.text
    await browser.press("Request approval", {"Supervisor’s email address": second.email})
    await portal.mail(second.email, "supervisor_asked")
    await browser.follow("Withdraw your registration")
    await browser.press("Withdraw my registration")
    assert "has been withdrawn" in browser.text


async def test_old_links_show_the_approved_form(portal):
    person = await portal.person(OFFICER, is_trained=False)
    for step in "", "/documents", "/question", "/supervisors":
        browser = await opened(portal, person, f"/registrations/{person.id}{step}")
        assert "Your registration was approved" in browser.text and "training" in browser.text


async def test_an_approval_is_about_the_form_that_was_read(portal):
    chief, earlier = await portal.person(ADMIN), await portal.person()
    await portal.does(AccountDeactivated, account_id=earlier.id, ground="other", administrator=ADMINISTRATOR)
    person = await portal.applicant(ADMIN)
    browser = await opened(portal, chief, f"/admin/registrations/{person.id}")
    await browser.press("Authorize as program manager")
    await portal.does(
        RegistrationInformationSupplied, registration_id=person.id, applicant=person.form | {"npi": earlier.form["npi"]}
    )
    await browser.press("Approve", CHECKED)
    assert earlier.name in browser.text and "changed after you opened" in browser.text
    await browser.press(
        "Approve",
        CHECKED | {"I have verified that the credential numbers on the closed account belong to this person": True},
    )
    assert "View account" in browser.text


async def test_a_rejected_registration_is_still_found(portal):
    chief, person = await portal.person(ADMIN), await portal.applicant()
    browser = await opened(portal, chief, f"/admin/registrations/{person.id}")
    await browser.press("Reject registration")
    assert browser.error_at("Reason")
    await browser.press("Reject registration", {"Reason": "Not licensed here."})
    assert "Not licensed here." in (await portal.mail(person.email, "rejected")).text
    await browser.open("/admin/registrations?state=rejected")
    await browser.follow(person.name)
    assert f"by {chief.email}" in browser.text


async def test_the_sites_own_form_and_fax_number_replace_the_sample(tmp_path):
    async with portal_in(
        tmp_path, contact_fax="860-555-0199", identity_form_url="https://portal.example.org/own.pdf"
    ) as portal:
        person = await portal.applicant()
        browser = await opened(portal, person, f"/registrations/{person.id}/documents")
        assert "860-555-0199" in browser.text
        await browser.follow("Print the identity form")
        assert browser.path == "/own.pdf"


async def test_the_first_administrator_is_approved_by_a_command(portal, monkeypatch, capsys):
    monkeypatch.setattr(command, "Publisher", lambda *_, **__: nullcontext(portal.site.publisher))
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://pmp:unused@localhost/")
    chief, doctor = await portal.applicant(ADMIN), await portal.applicant()
    with pytest.raises(Permanent, match="role"):
        await command.approve(doctor.email, why="First administrator")
    assert await command.approve(chief.email.upper(), why="First administrator") == 0
    assert (await opened(portal, chief, "/admin/registrations")).status == 200


async def test_another_reason_for_a_replacement_reaches_the_applicant(portal):
    chief, person = await portal.person(ADMIN), await complete_applicant(portal)
    staff = await opened(portal, chief, f"/admin/registrations/{person.id}")
    await staff.press("Request replacement", {"Problems with": "The document cannot be accepted for another"})
    assert "other reason" in staff.error_at("What must be corrected?")
    await staff.press("Request replacement", {"What must be corrected?": "It is <b>another</b> state's form."})
    assert any(
        "<b>another</b> state's form" in " ".join(mail.text.split()) for mail in await portal.mails(person.email)
    )
    assert "It is <b>another</b> state's form." in (await opened(portal, person, f"/registrations/{person.id}")).text
    assert "state's form" not in (await staff.press("Accept Notarized")).text


@pytest.mark.parametrize("is_rejected", [False, True])
async def test_an_earlier_upload_stays_in_view_unless_it_was_rejected(portal, is_rejected):
    chief, person = await portal.person(ADMIN), await portal.applicant()
    await upload(portal, person, "photo_id", png("front"))
    staff = await opened(portal, chief, f"/admin/registrations/{person.id}")
    if is_rejected:
        await staff.press("Request replacement", {"Problems with": "The document is not legible"})
    await upload(portal, person, "photo_id", png("back"))
    await staff.open(staff.path)
    assert (len(staff.main.all("img")), "Replaced documents" in staff.text) == (1 if is_rejected else 2, is_rejected)


async def test_a_registration_is_not_ready_while_its_supervisor_is_suspended(portal):
    chief, doctor = await portal.person(ADMIN), await portal.person()
    person = await portal.applicant(DELEGATE, supervisor=doctor)
    for document in ("identity_form", "photo_id"):
        await upload(portal, person, document, png(document))
    await portal.does(ApprovalSupervisorDecided, registration_id=person.id, supervisor=doctor.email, decision="approve")
    for is_ready in (True, False):
        own = await opened(portal, person, f"/registrations/{person.id}")
        assert ("We have everything we need" in own.text) == is_ready
        assert (person.name in (await opened(portal, chief, "/admin/registrations")).text) == is_ready
        await portal.does(AccountSuspended, account_id=doctor.id, administrator=ADMINISTRATOR, ground="other")
    assert "Pending supervisor approval" in (await opened(portal, chief, "/admin/registrations?state=pending")).text
