"""Tickets and reports of misuse, from the first form to the end."""

import re

import pytest

from messages.account import AccountRevoked
from messages.ticket import TicketClosed, TicketResolved
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN, ADMINISTRATOR

pytestmark = pytest.mark.long

MARKUP = "<script>alert(1)</script>"
PROBLEM = {"Subject": MARKUP, "What happened?": f"It fails. {MARKUP}", "Priority": "High"}


async def with_ticket(portal):
    """Return a user's browser on the page of a new ticket."""
    return await (await (await portal.browser(await portal.person())).open("/help")).press("Submit ticket", PROBLEM)


async def test_a_visitor_keeps_the_text_and_a_double_click_opens_one_ticket(portal):
    visitor = await (await portal.browser()).open("/help")
    await visitor.press(
        "Submit ticket", PROBLEM | {"Your name": "Robin", "Email address": "robin", "Phone number": "call me"}
    )
    assert visitor.error_at("Email address")
    assert visitor.error_at("Phone number")
    assert visitor.value("What happened?") == PROBLEM["What happened?"]
    click = visitor.filled("Submit ticket", {"Email address": "robin@example.org", "Phone number": ""})
    (number,) = {re.search(r"T\d{4}-\d+", (await visitor.send(click)).text)[0] for _ in range(2)}
    assert number in (await portal.mail("robin@example.org", "ticket.opened")).subject


async def test_an_ordinary_ticket_offers_no_registration_and_leaves_today_with_its_answer(portal):
    user = await (await portal.browser(await portal.person())).open("/help")
    await user.press("Submit ticket", PROBLEM | {"Priority": "Low"})
    staff = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    await (await staff.follow(MARKUP)).press("Send response", {"Your response": "We will add you."})
    assert "Add a pharmacy or practice" not in staff.text
    assert "needs a response" not in (await staff.open("/admin/today")).text


@pytest.mark.core
async def test_staff_take_every_step_and_the_requester_reads_only_what_is_meant_for_them(portal):
    user = await with_ticket(portal)
    staff = await (await portal.browser(await portal.person(ADMIN))).open("/admin/tickets?state=urgent")
    await staff.follow(MARKUP)
    await staff.press("Save priority", {"New priority": "High", "Reason for the change": "Internal"})
    assert (staff.error_at("New priority"), staff.value("Reason for the change")) == (
        "The ticket already has this priority.",
        "Internal",
    )
    for button, answers in {
        "Save priority": {"New priority": "Low"},
        "Assign ticket": {"Assignee's email address": "internal@example.org"},
        "Escalate ticket": {"Escalate to": "State IT", "Reason for escalating": "Internal"},
        "Send response": {"Your response": f"Try again. {MARKUP}"},
        "Resolve ticket": {"Resolution": "Restarted"},
    }.items():
        assert (await staff.press(button, answers)).errors == []
    assert "Escalated: State IT bureau" in staff.text
    await user.open(user.path)
    assert f"Try again. {MARKUP}" in user.text
    assert "internal" not in user.text.lower()
    assert MARKUP not in user.response.text + staff.response.text
    await user.press("Send reply", {"Your reply": "Still broken"})
    assert "New reply" in (await staff.open("/admin/tickets")).text
    await (await staff.follow(MARKUP)).press("Resolve ticket", {"Resolution": "Repaired"})
    click = staff.filled("Close ticket")
    assert [(await staff.send(click)).errors for _ in range(2)] == [[], []]
    await staff.open("/admin/tickets")
    await staff.press("Search", {"Ticket number": user.path.rpartition("/")[2]})
    await (await staff.follow(MARKUP)).press("Reopen ticket", {"Reason for reopening": "It is back"})
    assert "It is back" in (await user.open(user.path)).text


async def test_the_list_the_dashboard_and_the_requester_agree_whose_turn_it_is(portal):
    user = await with_ticket(portal)
    staff = await portal.browser(await portal.person(ADMIN))
    assert "Unassigned" in (await staff.open("/admin/tickets")).text
    response = ("Send response", {"Your response": "Which page?"})
    await (await staff.follow(MARKUP)).press(*response)
    await user.press("Send reply", {"Your reply": "All pages"})
    assignment = ("Assign ticket", {"Assignee's email address": "vendor@example.com"})
    for step, is_staffs_turn in ((assignment, True), (response, False)):
        await (await staff.open(f"/admin{user.path}")).press(*step)
        assert "vendor@example.com" in (await staff.open("/admin/tickets")).text
        assert ("New reply" in staff.text) is is_staffs_turn
        assert ("the requester replied" in (await staff.open("/admin/today")).text) is is_staffs_turn
        assert ("Answered" not in (await user.open(user.path)).text) is is_staffs_turn


async def test_the_visible_form_never_ends_the_conversation(portal):
    user = await with_ticket(portal)
    staff = await (await portal.browser(await portal.person(ADMIN))).open(f"/admin{user.path}")
    for button, answers, visible_button in (
        ("Send response", {"Your response": "Which page?"}, "Send response"),
        ("Resolve ticket", {"Resolution": "Restarted"}, "Send response"),
        ("Close ticket", {}, "Reopen ticket"),
    ):
        assert visible_button in (await staff.press(button, answers)).text.partition("Other actions")[0]
    assert "call us at" in (await user.open(user.path)).text


