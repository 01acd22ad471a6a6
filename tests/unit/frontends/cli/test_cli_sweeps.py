"""pmp sweep: each shape of sweep by hand, for a date, told in its own words."""

import asyncio
import json
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import structlog

from frontends.cli import main
from frontends.local.sample_account import add_test_account
from messages.envelope import Envelope
from store.contract import Transaction
from store.help_desk import ticket_targets, tickets
from store.help_desk.ticket_targets import TargetTimes
from store.messaging import inbox
from tests.helpers.databases import sqlite_store, sqlite_with_tables
from tests.helpers.help_desk import opened

Pmp = Callable[..., str]
YESTERDAY = datetime.now(UTC) - timedelta(days=1)
LONG_AGO = YESTERDAY - timedelta(days=500)


async def _fill(tx: Transaction) -> None:
    """Three old messages, one of today, and a ticket whose target was missed yesterday."""
    for number in range(3):
        await inbox.claim_all(tx, [Envelope(f"m{number}", "ticket.opened", "portal", b"{}")], LONG_AGO)
    await inbox.claim_all(tx, [Envelope("m4", "ticket.opened", "portal", b"{}")], YESTERDAY)
    ticket = await tickets.insert(tx, opened(category="critical"), year=2026, now=YESTERDAY, seq=4)
    assert ticket is not None
    soon = YESTERDAY + timedelta(minutes=1)
    await ticket_targets.begin(tx, ticket, "response", TargetTimes(soon, soon), YESTERDAY)


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A filled store, and the settings that lead to it; logging is as before afterwards."""
    path = tmp_path / "pmp.db"

    async def fill() -> None:
        opened_store = await sqlite_with_tables(path)
        await opened_store.write(_fill)
        await opened_store.close()

    asyncio.run(fill())
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PMP_STORE", str(path))
    monkeypatch.setattr("workers.scheduler.scheduler.log", structlog.get_logger("pmp.scheduler"))
    yield path
    structlog.reset_defaults()


@pytest.fixture
def pmp(store: Path, capsys: pytest.CaptureFixture[str]) -> Pmp:
    """Run a command that succeeds; what it wrote."""

    def run(*argv: str) -> str:
        capsys.readouterr()
        assert main(argv) == 0
        return capsys.readouterr().out

    return run


def test_one_at_an_interval_runs_whenever_it_is_asked_to(store: Path, pmp: Pmp) -> None:
    """A dry run counts by notice and writes nothing; the run writes each notice once, however often it is repeated."""
    today = datetime.now(UTC).astimezone().date().isoformat()
    dry = json.loads(pmp("sweep", "ticket_targets", "--on", today, "--dry-run", "--json"))
    assert (dry["ran"], dry["by_notice"]) == (False, {"ticket.target_missed": 1})
    written = [json.loads(pmp("sweep", "ticket_targets", "--json"))["notices"] for _ in range(2)]
    assert written == [1, 0]
    with closing(sqlite3.connect(store)) as connection:
        assert connection.execute("SELECT count(*) FROM outbox").fetchall() == [(1,)]


@pytest.mark.long
def test_a_chore_prints_how_many_rows_it_checked(pmp: Pmp, capsys: pytest.CaptureFixture[str]) -> None:
    """It runs once for a date. Messages that it deleted still count as received."""
    assert "would queue 0 notifications" in pmp("sweep", "retention", "--dry-run")
    assert "3 rows checked" in pmp("sweep", "retention")
    assert "has already run" in pmp("sweep", "retention")
    capsys.readouterr()
    assert main(("reconcile", "--json")) == 1, "the audit trail does not know messages that a test put into the inbox"
    found = json.loads(capsys.readouterr().out)
    assert (found["taken"], found["retired"], found["inbox"]) == (4, 3, {"done": 1})
    assert "retention" in {one["sweep"] for one in json.loads(pmp("status", "--json"))["sweeps"]}


@pytest.mark.parametrize("job", ["credential_expiry", "retention"])
def test_a_daily_job_waits_for_the_confirmation_of_a_date_after_a_gap(pmp, capsys, job):
    pmp("sweep", "password_expiry", "--on", "-8")
    assert main(["sweep", job]) == 1
    assert "pmp clock" in capsys.readouterr().err
    assert " ran for " in pmp("sweep", "ticket_targets")
    pmp("clock", "--why", "The server was switched off.")
    assert " ran for " in pmp("sweep", job)


def test_a_date_to_come_is_only_looked_at(store: Path, pmp: Pmp) -> None:
    """Its run would write what is not yet true: refused as wrong use, and the day's own run is still to come."""
    ahead = (datetime.now(UTC) + timedelta(days=9)).date().isoformat()
    assert main(["sweep", "credential_expiry", "--on", ahead]) == 2
    assert "would queue 0 notifications" in pmp("sweep", "credential_expiry", "--on", ahead, "--dry-run")
    with closing(sqlite3.connect(store)) as connection:
        assert connection.execute("SELECT count(*) FROM sweep_runs").fetchall() == [(0,)]


@pytest.mark.long
def test_show_prints_the_same_email_before_and_after_the_run(pmp):
    (before,) = json.loads(pmp("sweep", "ticket_targets", "--dry-run", "--show", "--json"))["emails"]
    pmp("sweep", "ticket_targets")
    output = pmp("sweep", "ticket_targets", "--dry-run", "--show")
    assert f"To: {before['to']}" in output
    assert before["subject"] in output


@pytest.mark.long
def test_a_mistyped_recipient_does_not_look_like_a_day_without_emails(pmp):
    show = ("sweep", "ticket_targets", "--dry-run", "--show")
    (email,) = json.loads(pmp(*show, "--json"))["emails"]
    assert "Other addresses get 1 email. Check the spelling" in pmp(*show, "--to", f"x{email['to']}")
    assert "Other addresses" not in pmp(*show, "--to", email["to"])


def test_the_address_of_an_account_is_not_called_a_typo(store, pmp):
    async def add_account():
        async with sqlite_store(store) as opened_store:
            await add_test_account(opened_store, YESTERDAY)
            await opened_store.write(_fill)

    store.unlink()  # Only a store without messages takes the test account.
    asyncio.run(add_account())
    output = pmp("sweep", "ticket_targets", "--dry-run", "--show", "--to", "Kim.Birch@example.org")
    assert "This account gets none" in output
    assert "spelling" not in output


def test_days_are_counted_from_the_programs_own_date(pmp, monkeypatch, capsys):
    evening_of_january_1 = datetime(2027, 1, 2, 3, tzinfo=UTC)
    monkeypatch.setattr("frontends.cli.services.sweep.now", lambda: evening_of_january_1)
    command = ("sweep", "password_expiry", "--dry-run", "--json", "--on")
    for days, day in {"+85": "2027-03-27", "+0": "2027-01-01", "-1": "2026-12-31"}.items():
        assert json.loads(pmp(*command, days))["on"] == day
    for mistake in ("85", "+", "+1.5", "+99999999999"):
        assert main([*command, mistake]) == 2
        assert "+85" in "".join(capsys.readouterr())


@pytest.mark.parametrize(
    "options", ["--show", "--on +1", "--to a@example.org", "--dry-run --to a@example.org", "--on 2999-01-01"]
)
def test_a_wish_to_look_never_runs_the_job(store, capsys, options):
    assert main(["sweep", "ticket_targets", *options.split()]) == 2
    assert "--show" in capsys.readouterr().err
    with closing(sqlite3.connect(store)) as connection:
        assert connection.execute("SELECT count(*) FROM outbox").fetchall() == [(0,)]
