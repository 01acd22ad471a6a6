"""Reminders to supervisors end after three, and administrators can find the accounts that nobody uses (rules 22, 23)."""

import json
from collections import Counter
from datetime import date, timedelta

import pytest

from handlers.outcomes import DONE, Done
from messages.account import AccountDeactivated, AccountLoginSucceeded
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.approval import ApprovalFollowedUp, DoneTask
from messages.delegate import DelegateConfirmed
from messages.list import ListRequested
from messages.session import SessionLaunched, session_hash
from store.engines import sqlite
from store.statements import migrations
from tests.helpers.account_life import rows_of
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import DELEGATE, OPENED, link, open_account
from tests.helpers.queue_delays import poll
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.factory import open_store
from workers.settings import load_settings

pytestmark = pytest.mark.concurrent

TASKS, STANDING_LIST = 32, 47
DUE_ON = OPENED.date() + timedelta(days=180)
NPI = "1234567893"
ADMINISTRATOR = "a@example.org"


class Clinic:
    """The supervisor SAM and the delegate DEL. Days are counted from the one on which SAM's list becomes due."""

    def __init__(self, store, **settings):
        self.bench = HandlerBench(store, example_programme(**settings), now=OPENED)

    def go_to(self, day):
        self.bench.now = self.bench.programme.policy.day_begins(DUE_ON + timedelta(days=day)) + timedelta(hours=12)
        return SearchOffice(self.bench.store, self.bench.programme, self.bench.now)

    async def run_job(self, *days):
        """Return the day of each reminder."""
        reminder_days = []
        for day in days:
            self.go_to(day)
            reminder_days += [day for _ in await self.bench.sweep(self.bench.today, "delegate_roster")]
        return reminder_days

    async def search(self, day, user, **delegation):
        await self.go_to(day).ask(user, "Pat", "Example", "1970-01-31", **delegation)

    async def deactivate(self, account_id):
        closing = AccountDeactivated(account_id=account_id, administrator=ADMINISTRATOR, ground="left_profession")
        assert isinstance(await self.bench.send(closing), Done)

    async def sections(self):
        """Return the supervisors who are tasks, and those on the standing list."""
        contents = [await rows_of(self.bench, place) for place in (TASKS, STANDING_LIST)]
        return tuple([entry.reference for entry in content.entries] for content in contents)

    async def read_list(self, name, **filters):
        key = make_key()
        fields = {"list": name, "administrator": ADMINISTRATOR, "answer_key": public_part(key)} | filters
        outcome = await self.go_to(100).send(ListRequested.model_validate(fields))
        if not isinstance(outcome, Done):
            return outcome
        return json.loads(open_sealed(outcome.result["sealed"], key)).get("items", [])

    async def read(self, **filters):
        """Return the last use of each account that matches."""
        return {item["account_id"]: item.get("last_used_on") for item in await self.read_list("accounts", **filters)}


@pytest.fixture
async def clinic(store):
    await open_account(store, "SAM", npi=NPI)
    await open_account(store, "DEL", DELEGATE)
    await link(store, "DEL", "SAM")
    await change(store, "UPDATE accounts SET password_expires_on = '2099-01-01'")
    return Clinic(store)


def day(offset):
    return DUE_ON + timedelta(days=offset)


async def test_after_three_ignored_reminders_the_supervisor_is_listed_until_they_confirm(clinic):
    assert await clinic.run_job(-1, 0, 1, 29, 30, 60, 89) == [0, 30, 60]
    assert await clinic.sections() == ([], [])
    assert await clinic.run_job(90, 120, 400) == []
    assert await clinic.sections() == ([], ["SAM"])
    assert (
        await clinic.bench.send(DelegateConfirmed(supervisor="sam@example.org", delegates=("del@example.org",))) == DONE
    )
    assert await clinic.sections() == ([], [])
    assert await clinic.run_job(579, 580, 610, 640, 670) == [580, 610, 640]


