"""One ranking and one meaning of "new" serve the daily email, its subject and the Dashboard (rules 11, 21, 74)."""

import re
from datetime import date

import pytest

from handlers.outcomes import Done
from messages.account import AccountProfileChanged
from messages.approval import ApprovalAgencyListReceived, ApprovalFollowedUp
from messages.conduct import ConductOutcomeRecorded, ConductReported
from messages.credential import CredentialChanged, CredentialRosterReceived
from messages.mail import MailBounced
from notifier.transport import Refused
from store.patients import proposals
from store.reviews import reviews
from tests.helpers.account_life import suspension
from tests.helpers.databases import change
from tests.helpers.help_desk import opened, ticket_acts
from tests.helpers.inboxes import ADMINISTRATOR, Inboxes
from tests.helpers.license_lists import EXPIRES, add_accounts, day, licenses, load_list
from tests.helpers.people import OFFICER, open_account
from tests.helpers.pharmacy_files import dispensing, file, hand_in
from tests.helpers.vendor import account

ACCESS, TICKETS = "access-to-verify", "tickets-awaiting-the-help-desk"
REVOKED = CredentialChanged(credential="license", status="revoked", account_id="OLD")
BARRED_ROW = (
    "Account NEW: Pharmacist account is still active, although the same person’s state license PCT7 was revoked"
)


@pytest.fixture
def site(store):
    """It is Monday, June 15."""
    return Inboxes.of(store)


@pytest.fixture(params=["small", "large"])
def any_size(request, monkeypatch):
    """A large site's Dashboard shows the stored rows of the last email."""
    if request.param == "large":
        monkeypatch.setattr("handlers.lists.today._QUICK_ACCOUNTS_MAX", 0)


async def send(site, *messages):
    """Handle messages without sending their emails."""
    for message in messages:
        assert isinstance(await site.bench.send(message), Done)
    await change(site.bench.store, "UPDATE outbox SET state = 'discarded' WHERE state = 'due'")


async def read_next_email(site, *, days=1):
    await site.next_morning(days=days)
    return next((mail for mail in site.to(ADMINISTRATOR) if "Go to the Dashboard" in mail.text), None)


async def read_cards(site):
    return {card.key: card for card in await site.read_dashboard() if card.number}


async def mark_access_as_done(site):
    (row,) = (await read_cards(site))[ACCESS].rows
    await send(site, ApprovalFollowedUp(section=ACCESS, tasks=(row.task.model_dump(),), administrator=ADMINISTRATOR))


async def add_two_accounts(site):
    """One pharmacist has two accounts. Only the name and the license number match."""
    person = {"last_name": "Alder", "date_of_birth": None}
    await add_accounts(
        site.bench,
        account("OLD", "Pharmacist", license_number="PCT.7", phone="860-555-0142", **person),
        account("NEW", "Pharmacist", license_number="007", phone="203-555-0111", **person),
    )


@pytest.mark.long
async def test_a_barred_persons_access_is_urgent_every_morning_until_it_is_settled(site, any_size):
    await add_two_accounts(site)
    await send(site, REVOKED)
    for days, age in ((1, 1), (1, 2), (20, 22)):
        mail = await read_next_email(site, days=days)
        assert (mail.subject.startswith("Tasks: 1 urgent"), BARRED_ROW in mail.text) == (True, True)
        card, *_ = await site.read_dashboard()
        assert (card.counts.urgent, [(row.rank, row.age_days) for row in card.rows]) == (1, [("urgent", age)])
    await send(site, suspension("NEW"))
    assert ACCESS not in await read_cards(site)
    assert "urgent" not in (await read_next_email(site, days=6)).subject


