"""An account follows a career: the pages of users and administrators."""

import pytest

from messages.account import AccountChangeDecided, AccountCorrected, AccountDeactivated, AccountProfileChanged
from messages.approval import ApprovalAgencyListReceived
from messages.credential import CredentialChanged
from tests.helpers.databases import change
from tests.helpers.people import RESIDENT
from tests.portal.patients import asking, fills
from tests.portal.people import ADMIN, ADMINISTRATOR, PRESCRIBER, made_up

pytestmark = pytest.mark.long

PDF = ("scan.pdf", b"%PDF-1.7 a scan")


async def from_today(browser, person):
    await browser.open("/admin/today")
    return await browser.follow(person.name)


async def nothing_waits(browser):
    return "You have no tasks" in (await browser.open("/admin/today")).text


@pytest.mark.parametrize(("role", "is_required"), [(RESIDENT, True), ("Prescriber without DEA", False)])
async def test_the_form_requires_a_residents_npi(portal, role, is_required):
    browser = await (await portal.browser()).open(f"/register/form?role={role}")
    assert bool((await browser.press("Continue")).error_at("NPI")) is is_required


@pytest.mark.parametrize("npi", [None, "1234567893"])
async def test_a_resident_and_the_approver_are_told_of_a_missing_npi(portal, npi):
    resident = await portal.applicant(RESIDENT, institution_dea_suffix="R12", npi=npi)
    staff = await portal.browser(await portal.person(ADMIN))
    assert ("No NPI was provided" in (await staff.open(f"/admin/registrations/{resident.id}")).text) is (npi is None)
    await portal.approve(resident)
    await fills(portal, made_up(), "Maria", "Quill")
    own = await portal.browser(resident)
    for path in ("/reviews", "/alerts"):
        assert ("has no NPI" in (await own.open(path)).text) is (npi is None)
    for patient in (asking("Nobody", "Known"), asking("Maria", "Quill")):
        await (await own.open("/search")).press("Search", patient)
        assert ("may not count" in own.text) is (npi is None)
    assert ("PMP review complete" in own.text) is (npi is not None)


async def test_a_resident_graduates_and_adds_a_number(portal):
    resident, new, further = (
        await portal.person(RESIDENT, institution_dea_suffix="R12"),
        made_up().form,
        made_up().form["dea_number"],
    )
    own, staff = await portal.browser(resident), await portal.browser(await portal.person(ADMIN))
    await own.open("/account")
    await own.follow("Request a role change")
    assert "Admin" not in own.text
    await own.press("Continue", {"New role": PRESCRIBER})
    await own.press(
        "Submit request", {"DEA number": "AB1234567", "NPI": new["npi"], "State controlled": new["csp_number"]}
    )
    assert (bool(own.error_at("DEA number")), own.value("NPI")) == (True, new["npi"])
    await own.press("Submit request", {"DEA number": new["dea_number"]})
    assert f"Role {RESIDENT}" in (await own.open("/account")).text

    await from_today(staff, resident)
    assert (await staff.press("Approve")).errors
    click = staff.filled("Approve", {"I have verified": True})
    await staff.send(click)
    await staff.send(click)
    assert "was approved" in (await portal.mail(resident.email, "account.change_decided")).subject
    assert f"Role {PRESCRIBER}" in (await own.open("/account")).text
    assert (await own.open("/delegates")).status == 200

    await own.open("/account")
    await own.follow("Add a DEA number")
    assert (await own.press("Submit request", {"DEA number": new["dea_number"]})).error_at("DEA number")
    await own.press("Submit request", {"DEA number": further})
    await staff.open("/admin/changes")
    await staff.follow(resident.name)
    await staff.press("Approve", {"I have verified": True})
    assert await nothing_waits(staff)
    await staff.open(f"/admin/accounts/{resident.id}")
    for shown in (
        f"DEA registration {new['dea_number']}",
        f"Additional DEA registration {further}",
        f"Previous role: {RESIDENT}",
    ):
        assert shown in staff.text
    assert "R12" not in staff.text
    assert f"/admin/searches/by/{resident.id}" in staff.response.text
    assert (await own.open("/admin/changes")).status == 403