async def test_the_listing_waits_for_a_confirmation_in_the_queue_and_the_reminders_do_not(clinic):
    for day in (0, 30, 60, 90):
        await poll(clinic.bench, "delegate_roster", clinic.go_to(day).now, {"pmp.delegate": OPENED})
    assert await clinic.sections() == ([], [])
    await poll(clinic.bench, "delegate_roster", clinic.bench.now)
    assert await clinic.sections() == ([], ["SAM"])


async def test_a_reminder_that_was_never_written_does_not_count_as_ignored(clinic):
    assert await clinic.run_job(200, 201, 300, 400) == [200, 300, 400]
    assert await clinic.sections() == ([], [])


@pytest.mark.parametrize(
    ("own_use", "delegate_search", "is_task"),
    [(None, 50, True), (-90, 0, True), (-89, 50, False), (None, -1, False), (None, None, False)],
)
async def test_it_is_a_task_if_delegates_search_for_an_absent_supervisor(clinic, own_use, delegate_search, is_task):
    if own_use is not None:
        await clinic.search(own_use, "SAM")
    if delegate_search is not None:
        await clinic.search(delegate_search, "DEL", on_behalf_of="SAM")
    await clinic.run_job(0, 30, 60, 90)
    assert await clinic.sections() == ((["SAM"], []) if is_task else ([], ["SAM"]))


async def test_a_task_ends_when_it_is_marked_as_done_or_the_account_is_closed(clinic):
    await clinic.search(50, "DEL", on_behalf_of="SAM")
    await clinic.run_job(0, 30, 60, 90)
    done = ApprovalFollowedUp(
        section="absent-supervisors", tasks=(DoneTask(key="SAM", newest=""),), administrator=ADMINISTRATOR
    )
    assert await clinic.bench.send(done) == DONE
    await clinic.search(260, "DEL", on_behalf_of="SAM")
    await clinic.run_job(269)
    assert await clinic.sections() == ([], ["SAM"])
    await clinic.run_job(271)
    assert await clinic.sections() == (["SAM"], [])
    assert await rows(clinic.bench.store, "SELECT DISTINCT state FROM accounts") == [("active",)]
    await clinic.deactivate("SAM")
    assert await clinic.sections() == ([], [])


async def test_closed_accounts_do_not_count_as_delegates(clinic):
    await open_account(clinic.bench.store, "GONE", DELEGATE)
    await link(clinic.bench.store, "GONE", "SAM")
    await clinic.deactivate("GONE")
    await clinic.run_job(0)
    assert clinic.bench.mails[0].facts["delegates"] == 1
    await clinic.run_job(30, 60, 90)
    await clinic.deactivate("DEL")
    assert await clinic.run_job(91, 120) == []
    assert await clinic.sections() == ([], [])


async def test_a_row_names_the_first_delegates_and_counts_the_others(clinic):
    for number in range(6):
        await open_account(clinic.bench.store, f"D{number}", DELEGATE)
        await link(clinic.bench.store, f"D{number}", "SAM")
    await clinic.run_job(0, 30, 60, 90)
    (section,) = [section for section in await clinic.read_list("today") if section["title"].startswith("Supervisors")]
    assert section["rows"][0]["text"].endswith("and 3 more)")


async def test_supervisors_who_become_due_together_are_asked_over_several_days(clinic):
    for number in range(24):
        await open_account(clinic.bench.store, f"S{number}")
        await link(clinic.bench.store, "DEL", f"S{number}")
    assert Counter(await clinic.run_job(0, 0, 1, 2, 3)) == {0: 10, 1: 10, 2: 5}


async def test_the_filter_uses_each_users_own_last_use(clinic):
    await clinic.search(-10, "SAM")
    await clinic.search(20, "DEL", on_behalf_of="SAM")
    assert await clinic.read() == {"SAM": str(day(-10)), "DEL": str(day(20))}
    assert await clinic.read(unused_since=day(-10)) == {}
    assert list(await clinic.read(unused_since=day(-9))) == ["SAM"]
    assert list(await clinic.read(unused_since=day(20), search="sample", state="active")) == ["SAM"]
    assert await clinic.read(unused_since=day(20), state="suspended") == {}
    assert await clinic.read(unused_since=day(-10), search="sample") == {}
    assert (await clinic.read_list("today", unused_since=day(0))).field == "unused_since"


