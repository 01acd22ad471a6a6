"""The pages for signing in, passwords, the second factor and the terms."""

import pytest

from messages.account import AccountSuspended
from messages.ticket import TicketOpened
from tests.helpers.authenticator import generate_code
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN, ADMINISTRATOR
from tests.portal.sign_in_steps import NEW, key_of, publish


async def signed_in(portal, person, password=None, at="/sign-in"):
    browser = await (await portal.browser()).open(at)
    return await browser.press("Sign in", {"Email address": person.email, "Password": password or person.password})


def codes_of(browser):
    return [one.text for one in browser.main.all("li")]


@pytest.mark.long
async def test_each_refusal_says_what_to_do_and_keeps_the_address(portal):
    doctor, other = await portal.person(), await portal.person()
    said = [(await signed_in(portal, doctor, "Not-The-One1")) for _ in range(4)]
    assert said[0].errors == ["The email address or password is incorrect."]
    assert said[0].value("Email address") == doctor.email
    assert "try again in 10 minutes" in said[3].errors[0]
    await portal.does(AccountSuspended, account_id=other.id, administrator=ADMINISTRATOR, ground="other")
    assert "suspended" in (await signed_in(portal, other)).errors[0]
    portal.clock.later(days=85)
    for path, links in (("/account/password", []), ("/search", ["/account/password"])):
        browser = await signed_in(portal, doctor, at=path)
        (warning,) = [node for node in browser.main.all("p") if "expires in 5 days" in node.text]
        assert (warning.get("class"), [link.get("href") for link in warning.all("a")]) == ("warning", links)
    assert "expires in" not in (await browser.open("/search")).text
    portal.clock.later(days=6)
    assert "has expired" in (await signed_in(portal, doctor)).errors[0]


@pytest.mark.long
async def test_an_applicant_resets_the_password_and_mistakes_keep_the_link(portal):
    applicant = await portal.applicant()
    browser = await (await portal.browser()).open("/forgot-password")
    await browser.press("Send link", {"Email address": applicant.email})
    link = await portal.link(applicant.email, "Reset your password")
    await browser.open(link)
    await browser.press("Set", {"Link from": link, "New password": NEW, "Confirm": NEW + "x"})
    assert "do not match" in browser.error_at("Confirm")
    await browser.press("Set", {"New password": "lighthouse", "Confirm": "lighthouse"})
    assert "an uppercase letter and a symbol" in browser.error_at("New password")
    click = browser.filled("Set", {"New password": NEW, "Confirm": NEW})
    assert "Your password has been changed" in (await browser.send(click)).text
    assert (await signed_in(portal, applicant, NEW)).path == f"/registrations/{applicant.id}"


@pytest.mark.long
async def test_a_one_time_link_opens_tickets_and_nothing_else(portal):
    doctor = await portal.person()
    await portal.does(
        TicketOpened, ticket_id="T-1", category="low", requester_name="Robin", requester_email=doctor.email,
        subject="Locked out", description="I cannot sign in.",
    )  # fmt: skip
    browser = await (await portal.browser()).open("/enter")
    await browser.press("Send link", {"Email address": doctor.email})
    link = await portal.link(doctor.email, "one-time sign-in link")
    await browser.open(link)
    await browser.open(link)
    assert (await browser.press("Continue", {"Link from": link})).path == "/tickets"
    assert [(await browser.open(path)).status for path in ("/account/password", "/account/factor")] == [403, 403]
    assert "sign in with your password" in browser.text
    second = await (await portal.browser()).open(link)
    assert (await second.press("Continue", {"Link from": link})).title == "This link is no longer valid"


@pytest.mark.long
async def test_the_first_administrator_of_a_new_site_passes_both_gates(tmp_path):
    async with portal_in(tmp_path, programme={"second_factor_required": True}) as portal:
        first = await portal.person(ADMIN)
        await publish(portal, "2026/été")
        browser = await signed_in(portal, first, at="/account/password")
        seed = key_of(browser)
        assert (browser.path, key_of(await browser.open(browser.response.url))) == ("/account/factor", seed)
        await browser.press("Verify and finish", {"Verification code": "12345"})
        assert ("incorrect" in browser.error_at("Verification code"), key_of(browser)) == (True, seed)
        click = browser.filled("Verify and finish", {"Verification code": generate_code(seed, portal.clock())})
        codes = codes_of(await browser.send(click))
        assert (len(set(codes)), codes_of(await browser.send(click))) == (10, codes)
        await browser.press("I have saved my codes")
        assert "check the box" in (await browser.press("Accept")).errors[0]
        assert (await browser.press("Accept", {"I have read": True})).path == "/account/password"

        other = await signed_in(portal, first, at="/account/password")
        assert other.path == "/sign-in/code"
        assert (await other.press("Sign in", {"Verification code": codes[9]})).path == "/account/password"


@pytest.mark.long
async def test_the_key_in_use_is_never_shown_again_and_a_new_one_needs_the_password(portal):
    doctor = await portal.person()
    browser = await (await portal.browser(doctor)).open("/account/factor")
    seed, stale = key_of(browser), browser.filled("Verify and finish", {"Verification code": "1"})
    await browser.press("Verify and finish", {"Verification code": generate_code(seed, portal.clock())})
    assert (await browser.send(stale | {"url": "/account/factor?new"})).title == "Multi-factor authentication (MFA)"
    new = key_of(await browser.follow("Reset authenticator app"))
    assert seed != new == key_of(await browser.open("/account/factor?new"))
    await browser.press(
        "Verify and finish", {"Verification code": generate_code(new, portal.clock()), "Current password": NEW}
    )
    assert (browser.error_at("Current password"), key_of(browser)) == ("The current password is incorrect.", new)
    await browser.press("Verify and finish", {"Current password": doctor.password})
    assert browser.title == "Save your recovery codes"

    half = await signed_in(portal, doctor)
    late = half.filled("Sign in", {"Verification code": codes_of(browser)[0]})
    assert key_of(await browser.open("/account/factor?new")) not in (seed, new)
    assert (await half.open("/account/password")).path == "/sign-in"
    portal.clock.later(minutes=11)
    assert "Please sign in again" in (await half.send(late)).text


async def test_everybody_reads_every_version_of_the_terms_as_text(portal):
    browser = await portal.browser()
    assert "No terms of use have been published yet" in (await browser.open("/terms")).text
    await publish(portal, "1", "<b>Old</b>", days=-1)
    await publish(portal, "2", None)
    assert "not available here" in (await browser.open("/terms")).text
    assert "not currently in effect. Read the current terms <b>Old</b>" in (await browser.open("/terms/1")).text
    assert (await browser.open("/terms/3")).status == 404


async def test_a_reset_link_that_no_longer_works_shows_no_form(portal):
    person, browser, links = await portal.person(), await portal.browser(), []
    for _ in range(2):
        await (await browser.open("/forgot-password")).press("Send link", {"Email address": person.email})
        links.append(await portal.link(person.email, "password_reset"))
    replaced, current = links
    assert (await browser.open(replaced)).title == "This link is no longer valid"
    answers = {"Link from the email": current, "New password": "Autumn-leaves-77!", "Confirm": "Autumn-leaves-77!"}
    assert "has been changed" in (await (await browser.open(current)).press("Set password", answers)).text
    assert (await browser.open(current)).title == "This link is no longer valid"
