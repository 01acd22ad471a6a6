"""No form that anybody can open tells who has an account (rule 127)."""

from datetime import date

import pytest

from messages.approval import ApprovalAgencyListReceived
from messages.dispenser import DispenserRegistered
from tests.portal.people import ADMINISTRATOR, DELEGATE, OFFICER, PASSWORD, made_up

NEW = "lee@example.org"
DELEGATES_FORM = {
    "Email address": NEW, "First name": "Lee", "Last name": "Helper", "Date of birth": date(1990, 1, 2),
    "Phone number": "860-555-0100", "License number": "L-1", "Employer name": "Elm",
}  # fmt: skip


async def form_of(portal, role):
    browser = await (await portal.browser()).open("/register")
    return await browser.press("Continue", {"Your role": role})


async def register(portal, answers, role=DELEGATE):
    browser = await (await form_of(portal, role)).press("Continue", answers)
    return await browser.press("Submit", {"Password": PASSWORD, "Confirm password": PASSWORD, "I agree to use": True})


async def signed_in(portal):
    browser = await (await portal.browser()).open("/sign-in")
    return await browser.press("Sign in", {"Email address": NEW, "Password": PASSWORD})


async def confirm(portal):
    link = await portal.link(NEW, "Confirm your email address")
    await (await (await portal.browser()).open(link)).press("Confirm email address", {"Link from the email": link})


@pytest.mark.long
async def test_rule_127_a_partly_filled_form_reads_the_same_for_a_user_and_a_stranger(portal):
    doctor = await portal.person()
    for role, label, of in (
        ("Dentist", "Email address", lambda person: person.email),
        ("Dentist", "NPI", lambda person: person.form["npi"]),
        ("Dentist", "DEA number", lambda person: person.form["dea_number"]),
        (DELEGATE, "Supervisor’s", lambda person: person.email),
    ):
        browser = await form_of(portal, role)
        known, unknown = [(await browser.press("Continue", {label: of(who)})).text for who in (doctor, made_up())]
        assert known == unknown, label


async def test_rule_127_the_other_public_forms_read_the_same(portal):
    doctor = await portal.person()
    await portal.does(
        DispenserRegistered, dea=made_up().form["dea_number"], name="Elm Street Pharmacy", dispenser_kind="pharmacy",
        submitters=["test"], contact_email="elm@example.org",
    )  # fmt: skip
    for path, button, more in (
        ("/sign-in", "Sign in", {"Password": "Wrong-2026!"}),
        ("/forgot-password", "Send link", {}),
        ("/enter", "Send link", {}),
    ):
        seen = set()
        for address in (doctor.email, "elm@example.org", NEW):
            browser = await (await (await portal.browser()).open(path)).press(button, {"Email address": address} | more)
            seen.add((browser.status, browser.text.replace(address, "")))
        assert len(seen) == 1, path


@pytest.mark.long
async def test_rule_127_only_the_owner_learns_that_an_address_is_in_use(portal):
    doctor = await portal.person()
    form = DELEGATES_FORM | {"Supervisor’s": doctor.email}
    pages = [await register(portal, form | {"Email address": to}) for to in (NEW, doctor.email, doctor.email.upper())]
    assert {(page.path, page.text) for page in pages} == {("/register/sent", pages[0].text)}
    assert "/forgot-password" in (await portal.mail(doctor.email, "address_in_use")).text
    assert portal.counted.number("SELECT count(*) FROM outbox WHERE name = 'registration.address_in_use'") == 1
    assert portal.counted.number("SELECT count(*) FROM registrations") == 2


@pytest.mark.long
async def test_rule_127_numbers_and_supervisors_are_checked_after_the_address_is_confirmed(portal):
    doctor = await portal.person()
    await register(
        portal, DELEGATES_FORM | {"NPI": doctor.form["npi"], "Supervisor’s": f"{doctor.email}, typo@example.org"}
    )
    own = await signed_in(portal)
    home = own.path
    assert doctor.name not in (await own.follow("View or add supervisors")).text
    assert "have been saved" in (await (await own.open(f"{home}/details")).press("Save changes")).text

    await confirm(portal)
    await portal.mail(doctor.email, "supervisor_asked")
    unknown = " ".join((await portal.mail(NEW, "supervisors_unknown")).text.split())
    assert "typo@example.org" in unknown
    assert "resident cannot be a supervisor" in unknown
    assert "Another account already has the NPI" in (await own.open(await portal.link(NEW, "information_wanted"))).text
    await own.follow("edit your information")
    assert "already associated with an account" in (await own.press("Save changes")).error_at("NPI")
    assert "Response needed" not in (await own.press("Save changes", {"NPI": ""})).text
    await own.follow("View or add supervisors")
    assert "try again after" in (await own.press("Request approval", {"Supervisor’s": "typo@example.org"})).errors[0]


@pytest.mark.long
async def test_rule_127_an_agencys_list_is_not_shown_before_the_address_is_confirmed(portal):
    await portal.does(
        ApprovalAgencyListReceived, administrator=ADMINISTRATOR, agency="Troop A", official_name="Lee Chief",
        official_title="Chief", sent_on=portal.today, persons=[{"name": "Lee Helper", "email": NEW}],
    )  # fmt: skip
    answers = {label: DELEGATES_FORM[label] for label in ("Email address", "First name", "Last name", "Phone number")}
    await register(portal, answers | {"Agency": "Troop A", "Badge number": "7"}, f"Law Enforcement: {OFFICER}")
    own = await signed_in(portal)
    assert "n roster" not in own.text
    await confirm(portal)
    assert "On roster" in (await own.open(own.path)).text
