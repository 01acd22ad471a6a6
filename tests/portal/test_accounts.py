"""The pages about accounts, today's list and the terms."""

from datetime import timedelta

import pytest

from messages.account import AccountFactorAdded
from tests.helpers.authenticator import generate_code
from tests.helpers.databases import change
from tests.helpers.sessions import RECOVERY_CODES, SEED
from tests.portal.people import ADMIN, OFFICER


async def opened(browser, person):
    await browser.open("/admin/accounts")
    await browser.press("Search", {"Name, email address or ID number": person.form["last_name"]})
    return await browser.follow(person.name)


@pytest.mark.long
async def test_each_decision_is_confirmed_takes_effect_once_and_stays_in_the_history(portal):
    officer, admin = await portal.person(OFFICER, is_trained=False), await portal.person(ADMIN)
    browser = await opened(await portal.browser(admin), officer)
    home = browser.path
    await browser.follow("Record training")
    await browser.press("Record training", {"Training date": portal.today + timedelta(days=1)})
    assert browser.error_at("Training date")
    await browser.press("Record training", {"Training date": portal.today})
    assert "Record training" not in browser.text

    await browser.follow("Suspend account")
    answers = {
        "Reason": "Violated the terms",
        "Explanation": "Shared <b>a</b> password.",
        "Reinstatement date": portal.today,
    }
    await browser.press("Suspend account", answers)
    assert (bool(browser.error_at("Reinstatement date")), browser.value("Explanation")) == (
        True,
        answers["Explanation"],
    )
    click = browser.filled("Suspend account", {"Reinstatement date": portal.today + timedelta(days=3)})
    await browser.send(click)
    await browser.send(click)
    assert (browser.path, browser.text.count(answers["Explanation"])) == (home, 1)
    await portal.mail(officer.email, "account.suspended")

    for label, reason, notice in (
        ("Reinstate account", None, "account.reinstated"),
        ("Deactivate account", "Left the profession", "account.deactivated"),
        ("Revoke access", "Other", "account.revoked"),
    ):
        await browser.follow(label)
        await browser.press(label, reason and {"Reason": reason})
        assert (browser.path, label in browser.text) == (home, False)
        await portal.mail(officer.email, notice)
    assert (await browser.open(f"{home}/suspend")).path == home
    assert "Suspend account" not in (await opened(browser, admin)).text


@pytest.mark.long
async def test_the_list_can_be_filtered_by_last_use(portal):
    gone, present = await portal.person(), await portal.person()
    await portal.browser(present)
    await change(portal.store, "UPDATE accounts SET approved_at = '2019-03-04' || substr(approved_at, 11)")
    browser = await portal.browser(await portal.person(ADMIN))
    await browser.open("/admin/accounts")
    await browser.press("Search", {"Last use": "Not in the last 180 days"})
    assert (gone.email in browser.text, present.email in browser.text) == (True, False)
    assert "Last use Not recorded" in (await browser.follow(gone.name)).text


@pytest.mark.long
async def test_bad_searches_and_unknown_addresses_are_explained_and_others_are_refused(portal):
    doctor = await portal.person()
    browser = await portal.browser(await portal.person(ADMIN))
    await browser.open("/admin/accounts")
    for search in ("a b c d e", "x" * 201):
        await browser.press("Search", {"Name": search})
        assert (bool(browser.error_at("Name")), browser.value("Name")) == (True, search)
    assert doctor.name in (await browser.press("Search", {"Name": doctor.form["dea_number"]})).text
    assert "No matching accounts" in (await browser.press("Search", {"Status": "Revoked"})).text
    for path in ("/admin/accounts/nobody", f"/admin/accounts/{doctor.id}/promote"):
        assert (await browser.open(path)).status == 404
    other = await portal.browser(doctor)
    for path in ("today", "accounts", f"accounts/{doctor.id}", f"accounts/{doctor.id}/reinstate", "terms", "terms/new"):
        assert (await other.open(f"/admin/{path}")).status == 403


@pytest.mark.long
async def test_a_reported_change_leads_from_todays_list_to_the_decision(portal):
    doctor = await portal.person()
    own, staff = await portal.browser(doctor), await portal.browser(await portal.person(ADMIN))
    assert "You have no tasks" in (await staff.open("/admin/today")).text
    await own.open("/account/details")
    await own.press("Save changes", {"Phone number": "call me", "Last name": "Okafor"})
    assert (bool(own.error_at("Phone number")), own.value("Last name")) == (True, "Okafor")
    await own.press("Save changes", {"Phone number": "860-555-0142"})
    assert "860-555-0142" in own.text
    assert "Robin Okafor: updated their last name and phone number" in (await staff.open("/admin/today")).text
    await own.follow("Report a change in employment")
    await own.press("Submit change", {"Current employment status": "I have retired"})
    await staff.open("/admin/today")
    await staff.follow("Robin Okafor")
    assert "they have retired" in staff.text
    await staff.follow("Confirm eligibility")
    await staff.press("Confirm eligibility")
    assert "they have retired" not in (await staff.open("/admin/today")).text
    assert "Name changes to confirm (1)" in staff.text


@pytest.mark.long
async def test_a_new_address_needs_the_password_and_its_link_works_once(portal):
    doctor = await portal.person()
    browser = await portal.browser(doctor)
    await browser.open("/account/email")
    await browser.press("Send link", {"New email address": "new@example.org", "Current password": "Wrong-2026!"})
    assert browser.error_at("Current password")
    await browser.press("Send link", {"Current password": doctor.password})
    link, other = await portal.link("new@example.org"), await portal.browser()
    for path in ("/sign-in", "/confirm-address/"):
        await other.open(link)
        await other.press("Confirm email address", {"Link from the email": link})
        assert other.path.startswith(path)
    assert "already been used" in other.errors[0]
    doctor.email = "new@example.org"
    assert doctor.email in (await (await portal.browser(doctor)).open("/account")).text


async def test_terms_are_published_after_a_confirmation_and_only_once(portal):
    browser = await portal.browser(await portal.person(ADMIN))
    answers = {
        "Version name": "2099/1",
        "Effective date": portal.today + timedelta(days=9),
        "Terms of use text": "Be <i>fair</i>.",
    }
    await browser.open("/admin/terms/new")
    assert (await browser.press("Publish terms", answers)).error_at("I have reviewed")
    await browser.press("Publish terms", {"I have reviewed": True})
    assert "Scheduled" in browser.text
    assert answers["Terms of use text"] in browser.text
    await browser.open("/admin/terms/new")
    await browser.press("Publish terms", answers | {"I have reviewed": True})
    assert "already been published" in browser.error_at("Version name")


@pytest.mark.long
async def test_an_administrator_removes_a_lost_second_factor(portal):
    doctor = await portal.person()
    secrets = {"seed": SEED, "code": generate_code(SEED, portal.clock()), "recovery_codes": " ".join(RECOVERY_CODES)}
    await portal.does(AccountFactorAdded, account_id=doctor.id, **secrets)
    browser = await opened(await portal.browser(await portal.person(ADMIN)), doctor)
    await browser.follow("Reset MFA")
    await browser.press("Reset MFA", {"How did you verify": "Called back."})
    assert "Multi-factor authentication (MFA) Not enabled" in browser.text
    assert "Called back." in browser.text
    await portal.mail(doctor.email, "account.factor_removed")
