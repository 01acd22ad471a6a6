"""Whoever must act on a ticket or complaint hears of it until the wait ends, and nobody else does (rules 20, 25, 74, 75)."""

import pytest

from messages.account import AccountDeactivated, AccountEmailChangeConfirmed, AccountEmailChangeRequested
from messages.conduct import ConductReported
from messages.lists.programme import Office
from tests.helpers.account_life import secret_link
from tests.helpers.help_desk import SECRET, STAFF, conduct_acts, opened, recategorised, ticket_acts
from tests.helpers.inboxes import ADMINISTRATOR, OTHER_ADMINISTRATOR, Inboxes
from tests.helpers.people import open_account

TICKET, COMPLAINT = "T2026-000001", "C2026-000001"
ACTS = ticket_acts()
ADMINISTRATORS = [ADMINISTRATOR, OTHER_ADMINISTRATOR]
HELP_DESK = [*ADMINISTRATORS, STAFF]
REQUESTER, MANAGER = "bo@example.org", "manager@example.org"


@pytest.fixture
def site(store):
    return Inboxes.of(store, support_staff=(STAFF,))


async def list_cards(site):
    """Return the Dashboard's cards that have the ticket."""
    return [card for card in await site.read_dashboard() if any(row.reference == TICKET for row in card.rows)]


async def leave(site, name):
    """Close the account of ``name@example.org``."""
    await open_account(site.bench.store, name)
    await site.do(AccountDeactivated(account_id=name, administrator=ADMINISTRATOR, ground="left_profession"))


@pytest.mark.long
@pytest.mark.parametrize(
    "steps",
    [
        (),
        ("assigned", "escalated"),
        ("answered", "reply_received"),
        ("answered", "reply_received", "assigned", "recategorised"),
        ("resolved", "reply_received"),
        ("resolved", "answered", "closed", "reopened"),
    ],
    ids="+".join,
)
@pytest.mark.parametrize("ending", ["answered", "resolved"])
async def test_a_ticket_is_listed_every_morning_until_staff_respond(site, steps, ending):
    await site.do(opened(category="medium"), *(ACTS[step] for step in steps))
    assert site.told_of(TICKET) == [REQUESTER] * len(site.emails)
    for is_new in (True, False):
        await site.next_morning()
        assert site.told_of(TICKET if is_new else "awaiting the help desk") == HELP_DESK
        assert not site.told_of(SECRET)
        assert [card.needs_you for card in await list_cards(site)] == [True]
    await site.do(ACTS[ending])
    await site.next_morning()
    assert (site.told_of(TICKET), await list_cards(site)) == ([], [])


@pytest.mark.long
async def test_a_ticket_returns_at_its_deadline_if_the_requester_never_answers_a_question(site):
    await site.do(opened(category="high"), ACTS["answered"])
    await site.next_morning(days=2)
    assert site.told_of(TICKET) == []
    await site.next_morning()
    assert site.told_of("resolution was due on Wednesday, June 17") == HELP_DESK
    await site.do(ACTS["resolved"])
    await site.next_morning(days=4)
    assert site.told_of(TICKET) == []


async def test_an_overdue_critical_ticket_is_on_one_card(site):
    await site.do(opened(category="critical"))
    await site.next_morning()
    (card,) = await list_cards(site)
    assert card.number == 1


@pytest.mark.long
async def test_support_staff_get_only_tickets_and_only_on_help_desk_days(site):
    await site.do(opened(category="low"), complaint_about("somebody@example.org"))
    await site.next_morning(days=5)  # Saturday
    assert site.told_of(TICKET) == ADMINISTRATORS
    await site.next_morning(days=2)
    assert (site.told_of(TICKET), site.told_of(COMPLAINT)) == (HELP_DESK, ADMINISTRATORS)


async def test_staff_who_have_left_get_nothing_and_an_administrator_on_the_staff_gets_one_email(site):
    site.configure(support_staff=(STAFF, ADMINISTRATOR))
    await leave(site, "support")
    await site.do(opened(category="high"))
    assert site.told_of(TICKET) == [*ADMINISTRATORS, REQUESTER]
    await site.next_morning()
    assert site.told_of(TICKET) == ADMINISTRATORS


@pytest.mark.long
@pytest.mark.parametrize("category", ["high", "critical"])
async def test_the_help_desk_hears_at_once_whenever_a_ticket_becomes_urgent(site, category):
    site.configure(on_call=("night@example.org",))
    expected = sorted([*HELP_DESK, "night@example.org"]) if category == "critical" else HELP_DESK
    for messages in (
        [opened(category=category)],
        [ACTS["answered"], recategorised("low"), recategorised(category)],
        [ACTS["resolved"], ACTS["reply_received"]],
        [ACTS["resolved"], ACTS["reopened"]],
    ):
        await site.do(*messages)
        assert site.told_of(f"/admin/tickets/{TICKET}") == expected
        assert not site.told_of(SECRET)