async def test_an_officer_brings_documents_for_a_role_that_needs_them(portal):
    officer = await portal.person("Local")
    own, staff = await portal.browser(officer), await portal.browser(await portal.person(ADMIN))
    assert "Role Local Law Enforcement Officer" in (await own.open("/account")).text
    await own.open("/account/role/details?role=VA+Dispenser")
    await own.press(
        "Submit request", {"Date of birth": (1, 31, 1980), "Employer name": "VA", "Employer address": "1 Main St"}
    )
    assert "photo ID" in (await portal.mail(officer.email, "account.change_incomplete")).text
    assert await nothing_waits(staff)
    for _ in range(2):
        await own.press("Upload document", {"File": PDF})
    await from_today(staff, officer)
    await staff.press("Request replacement", {"Problems with the document": ["The document is not legible"]})
    assert "not legible" in (await portal.mail(officer.email, "account.change_incomplete")).text
    await own.open("/account/changes")
    await own.press("Upload document", {"File": PDF})
    await from_today(staff, officer)
    for _ in range(2):
        await staff.press("Accept")
    assert "I have verified" in staff.text
    await staff.press("Reject change", {"Reason": "Not <b>employed</b> there."})
    assert "Not <b>employed</b> there." in (await portal.mail(officer.email, "account.change_decided")).text
    assert await nothing_waits(staff)


async def test_a_user_without_password_and_mailbox_gets_back_in_with_two_administrators(portal):
    doctor, admins = await portal.person(), [await portal.person(ADMIN), await portal.person(ADMIN)]
    await change(
        portal.store, f"UPDATE accounts SET password_expires_on = '{portal.today}' WHERE account_id = '{doctor.id}'"
    )
    first, second, user = await portal.browser(admins[0]), await portal.browser(admins[1]), await portal.browser()
    await first.open(f"/admin/accounts/{doctor.id}")
    await first.follow("Change email address")
    await first.press("Change email address", {"New email address": admins[0].email, "Reason": "Called back."})
    assert first.error_at("New email address")
    await first.press("Change email address", {"New email address": "new@example.org"})
    await portal.mail(doctor.email, "account.email_change_started")
    assert "I have personally verified" not in (await second.open(f"/admin/changes/{doctor.id}")).text
    link = await portal.link("new@example.org")
    for expected in ("must still approve", "already been used"):
        await user.open(link)
        assert expected in (await user.press("Confirm email address", {"Link from the email": link})).text
    assert await nothing_waits(first)
    assert "Awaiting another administrator" in (await first.open("/admin/changes")).text
    assert f"Current email address {doctor.email}" in (await first.follow(doctor.name)).text
    assert "I have personally verified" not in first.text
    assert "No other administrator" not in first.text
    assert "Ready for review" in (await second.open("/admin/changes")).text
    await from_today(second, doctor)
    await second.press("Approve", {"I have personally verified": True})
    await portal.mail(doctor.email, "account.email_changed")
    await user.open(await portal.link("new@example.org", "account.change_decided"))
    await user.press("Send link", {"Email address": "new@example.org"})
    await portal.mail("new@example.org", "account.password_reset")
    assert await nothing_waits(second)


async def test_a_reported_name_is_confirmed(portal):
    doctor, staff = await portal.person(), await portal.browser(await portal.person(ADMIN))
    await portal.does(AccountProfileChanged, account_id=doctor.id, last_name="Birch")
    assert f"against the registered name, {doctor.name}" in (await staff.open(f"/admin/accounts/{doctor.id}")).text
    await (await staff.follow("Confirm new name")).press("Confirm new name", {"Reason": "Saw the new license."})
    assert "The new name has been confirmed" in staff.text
    assert ("Name at registration" in staff.text, "Confirm new name" in staff.text) == (False, False)


async def test_a_user_learns_why_a_correction_ended_a_request_and_nothing_of_a_rejected_one(portal):
    doctor, first, second = await portal.person(), await portal.person(ADMIN), await portal.person(ADMIN)
    own = await (await portal.browser(doctor)).open("/account/role/details?role=Dentist")
    await own.press("Submit request")
    about = {"account_id": doctor.id, "reason": "A typo."}
    for decision in ("reject", "approve"):
        started = await portal.does(AccountCorrected, **about, administrator=first.email, npi=made_up().form["npi"])
        await portal.does(
            AccountChangeDecided, **about, **started.result, administrator=second.email, decision=decision
        )
    told = "SELECT count(*) FROM outbox WHERE name = 'account.change_decided'"
    assert portal.counted.number(told) == 1
    mail = await portal.mail(doctor.email, "account.change_decided")
    assert all(words in mail.text for words in ("Role: Dentist", "corrected the identification numbers"))


