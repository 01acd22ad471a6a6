"""Colleagues share one network address, and the log connects their audit entries with it."""

import asyncio
from functools import partial

import httpx2
import pytest
from structlog.testing import capture_logs

from frontends.portal import app
from frontends.server_common.broker_logins import RateLimit
from messages.ticket import TicketOpened
from tests.helpers.authenticator import generate_code
from tests.portal.in_process import portal_in
from tests.portal.people import DELEGATE
from tests.portal.searches import MARIA
from tests.portal.sign_in_steps import key_of, publish

pytestmark = [pytest.mark.long, pytest.mark.concurrent]

HOSPITAL, HOME = "192.0.2.44", "2001:db8::7"
LIMIT = 3


@pytest.fixture
async def portal(tmp_path, monkeypatch):
    """Provide a portal whose limit never refills."""
    monkeypatch.setattr(app, "RateLimit", partial(RateLimit, clock=lambda: 0.0))
    async with portal_in(tmp_path, portal_forms_per_minute=LIMIT) as made:
        yield made


async def browser_at(portal, address=HOSPITAL, person=None):
    browser = await portal.browser(person)
    browser.client._transport = httpx2.ASGITransport(portal.app, client=(address, 1))
    return browser


async def sign_in(portal, person, address=HOSPITAL):
    browser = await (await browser_at(portal, address)).open("/sign-in")
    return await browser.press("Sign in", {"Email address": person.email, "Password": person.password})


async def guess(portal, number=0):
    browser = await (await browser_at(portal)).open("/sign-in")
    return (await browser.press("Sign in", {"Email address": f"guess{number}@example.org", "Password": "Guess"})).status


async def count_guesses_left(portal):
    statuses = await asyncio.gather(*(guess(portal, number) for number in range(LIMIT + 1)))
    return statuses.count(422)


async def with_mfa(portal):
    """Return a user, the key of their authenticator app, and their recovery codes."""
    person = await portal.person()
    browser = await (await portal.browser(person)).open("/account/factor")
    key = key_of(browser)
    await browser.press("Verify and finish", {"Verification code": generate_code(key, portal.clock())})
    portal.clock.later(minutes=1)
    return person, key, [item.text for item in browser.main.all("li")]


async def test_successful_sign_ins_neither_use_up_nor_restore_the_limit(portal):
    person, key, recovery_codes = await with_mfa(portal)
    colleagues = [await portal.person() for _ in range(LIMIT)]
    await publish(portal, "new")
    assert await guess(portal) == 422
    for colleague in colleagues:
        browser = await sign_in(portal, colleague)
        assert (await browser.press("Accept", {"I have read": True})).path == "/search"
    for code in (generate_code(key, portal.clock()), *recovery_codes[:LIMIT]):
        browser = await sign_in(portal, person)
        assert (await browser.press("Sign in", {"Verification code": code})).title == "Accept the terms of use"
    assert await count_guesses_left(portal) == LIMIT - 1


async def test_a_wrong_code_and_an_applicants_sign_in_count(portal):
    person, *_ = await with_mfa(portal)
    assert (await (await sign_in(portal, person)).press("Sign in", {"Verification code": "1"})).status == 422
    assert (await sign_in(portal, await portal.applicant())).path.startswith("/registrations/")
    assert await count_guesses_left(portal) == LIMIT - 2


async def test_the_request_for_a_link_counts_even_for_a_user_but_its_use_does_not(portal):
    person = await portal.person()
    await portal.does(
        TicketOpened, ticket_id="T-1", category="low", requester_name="Robin", requester_email=person.email,
        subject="Locked out", description="I cannot sign in.",
    )  # fmt: skip
    browser = await (await browser_at(portal, person=person)).open("/enter")
    await browser.press("Send link", {"Email address": person.email})
    link = await portal.link(person.email, "entry_link")
    assert (await (await browser.open(link)).press("Continue", {"Link from": link})).path == "/tickets"
    assert await count_guesses_left(portal) == LIMIT - 1