async def test_staff_learn_when_the_requester_can_no_longer_reply(portal):
    path, administrator = (await with_ticket(portal)).path, await portal.person(ADMIN)
    staff = await (await portal.browser(administrator)).open(f"/admin{path}")
    assert "cannot reply" not in staff.text
    await staff.press("Resolve ticket", {"Resolution": "Restarted"})
    for days, is_too_late in ((14, False), (1, True)):
        portal.clock.later(days=days)
        staff = await (await portal.browser(administrator)).open(f"/admin{path}")
        assert ("cannot reply" in staff.text) is is_too_late


async def test_the_one_time_link_comes_first_where_it_opens_the_page(portal):
    visitor = await portal.browser()
    for path, is_first in {"/tickets/T2026-000001": True, "/reports": True, "/search": False}.items():
        before_link, _ = (await visitor.open(path)).text.split("Get a one-time link")
        assert ("Password" not in before_link) is is_first, path


async def test_a_reply_that_comes_too_late_is_not_lost(portal):
    user = await with_ticket(portal)
    ((ticket_id,),) = portal.counted.rows("SELECT ticket_id FROM tickets")
    await portal.does(TicketResolved, ticket_id=ticket_id, actor=ADMINISTRATOR, resolution="Done")
    await portal.does(TicketClosed, ticket_id=ticket_id, actor=ADMINISTRATOR)
    await user.press("Send reply", {"Your reply": "One more thing"})
    assert "no longer accepting replies" in user.errors[0]
    assert user.value("Your reply") == "One more thing"


@pytest.mark.core
async def test_others_cannot_open_a_ticket_and_listed_staff_see_only_the_help_desk(tmp_path):
    async with portal_in(tmp_path, support_staff=("staff@example.org",)) as portal:
        path = (await with_ticket(portal)).path
        other = await portal.browser(await portal.person())
        assert [(await other.open(one)).status for one in (path, f"/admin{path}")] == [404, 403]
        member = await portal.person(email="staff@example.org")
        staff = await portal.browser(member)
        assert [(await staff.open(one)).status for one in ("/admin/conduct", f"/admin{path}")] == [403, 200]
        await portal.does(
            AccountRevoked, account_id=member.id, administrator=ADMINISTRATOR, ground="policy_breach", reason="Left"
        )
        assert (await staff.press("Send response", {"Your response": "Hello"})).path == "/sign-in"


@pytest.mark.parametrize("search", ["x" * 500, "%", "nobody@example.org"])
async def test_a_search_for_no_ticket_says_so(portal, search):
    staff = await (await portal.browser(await portal.person(ADMIN))).open("/admin/tickets?state=nonsense")
    await staff.press("Search", {"Ticket number": search})
    assert staff.error_at("Ticket number") or "No tickets were found" in staff.text


async def test_a_report_is_anonymous_hidden_from_its_subject_and_readable_after_the_outcome(portal):
    accused, colleague = await portal.person(ADMIN), await portal.person(ADMIN)
    reporter = await (await portal.browser(await portal.person())).open("/misuse")
    report = {"What do you want": "Suspected misuse", "What happened?": MARKUP, "Email address of": accused.email}
    assert "Your reference number is C" in (await reporter.press("Submit complaint", report)).text
    link = await portal.link(ADMINISTRATOR, "conduct.reported")
    assert (await (await portal.browser(accused)).open(link)).status == 404
    admin = await (await portal.browser(colleague)).open(link)
    assert f"User involved {accused.name} Filed by Anonymous" in admin.text
    await admin.press("Send referral", {"Agency name": "Board", "Agency email address": "board@example.org"})
    assert MARKUP not in (await portal.mail("board@example.org", "conduct.referred")).text
    await admin.press("Close complaint", {"Finding": "Unfounded"})
    assert admin.error_at("I understand")
    await admin.press("Close complaint", {"I understand": True})
    await admin.press("Save note", {"Your note": "Told the board"})
    await (await (await admin.open("/admin/conduct")).follow("Closed")).follow("C2")
    assert all(words in admin.text for words in ("Outcome Unfounded", "Referred to Board", "Told the board", MARKUP))
    assert "Close complaint" not in admin.text


async def test_support_staff_who_are_not_administrators_see_open_tickets_among_their_tasks(tmp_path):
    async with portal_in(tmp_path, support_staff=("staff@example.org",)) as portal:
        await with_ticket(portal)
        staff = await portal.browser(await portal.person(email="staff@example.org"))
        tasks = (await staff.open("/to-do")).text
        assert "1 open ticket" in tasks
        assert "We could not check" not in tasks


async def test_the_subject_warns_against_patient_names_because_the_dashboard_shows_it(portal):
    page = await (await portal.browser()).open("/help")
    assert "patient names" in page.text.partition("Subject")[2].partition("What happened?")[0]
