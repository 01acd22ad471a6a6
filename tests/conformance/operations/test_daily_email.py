"""The daily email shows what is urgent or new, and counts the rest. The other lists have the same order (rules 11, 74)."""

import csv
import email
import email.policy
import re
from datetime import date, timedelta

import pytest

from handlers.outcomes import Done
from messages.account import AccountProfileChanged
from messages.mail import MailBounced
from notifier.render import build_preview
from tests.helpers.databases import change
from tests.helpers.help_desk import STAFF, opened, ticket_acts
from tests.helpers.histories import SearchOffice
from tests.helpers.inboxes import ADMINISTRATOR, Inboxes
from tests.helpers.people import example_renderer, open_account
from tests.helpers.pharmacy_files import dispensing, file, hand_in, register
from tests.helpers.reminders import UNREACHABLE
from tests.unit.handlers.bench import decision

TICKETS = "Tickets awaiting the help desk"


@pytest.fixture
def site(store):
    """It is Monday, June 15."""
    return Inboxes.of(store, support_staff=(STAFF,))


async def send(site, *messages):
    for message in messages:
        assert isinstance(await site.bench.send(message), Done)


async def discard_queued_emails(site):
    """Emails that this test's relay cannot send would become a task of their own."""
    await change(site.bench.store, "UPDATE outbox SET state = 'discarded' WHERE state = 'due'")


async def complete_registration(site):
    await site.bench.register()
    await site.bench.complete()
    await discard_queued_emails(site)


async def search(site, user, first_name):
    """Search for a patient with the user's last name. Every user's first name is Sam."""
    office = SearchOffice(site.bench.store, site.bench.programme, site.bench.now)
    await office.ask(user, first_name, f"Sample {user}", "1980-01-31")


def daily_emails(site):
    return [mail for mail in site.to(ADMINISTRATOR) if "Go to the Dashboard" in mail.text]


async def read_next_email(site, *, days=1):
    await site.next_morning(days=days)
    (mail,) = daily_emails(site)
    return mail


def list_tickets(text):
    return list(dict.fromkeys(int(number) for number in re.findall(r"T2026-(\d+)", text)))


def read_attachment(mail):
    files = email.message_from_bytes(mail.content, policy=email.policy.default).iter_attachments()
    return [row for attached in files for row in csv.DictReader(attached.get_content().splitlines())]


@pytest.mark.long
async def test_a_task_is_shown_when_it_is_new_and_when_it_becomes_late_and_is_otherwise_one_line(site):
    await complete_registration(site)
    mails = [await read_next_email(site, days=days) for days in (1, 1, 13, 1)]
    assert [mail.subject for mail in mails] == [
        "Tasks: 1 new – June 16",
        "No new tasks today – June 17",
        "Tasks: 1 newly late – June 30",
        "Tasks: 1 still late – July 1",
    ]
    assert ["REG-1" in mail.text for mail in mails] == [True, False, True, False]
    assert re.search(
        r"Pending registrations \(1\), oldest 2 days: \S+/admin/today#pending-registrations", mails[1].text
    )


@pytest.mark.long
async def test_an_urgent_ticket_is_shown_every_day(site):
    await site.do(opened(category="high"))
    for _ in range(3):
        mail = await read_next_email(site)
        assert (mail.subject.startswith("Tasks: 1 urgent –"), list_tickets(mail.text)) == (True, [1])


@pytest.mark.long
async def test_old_tickets_push_a_new_one_out_of_no_list(site):
    for number in range(50):
        acts = ticket_acts(f"T-{number}")
        await send(site, opened(f"T-{number}", "medium"), acts["answered"], acts["escalated"])
    await discard_queued_emails(site)
    await site.next_morning(days=28)
    await site.do(opened("T-new", "low"))
    mail = await read_next_email(site)
    assert (mail.subject, list_tickets(mail.text)) == ("Tasks: 1 new, 50 still late – July 14", [51])
    assert "and 50 more" in mail.text
    (support_list,) = site.to(STAFF)
    assert list_tickets(support_list.text)[:3] == [51, 1, 2]
    (card,) = await site.read_dashboard()
    assert list_tickets(" ".join(row.reference for row in card.rows)) == list_tickets(support_list.text)


@pytest.mark.long
async def test_a_new_ticket_comes_before_unanswered_older_ones_and_its_section_before_those_without_news(site):
    await site.do(opened("T-old", "low"))
    await site.next_morning(days=9)
    await complete_registration(site)
    await site.next_morning()
    assert [card.title for card in await site.read_dashboard()] == ["Pending registrations", TICKETS]
    await site.do(opened("T-new", "low"))
    cards = await site.read_dashboard()
    assert list_tickets(" ".join(row.reference for row in cards[0].rows)) == [2, 1]


@pytest.mark.long
async def test_a_search_for_ones_own_record_comes_before_shared_last_names(site):
    users = [f"DR{letter}" for letter in "ABCDEFZ"]
    for user in users:
        await open_account(site.bench.store, user)
        await search(site, user, "Sam" if user == "DRZ" else "Kim")
    mail = await read_next_email(site)
    assert re.findall(r"Account (DR\w)", mail.text) == ["DRZ", "DRA", "DRB", "DRC", "DRD"]
    assert "7 new." in mail.text
    await search(site, "DRF", "Kim")
    assert re.findall(r"Account (DR\w)", (await read_next_email(site)).text) == ["DRF"]


@pytest.mark.long
async def test_unusual_searches_that_stay_open_have_an_age(site):
    await open_account(site.bench.store, "DRA")
    await search(site, "DRA", "Sam")
    await site.next_morning()
    assert "Unusual search activity (1), oldest 2 days" in (await read_next_email(site, days=2)).text