async def test_a_sign_in_and_an_ehr_launch_are_uses(clinic):
    clinic.go_to(1)
    await clinic.bench.send(AccountLoginSucceeded(address="del@example.org"))
    clinic.go_to(2)
    identifiers = ({"system": "http://hl7.org/fhir/sid/us-npi", "value": NPI},)
    fields = {
        "session": session_hash("s"),
        "request_id": "L-1",
        "ehr": "mercy",
        "subject": "u",
        "identifiers": identifiers,
    }
    await clinic.bench.send(SessionLaunched.model_validate(fields))
    assert await clinic.read() == {"DEL": str(day(1)), "SAM": str(day(2))}


async def test_an_account_without_any_use_is_unused_only_since_its_approval_and_the_go_live_date(clinic):
    assert await clinic.read(unused_since=OPENED.date()) == {}
    assert await clinic.read(unused_since=day(0)) == {"SAM": None, "DEL": None}
    assert await Clinic(clinic.bench.store, begins_on=day(1)).read(unused_since=day(0)) == {}


@pytest.fixture
async def empty_store(empty_store_url):
    async with open_store(load_settings(store=empty_store_url)) as store:
        yield store


def _old_reminders(supervisor, *offsets):
    return "".join(
        "INSERT INTO outbox (channel, name, destination, key, facts, state, attempts, created_at, due_at) VALUES ('mail', "
        f"'delegate.roster_due', 'x', 'delegate.roster_due:{supervisor}:{day(offset)}', '', 'sent', 1, '', '');\n"
        for offset in offsets
    )


@pytest.mark.long
async def test_an_upgraded_site_continues_its_reminders_and_knows_earlier_uses(empty_store, monkeypatch):
    store = empty_store
    engine = "sqlite" if isinstance(store, sqlite.SqliteStore) else "postgres"
    earlier = [migration for migration in migrations(engine) if not migration[0].startswith(("0196", "0197"))]
    old_rows = (
        _old_reminders("ONCE", 0) + _old_reminders("OFTEN", -90, -60, -30, 0) + _old_reminders("BACK", -400, -370)
    )
    old_rows += f"""
INSERT INTO roster_confirmations VALUES ('BACK', '{day(-175)}T12:00:00.000000Z');
INSERT INTO audit (chain, place, acted_at, actor, on_behalf, act, outcome, message_id, record, changes, hash) VALUES
    (9, 1, '2026-01-05T15:00:00.000000Z', 'portal', '', 'account.login_attempted', 'done', '', 'once@example.org', '', ''),
    (9, 2, '2026-02-05T15:00:00.000000Z', 'portal', '', 'account.login_attempted', 'refused', '', 'once@example.org', '', '');
INSERT INTO patient_queries (requester_id, on_behalf_of, patient_key, asked_at, seq)
VALUES ('DEL', 'OFTEN', 'k', '{day(-5)}T15:00:00.000000Z', 1);
"""
    with monkeypatch.context() as patch:
        patch.setattr(f"store.engines.{engine}.migrations", lambda _: [*earlier, ("rows", old_rows)])
        await store.migrate()
        await open_account(store, "DEL", DELEGATE)
        for supervisor in ("ONCE", "OFTEN", "BACK"):
            await open_account(store, supervisor)
            await link(store, "DEL", supervisor)
    await store.migrate()
    clinic = Clinic(store)
    assert await clinic.run_job(1, 5, 29, 30) == [5, 30]
    assert await clinic.sections() == (["OFTEN"], [])
    assert await clinic.read() == {"ONCE": str(date(2026, 1, 5)), "DEL": str(day(-5)), "OFTEN": None, "BACK": None}