async def test_a_user_stops_a_change_of_address(portal):
    doctor = await portal.person()
    own, staff = await portal.browser(doctor), await portal.browser(await portal.person(ADMIN))
    await staff.open(f"/admin/accounts/{doctor.id}/address")
    await staff.press("Change email address", {"New email address": "new@example.org", "Reason": "No reason."})
    assert "No other administrator is eligible to approve" in (await staff.follow("Review the request")).text
    assert "does not update pharmacy contacts" in staff.text
    await own.open("/account")
    await own.follow("View the outstanding requirements")
    await own.press("Cancel this change")
    await own.open(link := await portal.link("new@example.org"))
    assert (await own.press("Confirm email address", {"Link from the email": link})).errors


async def test_the_account_page_ends_the_rows_about_agencies_and_shared_numbers(portal):
    officer, staff = await portal.person("Local"), await portal.browser(await portal.person(ADMIN))
    for persons in ([], [{"name": "", "email": officer.email}], []):
        await portal.does(
            ApprovalAgencyListReceived, administrator=ADMINISTRATOR, agency=officer.form["agency_name"],
            official_name="Lee Chief", official_title="Chief", sent_on=portal.today, persons=persons,
        )  # fmt: skip
        if not persons:
            await from_today(staff, officer)
            await staff.follow("Confirm eligibility")
            await staff.press("Confirm eligibility")
        assert await nothing_waits(staff)

    owner, copier, successor = [await portal.person() for _ in range(3)]
    npi = owner.form["npi"]

    async def copy_to(person):
        await change(
            portal.store, f"UPDATE registrations SET applicant = replace(applicant, '{person.form['npi']}', '{npi}')"
        )

    await copy_to(copier)
    assert owner.name in (await from_today(staff, copier)).text
    assert "second administrator" in (await staff.follow("Edit license, DEA or NPI numbers")).text
    assert (await staff.press("Submit for approval", {"NPI": "", "Reason": "A typo."})).error_at("NPI")
    await staff.press("Submit for approval", {"NPI": copier.form["npi"]})
    assert all(words in staff.text for words in (f"(was {npi})", "No other administrator is eligible to approve"))
    assert "I have personally verified" not in staff.text
    second = await portal.browser(await portal.person(ADMIN))
    assert "license or ID number correction" in (await second.open("/admin/today")).text
    assert "A typo." in (await second.open(f"/admin/changes/{copier.id}")).text
    await second.press("Approve", {"I have personally verified": True})
    assert f"(was {npi})" in (await staff.open(f"/admin/accounts/{copier.id}")).text
    assert "A typo." in (await portal.mail(copier.email, "account.corrected")).text
    assert await nothing_waits(staff)

    await portal.does(AccountDeactivated, account_id=owner.id, administrator=ADMINISTRATOR, ground="other")
    await copy_to(successor)
    await from_today(staff, successor)
    await staff.follow("Confirm credential numbers")
    await staff.press("Confirm credential numbers", {"Reason": "Checked in the registry."})
    await staff.follow("Edit name")
    assert (await staff.press("Edit name", {"Last name": "Okafor", "Reason": "Married."})).title == "Robin Okafor"
    assert await nothing_waits(staff)


async def test_the_pages_of_a_role_request_show_the_license_that_the_licensing_system_set(portal):
    resident = await portal.person(RESIDENT, institution_dea_suffix="R12")
    license_report = {"account_id": resident.id, "credential": "license", "status": "active"}
    await portal.does(CredentialChanged, **license_report, number="1060606")
    own = await portal.browser(resident)
    await own.open("/account/role")
    await own.press("Continue", {"New role": PRESCRIBER})
    assert 'value="1060606"' in own.response.text
    form = made_up().form
    numbers = {"DEA number": form["dea_number"], "NPI": form["npi"], "State controlled": form["csp_number"]}
    await own.press("Submit request", numbers)
    await portal.does(CredentialChanged, **license_report, number="1070707")
    staff = await from_today(await portal.browser(await portal.person(ADMIN)), resident)
    assert "License number 1070707 was kept" in staff.text
