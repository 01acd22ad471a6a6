"""The Dashboard shows the most important rows of each section, and only tasks count in the email's subject (rule 11)."""

import json
from datetime import timedelta

import pytest

from handlers.outcomes import Done
from messages.account import AccountDeactivated
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.approval import ApprovalFollowedUp
from messages.conduct import ConductReported
from messages.list import ListRequested
from messages.lists.today import TodaySection
from messages.mail import MailBounced
from tests.helpers.help_desk import conduct_acts, opened
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.pharmacy_files import register
from tests.helpers.records import NOW, bring, know_drugs, record
from tests.unit.handlers.bench import HandlerBench, example_programme

ADMINISTRATOR = "a@example.org"
UNSEARCHED, TICKETS, ADDRESSES = "reviews-missed", "tickets-awaiting-the-help-desk", "addresses-marked"
PRESCRIBERS = [f"A{letter}1234563" for letter in "ABCDEFG"]


@pytest.fixture
async def bench(store):
    await know_drugs(store)
    await open_account(store, "ADA", dea="AS1234563")
    return HandlerBench(store, example_programme(), NOW)


def office_of(bench):
    return SearchOffice(bench.store, bench.programme, bench.now)


async def read_page(bench, **fields):
    key = make_key()
    request = ListRequested(list="today", administrator=ADMINISTRATOR, answer_key=public_part(key), **fields)
    return json.loads(open_sealed((await office_of(bench).send(request)).result["sealed"], key))


async def read_section(bench, key, **fields):
    items = (await read_page(bench, limit=5, **fields)).get("items", [])
    return next((TodaySection.model_validate(item, strict=False) for item in items if item["key"] == key), None)


async def do(bench, message):
    assert isinstance(await bench.send(message), Done)


def prescription(dea, patient, **fields):
    prescriber = {"dea": dea, "last_name": "PRESCRIBER", "first_name": "SAM"}
    fields.setdefault("filled_on", NOW.date())
    return record(f"{dea}-{patient}", prescriber=prescriber, patient={"first_name": patient}, **fields)


async def prescribe_without_searching(bench):
    """The first prescriber in the alphabet writes one prescription, the second two, and so on."""
    names = ["ANN", "BO", "CY", "DEE", "ED", "FAY", "GUS"]
    records = [prescription(dea, name) for count, dea in enumerate(PRESCRIBERS, 1) for name in names[:count]]
    await bring(bench.store, *records)
    await office_of(bench).read_all()


def list_prescribers(section):
    return [row.prescriber for row in section.rows]


async def test_the_five_prescribers_with_the_most_unsearched_prescriptions_come_first(bench):
    await prescribe_without_searching(bench)
    section = await read_section(bench, UNSEARCHED)
    assert list_prescribers(section) == PRESCRIBERS[:1:-1]
    assert (section.number, section.left_out, section.is_standing, section.needs_you) == (7, 2, True, False)


async def test_a_prescriber_is_shown_with_only_the_unsearched_prescriptions_of_the_period(bench):
    dea = "AS1234563"
    await office_of(bench).ask("ADA", "Searched", "Example", "1980-01-01")
    await bring(
        bench.store,
        prescription(dea, "UNSEARCHED"),
        prescription(dea, "SEARCHED"),
        prescription(dea, "EARLIEST", filled_on=NOW.date() - timedelta(days=30), days_supply=3),
        prescription(dea, "OLDER", filled_on=NOW.date() - timedelta(days=31)),
        prescription("AB1234563", "ANOTHER", days_supply=3),
    )
    await office_of(bench).read_all()
    (row,) = (await read_section(bench, UNSEARCHED)).rows
    assert row.text == "1 prescription (most recent: June 15, 2026)"


async def test_the_pages_of_a_section_have_every_row_once(bench):
    await prescribe_without_searching(bench)
    pages = [await read_page(bench, only=UNSEARCHED, limit=3)]
    while pages[-1].get("next"):
        pages.append(await read_page(bench, only=UNSEARCHED, limit=3, after=pages[-1]["next"]))
    listed = [[row["prescriber"] for row in page["items"][0]["rows"]] for page in pages]
    assert listed == [PRESCRIBERS[:3:-1], PRESCRIBERS[3:0:-1], PRESCRIBERS[:1]]


