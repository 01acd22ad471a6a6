"""Staff who do what an email about a ticket asks have met its deadline."""

import re

import pytest

from handlers.program.dates import is_business_day
from messages.ticket import TicketAnswered, TicketOpened, TicketRecategorised, TicketReopened, TicketResolved
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN

pytestmark = pytest.mark.long

STEPS = {
    "send a response from": ("Send response", {"Your response": "We are on it."}),
    "resolve the ticket": ("Resolve ticket", {"Resolution": "Repaired."}),
}


@pytest.fixture
async def staff(portal):
    return await portal.person(ADMIN)


async def open_ticket(portal, category):
    await portal.does(
        TicketOpened, ticket_id="T-1", category=category, requester_name="Bo Lee", requester_email="bo@example.org",
        subject="It fails", description="It does not open.",
    )  # fmt: skip


def open_targets(portal):
    return [what for (what,) in portal.counted.rows("SELECT what FROM ticket_targets WHERE ended_at IS NULL")]


async def follow_email(portal, staff, name):
    """Take the first step that the email asks for, on the page that it links to. Return the targets that this has met."""
    mail = await portal.mail(staff.email, name)
    text = " ".join(mail.text.split())
    assert not re.search("assign|escalate", text)
    (asked,) = re.findall(f"Please ({'|'.join(STEPS)})", text)
    before = open_targets(portal)
    browser = await (await portal.browser(staff)).open(re.search(r"https://\S+/admin/tickets/\S+", text)[0])
    assert (await browser.press(*STEPS[asked])).errors == []
    return sorted(set(before) - set(open_targets(portal)))


@pytest.mark.parametrize(("category", "name"), [("critical", "ticket.critical"), ("high", "opened_administrators")])
@pytest.mark.parametrize("event", ["opened", "reopened", "raised", "raised after a response"])
async def test_an_announcement_asks_for_what_is_due_first(portal, staff, category, name, event):
    about = {"ticket_id": "T-1", "actor": staff.email}
    await open_ticket(portal, "low" if "raised" in event else category)
    if event == "reopened":
        await portal.mail(staff.email, name)
        await portal.does(TicketResolved, **about, resolution="Repaired.")
        await portal.does(TicketReopened, **about, reason="It is back.")
    if event == "raised after a response":
        await portal.does(TicketAnswered, **about, answer="We are on it.")
    if "raised" in event:
        await portal.does(TicketRecategorised, **about, category=category, reason="Nobody can search.")
    assert await follow_email(portal, staff, name) == ["resolution" if "response" in event else "response"]


@pytest.mark.parametrize("target", ["response", "resolution"])
@pytest.mark.parametrize(("name", "share"), [("ticket.target_warning", 0.9), ("ticket.target_missed", 1.1)])
async def test_a_reminder_asks_for_the_step_of_its_deadline(portal, staff, target, name, share):
    await open_ticket(portal, "critical")
    if target == "resolution":
        await portal.does(TicketAnswered, ticket_id="T-1", actor=staff.email, answer="We are on it.")
    portal.clock.later(minutes=share * {"response": 30, "resolution": 240}[target])
    await portal.catch_up()
    assert await follow_email(portal, staff, name) == [target]


async def test_the_daily_email_of_support_staff_asks_for_a_response(tmp_path):
    async with portal_in(tmp_path, support_staff=["support@example.org"]) as portal:
        staff = await portal.person(email="support@example.org")
        await open_ticket(portal, "low")
        portal.clock.later(days=1)
        while not is_business_day(portal.today, portal.processor.programme.policy):
            portal.clock.later(days=1)
        await portal.catch_up()
        assert await follow_email(portal, staff, "ticket.awaiting") == ["response"]
