"""A section of the Dashboard shows five rows, and leads to its complete list."""

import re

import pytest

from messages.approval import ApprovalAdministratorDecided
from messages.credential import CredentialRosterReceived
from messages.ticket import TicketAnswered, TicketOpened
from store.reviews import reviews
from tests.portal.people import ADMIN, ADMINISTRATOR

pytestmark = pytest.mark.long


async def refuse_searches(portal, user_count):
    """User 1 has the most attempts, and the others have one each."""

    async def log(tx):
        for number in (1, *range(1, user_count + 1)):
            user_id = f"USER-{100 - number}"
            await reviews.log_refusal(
                tx, requester_id=user_id, on_behalf_of=None, code="no_active_case", now=portal.clock(), seq=1
            )

    await portal.store.write(log)


async def open_ticket(portal, ticket_id, category):
    await portal.does(
        TicketOpened, ticket_id=ticket_id, category=category, requester_name="Kim Vo",
        requester_email=f"{ticket_id}@example.org", subject=f"A {category} matter", description="Please help.",
    )  # fmt: skip


def list_users(page):
    return re.findall(r'href="/admin/searches/by/USER-(\d+)"', page.response.text)


async def test_five_rows_lead_to_pages_that_have_every_row_once(portal):
    await refuse_searches(portal, 52)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    assert "Denied patient searches (52)" in admin.text
    assert list_users(admin) == ["99", "48", "49", "50", "51"]
    first_page = list_users(await admin.follow("View all 52"))
    second_page = list_users(await admin.follow("Next page"))
    assert "Showing 51 to 52 of 52" in admin.text
    assert "Next page" not in admin.text
    assert (len(first_page), len({*first_page, *second_page})) == (50, 52)


async def test_a_page_beyond_the_end_leads_to_the_first_one(portal):
    await refuse_searches(portal, 6)
    admin = await portal.browser(await portal.person(ADMIN))
    for page_number in ("2", "0", "-1", "x", "9" * 30):
        assert len(list_users(await admin.open(f"/admin/today/queries-refused?page={page_number}"))) == 6


async def test_urgent_tickets_are_the_first_task_until_they_are_answered(portal):
    await refuse_searches(portal, 1)
    for category in ("low", "high", "critical", "medium"):
        await open_ticket(portal, category, category)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    urgent, other = admin.main.all("section")[:2]
    assert urgent.text.startswith("Tickets awaiting the help desk (1)")
    assert other.text.startswith("Tickets awaiting the help desk (3)")
    ranked = re.compile(r"A (\w+) matter .*? (\w+) Waiting: Today")
    assert ranked.findall(urgent.text) == [("critical", "Urgent")]
    assert ranked.findall(other.text) == [("high", "New"), ("medium", "New"), ("low", "New")]
    assert (urgent.get("id"), other.get("id")) == ("tickets-awaiting-the-help-desk", "")
    await portal.does(TicketAnswered, ticket_id="critical", actor=ADMINISTRATOR, answer="We are on it.")
    assert re.findall(r"A (\w+) matter", (await admin.open("/admin/today")).text) == ["high", "medium", "low"]


@pytest.mark.parametrize(
    ("urgent_count", "other_count", "has_more_urgent"), [(1, 6, False), (5, 1, False), (6, 2, True)]
)
async def test_each_heading_of_a_long_section_counts_its_own_tasks(portal, urgent_count, other_count, has_more_urgent):
    for number, category in enumerate(["critical"] * urgent_count + ["low"] * other_count):
        await open_ticket(portal, f"T-{number}", category)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    urgent, other = admin.main.all("section")[:2]
    assert urgent.text.startswith(f"Tickets awaiting the help desk ({urgent_count})")
    assert ("View all" in urgent.text) == has_more_urgent
    assert other.text.startswith(f"Tickets awaiting the help desk ({other_count}) {other_count} new View all")


async def test_a_pending_applicant_is_not_listed_as_without_an_account_and_a_card_is_brief(portal):
    applicant = await portal.applicant()
    holders = [
        {"csp_number": applicant.form["csp_number"].removeprefix("CSP.").lstrip("0"), "name": "Has Applied"},
        {"csp_number": "CSP.77", "name": "Never Applied"},
    ]
    await portal.does(CredentialRosterReceived, as_of=portal.clock(), holders=holders)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    assert "Prescribers without an account (1)" in admin.text and "Has Applied" not in admin.text
    assert "remind them to register" not in admin.text
    decision = {"decision": "reject", "reason": "Incomplete.", "administrator": ADMINISTRATOR}
    await portal.does(ApprovalAdministratorDecided, registration_id=applicant.id, **decision)
    await admin.follow("Mark as done: Prescribers without an account")
    assert "Has Applied" in admin.text and "have retired" in admin.text
