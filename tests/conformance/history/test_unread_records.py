"""Rule 90: A report has the records that the projection has not read, or says that it may lack them. On both stores."""

import json
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

import pytest

from handlers.operations.status_snapshot import take_snapshot
from handlers.outcomes import Done
from handlers.patients.keys import Person, patient_key
from messages.patient import PatientMerged
from store.contract import Transaction
from store.history import fills
from store.operations import retention
from store.reviews import projection_progress
from tests.helpers.backlogs import fill_of, send_file
from tests.helpers.databases import change, rows
from tests.helpers.patient_matches import ADMINISTRATOR
from tests.helpers.records import NOW
from tests.helpers.running import runs_well

ROBIN, MISTYPED = ("Robin", "Alder", "1980-03-04"), ("Robin", "Alder", "1980-04-03")


async def test_a_report_has_the_new_fill_under_a_merged_birth_date_whose_other_fills_are_old(office):
    await office.fills(*ROBIN, patient={"gender": "F"})
    await office.fills(*MISTYPED, patient={"gender": "F"}, filled_on=NOW.date() - timedelta(days=1000))
    await office.read_all()
    into, other = (patient_key(Person("ALDER", "ROBIN", one[2], "F", "", "")) for one in (ROBIN, MISTYPED))
    assert isinstance(await office.send(PatientMerged(patient_id=into, same_as=(other,), **ADMINISTRATOR)), Done)
    await office.fills(*MISTYPED, patient={"gender": "F"})

    assert len((await office.ask("ADA", *ROBIN)).report.fills) == 2


async def test_a_rebuild_is_not_taken_for_complete_when_the_inbox_has_forgotten_the_messages(office, monkeypatch):
    monkeypatch.setattr(fills, "SEARCHED_MAX", 1)
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    await office.fills(*ROBIN, 4)
    await office.read_all()
    office.now += timedelta(days=1)
    await change(office.store, "DELETE FROM outbox")
    await office.store.write(partial(retention.delete_messages, before=office.now, page=100))
    await office.store.write(projection_progress.start_rebuild)
    await change(office.store, "DELETE FROM patient_records")

    report = (await office.ask("ADA", *ROBIN)).report

    assert len(report.fills) < 4
    assert report.complete_to < report.made_at
    await office.store.write(partial(runs_well, now=office.now))
    snapshot = await office.store.read(partial(take_snapshot, policy=office.programme.policy, now=office.now))
    assert [alert.about for alert in snapshot.alerts if alert.name == "backlog_late"] == ["projection"]


@dataclass
class Earlier(Transaction):
    """Answers the first call of some statements as before a commit. On PostgreSQL, each statement sees the newest commits."""

    tx: Transaction
    answers: dict

    async def rows(self, statement, **values):
        return self.answers.pop(statement) if statement in self.answers else await self.tx.rows(statement, **values)


@pytest.mark.parametrize("meanwhile", ["a file is stored", "the projection moves on"])
async def test_a_commit_during_a_search_does_not_make_it_incomplete(office, monkeypatch, meanwhile):
    monkeypatch.setattr(fills, "SEARCHED_MAX", 2)
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    await office.fills(*ROBIN)
    before = {"unread.messages": []}
    await send_file(office, [fill_of("LEE", "KATE", "1955-11-30", "06103") for _ in range(5)])
    if meanwhile == "the projection moves on":
        before = {"fills.unread_messages": await office.store.read(lambda tx: tx.rows("fills.unread_messages"))}
        await office.read_all()

    scope = await office.store.read(lambda tx: fills.find_unprojected_scope(Earlier(tx, dict(before))))
    assert scope.missing is None


@pytest.mark.parametrize("store_url", ["postgres"], indirect=True)
async def test_a_gap_in_the_inbox_has_its_own_span_which_counts_once_its_message_is_committed(office):
    for _ in range(3):
        await office.fills(*ROBIN)
    [_, (open_seq,), _] = await rows(office.store, "SELECT seq FROM dispensations ORDER BY seq")
    await change(office.store, f"CREATE TABLE hidden AS SELECT * FROM inbox WHERE seq = {open_seq}")
    await change(office.store, f"DELETE FROM inbox WHERE seq = {open_seq}")
    spans = (await office.store.read(fills.find_unprojected_scope)).spans
    assert (open_seq, open_seq) in spans

    async def found(tx):
        return len(await tx.rows("unread.persons", spans=json.dumps(spans)))

    assert await office.store.read(found) == 2
    await change(office.store, "INSERT INTO inbox OVERRIDING SYSTEM VALUE SELECT * FROM hidden")
    assert await office.store.read(found) == 3