async def test_only_tasks_count_in_the_subject(bench):
    await prescribe_without_searching(bench)
    first, *_ = await bench.sweep(bench.today + timedelta(days=1), "administrators_digest")
    await do(bench, ConductReported(case_id="1", what="suspected_misuse", text="Snoops."))
    second, *_ = await bench.sweep(bench.today + timedelta(days=2), "administrators_digest")
    assert (first.facts["to_do"], second.facts["to_do"]) == (0, 1)
    assert list(bench.digest)[:2] == ["Open complaints (1)", "Prescribers with no matching PMP search (7)"]


async def test_a_large_site_summarizes_a_standing_list_as_of_the_last_email(bench, monkeypatch):
    monkeypatch.setattr("handlers.lists.today._QUICK_ACCOUNTS_MAX", 0)
    await prescribe_without_searching(bench)
    await bench.sweep(bench.today, "administrators_digest")
    await bring(bench.store, prescription("AH1234563", "HAL"))
    await office_of(bench).read_all()
    summary = await read_section(bench, UNSEARCHED)
    assert (summary.number, (await read_section(bench, UNSEARCHED, only=UNSEARCHED)).number) == (7, 8)
    assert "June 15, 2026" in summary.to_do

    await do(
        bench,
        ApprovalFollowedUp(section=UNSEARCHED, tasks=(summary.rows[0].task.model_dump(),), administrator=ADMINISTRATOR),
    )
    assert list_prescribers(await read_section(bench, UNSEARCHED)) == PRESCRIBERS[5:0:-1]
    bench.now += timedelta(days=2)  # No email was prepared since, so the stored rows are too old.
    assert (await read_section(bench, UNSEARCHED)).number == 7


async def test_an_overdue_ticket_is_one_task_and_a_backlog_does_not_hide_a_critical_one(bench):
    for number in range(6):
        await do(bench, opened(f"T-{number}", "medium"))
    bench.now += timedelta(days=30)  # Both the response and the resolution are overdue.
    await do(bench, opened("T-late", "critical"))
    bench.now += timedelta(days=1)
    section = await read_section(bench, TICKETS)
    assert section.number == 7
    assert [row.reference[-1] for row in section.rows] == ["7", "1", "2", "3", "4"]


async def test_a_new_complaint_comes_before_one_that_was_referred(bench):
    await do(bench, ConductReported(case_id="1", what="suspected_misuse", text="Snoops."))
    await do(bench, conduct_acts("1")["referred"])
    bench.now += timedelta(days=1)
    await do(bench, ConductReported(case_id="2", what="suspected_misuse", text="Snoops."))
    rows = (await read_section(bench, "open-complaints")).rows
    assert ["referred" in row.text for row in rows] == [False, True]


@pytest.mark.long
@pytest.mark.parametrize(("contact", "remaining"), [("pharmacy@example.org", 0), ("ada@example.org", 1)])
async def test_closing_an_account_ends_the_task_about_its_address_unless_a_pharmacy_uses_it(bench, contact, remaining):
    await register(bench, contact_email=contact)
    await do(bench, MailBounced(address="ada@example.org", permanence="permanent", status="5.1.1"))
    assert [row.reference for row in (await read_section(bench, ADDRESSES)).rows] == ["ADA"]
    await do(bench, AccountDeactivated(account_id="ADA", administrator=ADMINISTRATOR, ground="left_profession"))
    assert await read_section(bench, ADDRESSES) is None
    section = await read_section(bench, "pharmacies-whose-emails-bounce")
    assert (section.number if section else 0) == remaining


async def test_a_large_site_looks_for_shared_numbers_daily_and_drops_a_settled_one_at_once(bench, monkeypatch):
    monkeypatch.setattr("handlers.lists.today._QUICK_ACCOUNTS_MAX", 0)
    key = "accounts-that-share-an-npi-or-dea-number"
    await bench.sweep(bench.today, "administrators_digest")
    await open_account(bench.store, "EVE", dea="AS1234563")
    assert await read_section(bench, key) is None
    bench.now += timedelta(days=1)
    await bench.sweep(bench.today, "administrators_digest")
    section = await read_section(bench, key)
    assert (sorted(row.reference for row in section.rows), section.needs_you) == (["ADA", "EVE"], True)
    await do(bench, AccountDeactivated(account_id="EVE", administrator=ADMINISTRATOR, ground="other"))
    assert await read_section(bench, key) is None


async def test_unanswered_critical_and_high_tickets_come_first(bench):
    for category in ("high", "medium", "critical"):
        await do(bench, opened(category, category))
    first = (await read_page(bench))["items"][0]
    assert [row["text"] for row in first["rows"]] == [
        f"{category} priority, no response yet" for category in ("critical", "high", "medium")
    ]
    assert first["needs_you"]