@pytest.mark.long
@pytest.mark.parametrize("days_late", [0, 3])
@pytest.mark.parametrize(
    ("address", "row", "path"),
    [
        ("ada@example.org", "Account ADA, ", "/admin/accounts/ADA"),
        ("pharmacy@example.org", "Pharmacy AB1234563, EXAMPLE PHARMACY, ", "/admin/pharmacies/AB1234563"),
    ],
)
async def test_a_dead_address_is_new_once_its_bounce_is_read_and_is_then_one_line(site, days_late, address, row, path):
    await open_account(site.bench.store, "ADA")
    await register(site.bench)
    await site.next_morning()
    bounced_at = site.bench.now - timedelta(days=days_late)
    await site.do(MailBounced(address=address, permanence="permanent", bounced_at=bounced_at))
    first, second = await read_next_email(site), await read_next_email(site)
    assert (first.subject, row in first.text, path in first.html) == ("Tasks: 1 new – June 17", True, True)
    assert (second.subject, row in second.text) == ("No new tasks today – June 18", False)
    assert f"(1), oldest {days_late + 2} days" in second.text


@pytest.mark.long
async def test_mondays_emails_cover_the_weekend(site):
    await site.next_morning(days=11)  # Friday
    await site.do(opened(category="low"))
    for _ in range(3):
        mail = await read_next_email(site)
    assert (mail.subject, "new since June 26" in mail.text) == ("Tasks: 1 new – June 29", True)
    assert "(1 new)" in site.to(STAFF)[0].subject
    assert "1 new" not in (await read_next_email(site)).subject.replace("newly", "")


@pytest.mark.long
async def test_a_repeated_run_finds_the_same_items_new(site):
    await site.do(opened(category="low"))
    site.configure(administrators=("other@example.org",))
    await site.next_morning()
    site.configure(administrators=(ADMINISTRATOR,))
    (mail,) = await site.bench.sweep(site.bench.today, "administrators_digest")
    assert mail.facts["new_count"] == 1


@pytest.mark.long
async def test_the_news_of_a_day_arrives_after_an_outage_of_the_mail_server(site):
    await complete_registration(site)
    site.practice.server.failure = UNREACHABLE
    for _ in range(3):
        await site.next_morning()
    site.practice.server.failure = None
    await site.next_morning()
    assert "Tasks: 1 new – June 16" in [mail.subject for mail in daily_emails(site)]


@pytest.mark.long
@pytest.mark.parametrize(("count", "attached"), [(5, 0), (7, 7)])
async def test_rows_that_are_only_counted_are_attached(site, count, attached):
    for number in range(count):
        await open_account(site.bench.store, f"DR{number}")
        await send(site, AccountProfileChanged(account_id=f"DR{number}", job="Dentist"))
    await site.bench.sweep(site.bench.today + timedelta(days=1), "administrators_digest")
    mail = site.bench.written[-1]
    assert build_preview(mail).text.count("updated their job title") == 5
    assert [row["item"] for row in read_attachment(mail)] == [
        f"DR{number}: updated their job title" for number in range(attached)
    ]


@pytest.mark.long
def test_an_email_that_0_9_0_queued_shows_all_its_rows():
    rows = [f"REG-{number}, Dentist, pending for 13 days" for number in range(8)]
    section = {"title": "T (8)", "to_do": "D.", "page": "admin_registration", "rows": rows, "ids": [["", ""]] * 8}
    facts = {"date": "2026-01-02", "to_do": 8, "sections": [section]}
    mail = build_preview(example_renderer().preview("administrators.digest", facts))
    assert mail.subject == "8 items need your attention – January 2"
    assert mail.text.count("Dentist") == mail.html.count("Dentist") == 8


async def work_one_day(site, day):
    """Each working day brings eight registrations, ten tickets, eight rejected records and nine unusual searches."""
    bench = site.bench
    for number in range(8):
        name = f"REG-{day:%m%d}{number}"
        await bench.register(name, email=f"{name}@example.org")
        await bench.complete(name)
        await hand_in(bench, file(name, dispensing(f"{day:%m%d}{number}", DSP09="none")))
    await send(site, *(opened(f"T-{day}-{number}", "medium") for number in range(10)))
    for number in range(9):
        user = f"DR{day:%m%d}{number}"
        await open_account(bench.store, user)
        await search(site, user, "Sam" if number == 8 else "Kim")


@pytest.mark.release
@pytest.mark.long
async def test_a_month_in_which_the_office_falls_behind(site):
    """Staff answer tickets on the next working day and decide registrations after two weeks, but do no follow-ups."""
    await register(site.bench)
    working_days = []
    for offset in range(30):
        day = date(2026, 6, 15) + timedelta(days=offset)
        is_working_day = day.weekday() < 5
        if is_working_day:
            site.practice.set_clock(day, 10)
            for earlier in working_days[-1:]:
                await send(site, *(ticket_acts(f"T-{earlier}-{number}")["answered"] for number in range(10)))
            for earlier in working_days[-11:-10]:
                await send(site, *(decision(f"REG-{earlier:%m%d}{number}") for number in range(8)))
            await work_one_day(site, day)
            working_days.append(day)
        *_, last = await site.bench.sweep(day + timedelta(days=1), "administrators_digest")
        mail = site.bench.written[-1]
        text = build_preview(mail).text
        if is_working_day:
            assert f"Account DR{day:%m%d}8: " in text
            (tickets,) = [section for section in last.facts["sections"] if section["title"].startswith(TICKETS)]
            assert tickets["new_count"] >= 10
    assert len(read_attachment(mail)) > 400
    assert len(re.findall(r"\S*\w\S*", text)) <= 600