async def test_only_the_steps_of_one_ticket_share_an_email_and_none_says_that_no_action_is_needed(site):
    duplicate = ticket_acts("T-2")
    await site.do(opened(category="medium"), opened("T-2", "medium"))
    await site.do(ACTS["answered"], ACTS["recategorised"], duplicate["resolved"], duplicate["closed"])
    assert sorted(email.subject for email in site.to(REQUESTER)) == [
        f"The priority of ticket {TICKET} has changed",
        "Ticket T2026-000002 has been closed",
    ]
    assert not site.told_of("o action is needed")


@pytest.mark.long
@pytest.mark.parametrize(
    ("steps", "days", "follows"), [((), 20, True), (("resolved",), 14, True), (("resolved",), 15, False)]
)
async def test_a_ticket_that_is_open_or_can_be_reopened_follows_its_account(site, steps, days, follows):
    await open_account(site.bench.store, "bo")
    others = opened("T-2", "low").model_copy(update={"requester_email": "kim@example.org"})
    own = opened(category="low").model_copy(update={"requester_email": "Bo@example.org"})
    await site.do(own, others, *(ACTS[step] for step in steps))
    await site.next_morning(days=days)
    await site.bench.send(AccountEmailChangeRequested(account_id="bo", new_email="new@example.org"))
    change_id, token = secret_link(site.bench)
    await site.bench.send(AccountEmailChangeConfirmed(change_id=change_id, token=site.bench.seal(token)))
    await site.bench.send(ACTS["answered"])
    assert site.bench.sent == [("ticket.answered", "new@example.org" if follows else "Bo@example.org")]
    await site.bench.send(ticket_acts("T-2")["answered"])
    assert site.bench.sent == [("ticket.answered", "kim@example.org")]


async def test_an_answer_that_is_still_queued_follows_the_account_too(site):
    await open_account(site.bench.store, "bo")
    await site.do(opened(category="low").model_copy(update={"requester_email": "Bo@example.org"}))
    await site.bench.send(ACTS["answered"])
    await site.bench.send(AccountEmailChangeRequested(account_id="bo", new_email="new@example.org"))
    change_id, token = secret_link(site.bench)
    await site.bench.send(AccountEmailChangeConfirmed(change_id=change_id, token=site.bench.seal(token)))
    await site.next_morning()
    assert [email.to for email in site.emails if "replied" in email.subject] == ["new@example.org"]


def complaint_about(address):
    return ConductReported(case_id="C-1", what="suspected_misuse", text=SECRET, account_email=address)


@pytest.mark.long
async def test_only_the_other_administrators_hear_of_a_complaint_until_it_is_closed(site):
    site.configure(programme_manager=MANAGER)
    await site.do(complaint_about(OTHER_ADMINISTRATOR))
    assert site.told_of(COMPLAINT) == [ADMINISTRATOR]
    for step in ("noted", "referred", "outcome_recorded"):
        await site.do(conduct_acts()[step])
        await site.next_morning()
        assert [email.to for email in site.emails] == site.told_of("complaints (1)") == [ADMINISTRATOR]
    await site.next_morning()
    assert site.emails == []


async def test_the_task_count_of_the_daily_email_leaves_out_a_complaint_about_its_reader(site):
    await site.do(complaint_about(OTHER_ADMINISTRATOR), opened(category="low"))
    await site.next_morning()
    assert [site.to(address)[0].subject[:12] for address in ADMINISTRATORS] == ["Tasks: 2 new", "Tasks: 1 new"]


@pytest.mark.long
async def test_a_complaint_about_the_only_administrator_is_reported_weekly_until_there_is_another(site):
    site.configure(administrators=(ADMINISTRATOR,), programme_manager=MANAGER)
    await site.do(complaint_about(ADMINISTRATOR))
    assert site.told_of(COMPLAINT) == [MANAGER]
    assert not site.told_of("/admin/")
    for days, expected in ((6, []), (1, [MANAGER]), (1, [])):
        await site.next_morning(days=days)
        assert site.told_of(COMPLAINT) == expected
    site.configure(administrators=tuple(ADMINISTRATORS))
    await site.next_morning(days=7)
    assert site.told_of("Open complaints (1)") == [OTHER_ADMINISTRATOR]


async def test_the_manager_hears_when_the_last_administrator_who_may_read_a_complaint_leaves(site):
    site.configure(programme_manager=MANAGER)
    await site.do(complaint_about(ADMINISTRATOR))
    await leave(site, "b")
    await site.next_morning()
    assert site.told_of(COMPLAINT) == [MANAGER]


OFFICE = Office(programme_name="Example PMP", programme_short="PMP", name="Office", email="pmp@example.org", phone="1")


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"operators_on_call": (ADMINISTRATOR, "operator@example.org")}, "operator@example.org"),
        ({}, STAFF),
        ({"support_staff": ()}, OFFICE.email),
    ],
)
async def test_other_staff_hear_if_the_only_administrator_is_also_the_manager(site, settings, expected):
    site.configure(administrators=(ADMINISTRATOR,), programme_manager=ADMINISTRATOR, office=OFFICE, **settings)
    await site.do(complaint_about(ADMINISTRATOR))
    assert site.told_of(COMPLAINT) == [expected]