async def test_a_large_sites_dashboard_says_as_of_when_nothing_is_urgent(site, monkeypatch):
    await add_two_accounts(site)
    await site.next_morning()
    assert await site.read_dashboard() == []
    monkeypatch.setattr("handlers.lists.today._QUICK_ACCOUNTS_MAX", 0)
    (card,) = [card for card in await site.read_dashboard() if card.key == ACCESS]
    assert (card.checked_on, card.number, card.needs_you) == (date(2026, 6, 16), 0, False)
    await send(site, REVOKED)
    assert (await read_cards(site))[ACCESS].counts.urgent == 1
    site.practice.set_clock(date(2026, 6, 18), 12)  # The daily job has not run, so its result is too old.
    card = (await read_cards(site))[ACCESS]
    assert (card.checked_on, card.counts.urgent) == (None, 1)


@pytest.mark.long
@pytest.mark.parametrize(("is_done", "expected_age"), [(False, 11), (True, 1)])
async def test_a_repeated_sanction_keeps_the_age_of_a_task_that_is_still_open(site, any_size, is_done, expected_age):
    await add_two_accounts(site)
    await send(site, REVOKED)
    await site.next_morning(days=9)
    if is_done:
        await mark_access_as_done(site)
    await site.next_morning()
    await send(site, REVOKED)
    await site.next_morning()
    await send(site, AccountProfileChanged(account_id="NEW", job="Manager"))  # A large site checks this row again.
    assert [row.age_days for row in (await read_cards(site))[ACCESS].rows] == [expected_age]


async def test_a_barred_persons_access_precedes_an_urgent_ticket(site):
    await add_two_accounts(site)
    await send(site, opened(category="high"), REVOKED)
    text = (await read_next_email(site)).text
    assert text.index("Access to verify") < text.index("Tickets awaiting")
    assert list(await read_cards(site))[:2] == [ACCESS, TICKETS]


@pytest.mark.long
async def test_a_match_by_digits_alone_is_not_urgent_and_hides_no_certain_ban(site, any_size):
    await add_two_accounts(site)
    await add_accounts(site.bench, account("LEE", "Pharmacist", license_number="555"))
    await send(site, CredentialChanged(credential="license", status="revoked", number="0555"))
    await send(site, CredentialChanged(credential="license", status="revoked", number="7"), REVOKED)
    await site.next_morning()
    ranks = [(row.reference, row.rank) for row in (await read_cards(site))[ACCESS].rows]
    assert ranks == [("NEW", "urgent"), ("LEE", "new"), ("NEW", "new")]


@pytest.mark.long
async def test_a_task_that_is_marked_as_done_is_no_longer_urgent(site, any_size):
    await add_two_accounts(site)
    await send(site, REVOKED)
    await site.next_morning()
    await mark_access_as_done(site)
    assert ACCESS not in await read_cards(site)
    assert "urgent" not in (await read_next_email(site, days=6)).subject


async def test_a_phone_number_that_only_the_barred_accounts_profile_has_is_recognized(site):
    person = {"last_name": "Alder", "date_of_birth": None}
    await add_accounts(
        site.bench, account("OLD", phone="860-555-0142", **person), account("NEW", phone="203-555-0111", **person)
    )
    await send(site, AccountProfileChanged(account_id="OLD", phone="203-555-0111"), suspension("OLD"))
    assert [row.reference for row in (await read_cards(site))[ACCESS].rows] == ["NEW"]


async def test_rows_that_0_10_0_stored_without_a_rank_are_urgent_after_the_upgrade(site, monkeypatch):
    monkeypatch.setattr("handlers.lists.today._QUICK_ACCOUNTS_MAX", 0)
    await add_two_accounts(site)
    await send(site, REVOKED)
    await site.next_morning(days=2)
    await change(site.bench.store, "DELETE FROM digest_sections WHERE place >= 20000")
    assert [row.rank for row in (await read_cards(site))[ACCESS].rows] == ["urgent"]


