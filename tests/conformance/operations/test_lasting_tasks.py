"""Unusual searches, patient alerts and name changes stay listed until they are done, for at most 30 days (rule 11)."""

from pathlib import Path

import pytest

import store as store_package
from messages.account import AccountCorrected, AccountDeactivated, AccountProfileChanged
from messages.approval import ApprovalFollowedUp
from messages.patient import NamedPatient, PatientAlertPosted, PatientAlertWithdrawn
from tests.conformance.operations.alert_causes import fail
from tests.helpers.databases import change
from tests.helpers.histories import SearchOffice
from tests.helpers.inboxes import ADMINISTRATOR, OTHER_ADMINISTRATOR, Inboxes
from tests.helpers.people import open_account

pytestmark = pytest.mark.long

SEARCHES, ALERTS, NAMES = "Unusual search activity", "Patient alerts to review", "Name changes to confirm"
DEAD_LETTERS = "Messages that could not be processed"


@pytest.fixture
async def site(store):
    await open_account(store, "DR")
    return Inboxes.of(store)


async def cause(site, title):
    if title == SEARCHES:
        office = SearchOffice(site.bench.store, site.bench.programme, site.bench.now)
        await office.ask("DR", "Sam", "Sample DR", "1980-01-31")
    elif title == ALERTS:
        patient = NamedPatient(patient_id="a" * 32)
        alert_id = f"A-{site.bench.today}"
        await site.do(PatientAlertPosted(alert_id=alert_id, author="DR", patient=patient, concern="misuse", text="No."))
    else:
        await site.do(AccountProfileChanged(account_id="DR", last_name=f"Name{'e' * site.bench.today.day}"))


async def read_rows(site, title):
    return [row for card in await site.read_dashboard() if card.title == title for row in card.rows if row.task]


async def is_listed(site, title, *, days=1):
    """Return whether a later morning's email has the section, and check that the Dashboard agrees."""
    await site.next_morning(days=days)
    readers = site.told_of(title)
    assert readers == ([ADMINISTRATOR, OTHER_ADMINISTRATOR] if await read_rows(site, title) else [])
    return bool(readers)


async def mark_as_done(site, title):
    (card,) = [card for card in await site.read_dashboard() if card.title == title]
    tasks = tuple(row.task.model_dump() for row in card.rows)
    await site.do(ApprovalFollowedUp(section=card.follow_up, tasks=tasks, administrator=ADMINISTRATOR))


@pytest.mark.parametrize("title", [SEARCHES, ALERTS, NAMES])
async def test_an_overlooked_task_stays_for_30_days(site, title):
    await cause(site, title)
    assert [await is_listed(site, title, days=days) for days in (1, 1, 28, 1)] == [True, True, True, False]


@pytest.mark.parametrize("title", [SEARCHES, ALERTS, NAMES])
async def test_a_task_that_is_done_returns_only_with_a_new_event(site, title):
    await cause(site, title)
    assert await is_listed(site, title) and await is_listed(site, title)
    await mark_as_done(site, title)
    assert not await read_rows(site, title) and not await is_listed(site, title)
    await cause(site, title)
    assert await is_listed(site, title)
    assert len(await read_rows(site, title)) == 1


async def test_a_task_that_has_lost_its_latest_event_can_be_marked_as_done_again(site):
    for _ in range(2):
        await site.bench.store.write(lambda tx: fail(tx, 1, site.bench.now))
        await site.next_morning()
    await mark_as_done(site, DEAD_LETTERS)
    await change(site.bench.store, "DELETE FROM dead_letters WHERE no = (SELECT max(no) FROM dead_letters)")
    assert await is_listed(site, DEAD_LETTERS, days=31)
    await mark_as_done(site, DEAD_LETTERS)
    assert not await is_listed(site, DEAD_LETTERS)


async def test_a_page_that_was_opened_earlier_brings_back_no_task(site):
    await site.bench.store.write(lambda tx: fail(tx, 1, site.bench.now))
    (earlier_row,) = await read_rows(site, DEAD_LETTERS)
    await site.next_morning()
    await site.bench.store.write(lambda tx: fail(tx, 1, site.bench.now))
    await mark_as_done(site, DEAD_LETTERS)
    tasks = (earlier_row.task.model_dump(),)
    await site.do(ApprovalFollowedUp(section="dead-letters", tasks=tasks, administrator=ADMINISTRATOR))
    assert not await read_rows(site, DEAD_LETTERS)


async def test_searches_of_several_days_are_added_up_until_they_are_done(site):
    for _ in range(2):
        await cause(site, SEARCHES)
        await site.next_morning()
    await site.bench.sweep(site.bench.today, "administrators_digest")  # A run is repeated after a crash.
    await site.next_morning()
    assert [row.text for row in await read_rows(site, SEARCHES)] == [
        "own record (2 searches, most recently on June 16, 2026)"
    ]
    await mark_as_done(site, SEARCHES)
    await cause(site, SEARCHES)
    assert [row.text for row in await read_rows(site, SEARCHES)] == ["own record (1 search)"]


async def test_a_busy_sites_dashboard_keeps_unusual_searches_too(site, monkeypatch):
    monkeypatch.setattr("handlers.history.auditing.treating._QUICK_MAX", 0)
    await cause(site, SEARCHES)
    assert await is_listed(site, SEARCHES) and await is_listed(site, SEARCHES)
    await mark_as_done(site, SEARCHES)
    assert not await read_rows(site, SEARCHES)


BY_ADMINISTRATOR = {"account_id": "DR", "administrator": ADMINISTRATOR}


@pytest.mark.parametrize(
    ("title", "remedy"),
    [
        (ALERTS, PatientAlertWithdrawn(alert_id="A-2026-06-15", author="DR")),
        (NAMES, AccountCorrected(**BY_ADMINISTRATOR, last_name=f"Name{'e' * 15}", reason="Checked the ID.")),
        (NAMES, AccountProfileChanged(account_id="DR", last_name="Sample DR")),
        (NAMES, AccountDeactivated(**BY_ADMINISTRATOR, ground="left_profession")),
    ],
)
async def test_a_task_ends_when_it_has_lost_its_purpose(site, title, remedy):
    await cause(site, title)
    assert await is_listed(site, title)
    await site.do(remedy)
    assert not await is_listed(site, title)


async def test_another_change_of_the_profile_is_no_task(site):
    await site.do(AccountProfileChanged(account_id="DR", job="Dentist"))
    assert not await is_listed(site, NAMES)
    assert site.to(ADMINISTRATOR)[0].subject.startswith("No new tasks")


@pytest.mark.parametrize("title", [ALERTS, NAMES])
@pytest.mark.parametrize("was_emailed", [False, True])
async def test_the_upgrade_keeps_only_what_no_daily_email_has_reported(site, title, was_emailed):
    await site.next_morning()
    await cause(site, title)
    if was_emailed:
        await site.next_morning()
    migration = Path(store_package.__file__).parent / "migrations" / "0420_tasks_before_upgrade.sql"
    for statement in migration.read_text().split(";")[:-1]:
        await change(site.bench.store, statement)
    assert await is_listed(site, title) != was_emailed