@pytest.mark.parametrize("who", ["user", "applicant", "expired"])
async def test_the_limit_never_blocks_a_sign_out(portal, who):
    person = await (portal.applicant() if who == "applicant" else portal.person())
    browser = await (await browser_at(portal, person=person)).open("/")
    assert await count_guesses_left(portal) == LIMIT
    portal.clock.later(days=1 if who == "expired" else 0)
    assert "You have been signed out" in (await browser.press("Sign out")).text
    assert (await browser.open("/search")).path == "/sign-in"
    assert portal.counted.number("SELECT count(*) FROM sessions") == (who == "expired")


async def test_the_unlimited_forms_change_nothing_for_a_visitor(portal):
    await publish(portal, "1")
    browser = await browser_at(portal)
    portal.broker.kinds.clear()
    for path in ("/sign-out", "/terms/1") * LIMIT:
        click = (await browser.open("/sign-out")).filled("Sign out")
        assert (await browser.send(click | {"url": path})).status == 200
    assert set(portal.broker.kinds) == {"list.requested"}  # Any view of the terms sends this.
    assert await count_guesses_left(portal) == LIMIT


async def test_a_limited_address_is_logged_once_and_limits_no_other(portal):
    person = await portal.person()
    with capture_logs() as lines:
        assert [await count_guesses_left(portal) for _ in range(2)] == [LIMIT, 0]
        assert (await sign_in(portal, person, HOME)).path == "/search"
    warnings = [(line["event"], line["where"]) for line in lines if line["log_level"] == "warning"]
    assert warnings == [("address_limited", HOSPITAL)]


async def test_each_audit_entry_leads_to_its_address_and_the_address_to_its_accounts(portal):
    doctor, key, _ = await with_mfa(portal)
    delegate, other = await portal.person(DELEGATE, supervisor=doctor), await portal.person()
    last = portal.counted.number("SELECT max(no) FROM audit")
    with capture_logs() as lines:
        await guess(portal)
        browser = await sign_in(portal, doctor)
        await browser.press("Sign in", {"Verification code": generate_code(key, portal.clock())})
        await browser.press("Search", MARIA)
        browser = await (await sign_in(portal, delegate)).open("/schedule")
        await browser.press("Read list", {"Patients": "Patient\tDOB\nRivera, Ana\t3/9/1971\nVogel, Kim\t1/2/1950"})
        await browser.press("Search for the first patient", {"Each of these people": True})
        await browser.press("Next patient")
        await sign_in(portal, other, HOME)
    requests = [line for line in lines if line["event"] == "portal_request"]
    addresses = {line["message_id"]: line["where"] for line in requests}
    entries = portal.counted.rows("SELECT act, message_id FROM audit WHERE no > ? AND actor = 'portal'", last)
    assert {message_id for _, message_id in entries} <= addresses.keys()
    assert [addresses[message_id] for act, message_id in entries if act == "history.requested"] == [HOSPITAL] * 3
    sign_ins = [(line["account"], line["where"]) for line in lines if line["event"] == "portal_sign_in"]
    assert sign_ins == [(doctor.id, HOSPITAL), (delegate.id, HOSPITAL), (other.id, HOME)]
    searchers = [line["account"] for line in requests if line["kind"] == "history.requested"]
    assert searchers == [doctor.id, delegate.id, delegate.id]
    assert not [text for text in ("@", "/", "Quillfeather", "Rivera") if text in str(lines)]


async def test_health_checks_and_anonymous_page_views_are_not_logged(portal):
    browser = await browser_at(portal)
    with capture_logs() as lines:
        for path in ("/", "/health", "/stay", "/terms", "/register", "/help", "/reports/how", "/reset/1", "/search"):
            await browser.open(path)
    assert HOSPITAL not in str(lines)


@pytest.mark.parametrize(("name", "is_logged"), [("", False), (" ", False), ("Robin Example", True)])
async def test_an_anonymous_complaint_is_not_logged(portal, name, is_logged):
    doctor = await portal.person()
    browser = await (await portal.browser(doctor)).open("/misuse")
    complaint = {"What do you want": "Suspected misuse", "What happened?": "She looks up neighbors.", "Your name": name}
    with capture_logs() as lines:
        await browser.press("Submit complaint", complaint)
    assert browser.title == "Complaint received"
    assert [trace in str(lines) for trace in (doctor.id, "127.0.0.1")] == [is_logged] * 2