@pytest.mark.long
async def test_a_backlog_that_is_urgent_or_becomes_late_leaves_room_for_new_rows(site):
    await send(site, *(opened(f"T-high-{number}", "high") for number in range(12)))
    await send(site, *(opened(f"T-old-{number}", "medium") for number in range(6)))
    await site.next_morning()
    site.practice.set_clock(date(2026, 6, 23), 12)
    await send(site, *(opened(f"T-new-{number}", "low") for number in range(4)))
    mail = await read_next_email(site)
    assert mail.subject == "Tasks: 12 urgent, 6 newly late, 4 new – June 24"
    assert re.findall(r"- ([\w ]+): Ticket", mail.text) == ["Urgent"] * 10 + ["Newly late"] * 2 + ["New"] * 3
    card = (await read_cards(site))[TICKETS]
    assert [row.rank for row in card.rows] == ["urgent"] * 12 + ["newly late"] * 6 + ["new"] * 4
    assert card.counts.model_dump() == {"urgent": 12, "newly_late": 6, "new": 4, "late": 0}


async def list_ranks(site, key):
    return [row.rank for card in await site.read_dashboard() if card.key == key for row in card.rows]


@pytest.mark.long
async def test_a_month_of_high_tickets_that_are_answered_on_time_has_nothing_urgent(site):
    for number in range(6):
        acts = ticket_acts(f"T-{number}")
        await send(site, opened(f"T-{number}", "high"))
        assert "urgent" not in await list_ranks(site, TICKETS)
        await send(site, acts["answered"], acts["escalated"], acts["reply_received"])
        assert "urgent" not in (await read_next_email(site, days=5)).subject
    assert set(await list_ranks(site, TICKETS)) == {"late", "newly late"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("category", "expected"), [("critical", [True, True]), ("high", [True, False]), ("medium", [False, False])]
)
async def test_a_late_first_response_ends_the_urgency_of_a_high_ticket_only(site, category, expected):
    await send(site, opened("T-1", category))
    await site.next_morning(days=21)
    ranks = await list_ranks(site, TICKETS)
    await send(site, ticket_acts("T-1")["answered"])
    assert [rank == "urgent" for rank in ranks + await list_ranks(site, TICKETS)] == expected


@pytest.mark.long
async def test_a_dropped_users_access_is_urgent_every_morning_until_it_is_settled(site, any_size):
    key = "users-no-longer-on-their-agencys-roster"
    await add_accounts(
        site.bench,
        account("KIM", OFFICER, agency_name="Derby Police"),
        account("LOU", OFFICER, agency_name="No List Yet"),
    )
    roster = {"agency": "Derby Police", "official_name": "Pat", "official_title": "Chief", "sent_on": site.bench.today}
    await send(site, ApprovalAgencyListReceived(administrator=ADMINISTRATOR, persons=(), **roster))
    # Lou's agency has 30 days to send its first list. After that, Lou is a task too, but not an urgent one.
    for days, ranks in ((1, ["urgent"]), (1, ["urgent"]), (48, ["urgent", "new"])):
        assert (await read_next_email(site, days=days)).subject.startswith("Tasks: 1 urgent")
        assert await list_ranks(site, key) == ranks
    await send(site, suspension("KIM"))
    assert await list_ranks(site, key) == ["new", "open"]


@pytest.mark.long
async def test_an_overdue_ticket_stays_late_after_a_reply(site):
    acts = ticket_acts("T-1")
    await send(site, opened("T-1", "medium"), acts["answered"])
    await site.next_morning(days=28)
    await send(site, acts["reply_received"])
    subjects = [(await read_next_email(site)).subject for _ in range(2)]
    assert subjects == ["Tasks: 1 new – July 14", "Tasks: 1 still late – July 15"]
    assert [row.rank for row in (await read_cards(site))[TICKETS].rows] == ["late"]


async def test_the_subject_does_not_deny_the_new_rows_of_a_standing_list(site):
    holders = ({"csp_number": "CSP.77", "name": "Never Applied"},)
    await send(site, CredentialRosterReceived(as_of=site.bench.now, holders=holders))
    first, second = await read_next_email(site), await read_next_email(site)
    assert ("(1), 1 new" in first.text, "no new tasks" in f"{first.subject} {first.text}".lower()) == (True, False)
    assert second.subject == "No new tasks today – June 17"


