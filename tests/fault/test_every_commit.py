"""Fail each commit, journal write, publish, email and acknowledgment in turn. The end must be that of a run without a fault."""

import asyncio
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from functools import partial
from itertools import product

import pytest

from tests.conformance.rights import trying
from tests.fault.every_commit.arrivals import MESSAGES, PROGRAMME, bring_people
from tests.fault.every_commit.doubles import JOURNAL_KEYS, Fault
from tests.fault.every_commit.run import Run, Work
from tests.helpers import work_for_sweeps
from tests.helpers.databases import sqlite_store
from tests.simulation.stage import load_drugs
from workers.factory import use_patient_secret
from workers.recovery.change_records import ChangeRecordWriter

pytestmark = pytest.mark.long


@pytest.fixture
def play(tmp_path):
    """Provide a function that plays work on a copy of ``pmp.db``. It returns the effects and the end."""
    with ThreadPoolExecutor(1) as threads, closing(sqlite3.connect(":memory:", cached_statements=2000)) as copy:
        copy.row_factory = sqlite3.Row

        async def play(work, fault=None):
            if not copy.execute("SELECT 1 FROM sqlite_master").fetchall():
                with closing(sqlite3.connect(tmp_path / "pmp.db")) as original:
                    original.backup(copy)
            copy.execute("BEGIN")  # After a new copy instead of a rollback, SQLite would compile every statement again.
            try:
                run = Run(work, copy, threads, fault)
                return await run.play(), run.describe_end()
            finally:
                copy.rollback()

        yield play


async def create_site(folder, fill):
    async with sqlite_store(folder / "pmp.db") as store:
        await fill(store)
        await load_drugs(store, trying.NOW)
        await use_patient_secret(store)
        journal = ChangeRecordWriter(
            store, JOURNAL_KEYS, lambda: trying.NOW, lambda _: asyncio.sleep(0, True), is_on=True
        )
        await journal.flush()


async def check_every_fault(play, work):
    """Check that no fault changes the end. Return the end of the run without a fault."""
    effects, clean = await play(work)
    _, clean_later = await play(replace(work, begins_at=work.begins_at + timedelta(seconds=7)))
    varying = {name for name in clean if clean[name] != clean_later[name]}  # These have times or random values.
    assert all("." in name for name in varying), "only a column's values may vary"
    # A message that runs late also records what it decided, so that an earlier one cannot undo it.
    varying_table = "decisions"
    assert (clean["unacknowledged"], clean["unsent"], clean["missing from the journal"]) == (0, [], set())

    differences = {}
    for effect, mode in product(effects, ("lost", "unconfirmed", "crash")):
        fault = Fault(effect, mode)
        reached, end = await play(work, fault)
        assert effect in reached
        compared = [name for name in clean | end if name not in varying and name.partition(".")[0] != varying_table]
        if differing := [name for name in compared if clean.get(name) != end.get(name)]:
            differences[fault] = {name: (clean.get(name), end.get(name)) for name in differing[:3]}
    assert differences == {}
    return clean


@pytest.mark.release_except("approval", "dispensation", "ticket")
@pytest.mark.parametrize("name", MESSAGES)
async def test_a_message_takes_effect_once_whatever_fails(name, play, tmp_path):
    await create_site(tmp_path, bring_people)
    arrivals = MESSAGES[name]()
    end = await check_every_fault(play, Work(PROGRAMME, trying.NOW, arrivals))
    assert end["replies"] == {(message.message_id, "accepted") for batch in arrivals.values() for message in batch}


@pytest.mark.parametrize(
    ("job", "email"), [("password_expiry", "account.password_expiring"), ("review_due", "review.due")]
)
async def test_a_reminder_is_sent_once_whatever_fails(job, email, play, tmp_path):
    await create_site(tmp_path, partial(work_for_sweeps.fill, users=10))
    end = await check_every_fault(play, Work(work_for_sweeps.PROGRAMME, work_for_sweeps.NOW, job=job))
    assert {count for (name, _), count in end["emails"].items() if name.startswith(email)} == {1}, end["emails"]