async def test_a_list_that_is_too_long_to_rank_still_counts_its_new_rows(site, monkeypatch):
    monkeypatch.setattr("handlers.digest._rows.ROWS_MAX", 1)
    names = ["A", "B", "C"]
    await add_accounts(site.bench, *(account(name) for name in names))
    await load_list(site.bench, licenses(names, -60, expires_on=EXPIRES), on=-60)
    site.practice.set_clock(day(44), 12)
    counts = []
    for _ in range(2):
        await site.next_morning()
        card = (await read_cards(site))["expired-registrations-that-no-license-list-has-confirmed"]
        counts.append((card.counts.new, {row.rank for row in card.rows}))
    assert counts == [(3, {"new"}), (0, {"open"})]


NEWS = {
    "queries-refused": "searched without an open case",
    "accounts-suspended-for-an-expired-license-or-registration": "state license was revoked",
    "profile-changes-made-by-users": "updated their job title",
    "closed-complaints": "closed as unfounded",
    "addresses-marked": "1 address belonging to",
    "file-status-reports-with-no-recipient": "1 file status report not sent",
    "prescriptions-with-unrecognized-drug-codes": "1 prescription with 1 unrecognized drug code",
    "possible-patient-matches": "Review 1 possible patient match (1 new)",
    "mails-not-left": "1 email rejected",
}
LASTING_TASKS = {"addresses-marked", "possible-patient-matches"}


async def cause_news(site):
    await open_account(site.bench.store, "DR")
    await add_accounts(site.bench, account("OLD", "Pharmacist", license_number="PCT.7"))
    refusal = {"requester_id": "DR", "on_behalf_of": None, "code": "no_active_case", "now": site.bench.now, "seq": 1}
    await site.bench.store.write(lambda tx: reviews.log_refusal(tx, **refusal))
    await send(
        site,
        REVOKED,
        AccountProfileChanged(account_id="DR", job="Dentist"),
        ConductReported(case_id="1", what="suspected_misuse", text="Snoops."),
        ConductOutcomeRecorded(case_id="1", actor=ADMINISTRATOR, outcome="unfounded"),
        MailBounced(address="somebody@example.org", permanence="permanent"),
    )
    match = ("a" * 32, "b" * 32, ["same street"])
    await site.bench.store.write(lambda tx: proposals.propose_match(tx, *match, now=site.bench.now))
    await hand_in(site.bench, file("T1", dispensing("1")), sender="without-address")
    site.practice.server.results.append(Refused(554, "5.7.1 The message looks like spam"))
    await site.do(opened("T-1", "low"))


@pytest.mark.long
@pytest.mark.parametrize(
    ("happens_on", "days_between_emails"),
    [
        pytest.param(date(2026, 6, 26), [1, 1, 1], id="Friday"),
        pytest.param(date(2026, 6, 27), [1, 1], id="Saturday"),
        pytest.param(date(2026, 9, 4), [1, 1, 1, 1], id="before Labor Day"),
        pytest.param(date(2026, 6, 26), [1, 4], id="outage after Saturday"),
    ],
)
async def test_the_next_business_day_has_all_news_and_the_day_after_none(site, happens_on, days_between_emails):
    await site.next_morning(days=(happens_on - site.bench.today).days)
    await cause_news(site)
    for days in days_between_emails:
        mail = await read_next_email(site, days=days)
    assert [key for key, row in NEWS.items() if row not in mail.text] == []
    assert "low priority, opened" in mail.text
    assert NEWS.keys() - (await read_cards(site)).keys() == set()
    mail = await read_next_email(site)
    assert [key for key, row in NEWS.items() if mail and row in mail.text] == []
    assert NEWS.keys() & (await read_cards(site)).keys() == LASTING_TASKS
