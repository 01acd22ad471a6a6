"""Notes restore every row, wait for the journal, and say what is missing."""

import asyncio
import re
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from handlers.operations import status_snapshot
from handlers.program.policy import Policy
from messages.errors import BrokerAway, StoreAway
from store.contract import is_postgres
from store.engines.postgres import open_postgres
from store.engines.sqlite import open_sqlite
from store.messaging import backlog
from store.operations import audit
from store.recovery import changes, journal
from store.statements import statements
from tests.helpers.databases import change, create_tables, rows, sqlite_store
from tests.helpers.seeds import chance
from tests.helpers.servers import fresh_database
from tests.unit.workers.processing import BEGIN, bench, registration, threads, ticket, withdrawal  # noqa: F401
from workers.backlog.sender_batches import SenderBatches
from workers.consumer.attempt import Attempt
from workers.consumer.quarantine import Quarantine
from workers.recovery.change_records import ChangeRecordWriter, JournaledStore
from workers.recovery.recovery_chain import RecoveryChain

KEYS = {"old": b"o" * 32}


class Journal(list):
    exists = True
    is_away = False

    async def send(self, box):
        if self.is_away:
            raise BrokerAway("away")
        if box and self.exists:
            self.append(box)
        return self.exists


class BackedUpStore:
    """A store with a journal, and an empty backup from the moment when its notes began."""

    def __init__(self, processor, store, backup):
        self.store, self.backup, self.journal = store, backup, Journal()
        self.writer = ChangeRecordWriter(store, KEYS, processor.clock, self.journal.send)
        self.processor = replace(processor, store=store, journal=self.writer)

    async def begin(self):
        await self.writer.flush()
        head = await self.store.read(journal.head)
        await self.backup.write(changes.start_capturing)
        await self.backup.write(lambda tx: journal.move_head(tx, head))
        return self

    async def process(self, *envelopes):
        await self.processor.process(Attempt(envelopes, BEGIN))

    async def recover(self, boxes=None, keys=KEYS):
        with await RecoveryChain.after(self.backup, keys) as chain:
            for box in self.journal if boxes is None else boxes:
                chain.add(box)
            return [one.code for one in await chain.restore()]


async def contents(store):
    tables = await store.read(changes.tables)
    return {name: sorted(await rows(store, f"SELECT * FROM {name}"), key=repr) for name in tables}


@pytest.fixture
async def site(bench, tmp_path):  # noqa: F811
    async with sqlite_store(tmp_path / "backup.db") as backup:
        yield await BackedUpStore(bench.processor, bench.store, backup).begin()


@pytest.fixture
def backup_url(store_url, request, tmp_path):
    if is_postgres(store_url):
        with fresh_database(request.getfixturevalue("postgres")) as url:
            yield url
    else:
        yield str(create_tables(tmp_path / "backup.db"))


@pytest.fixture
async def any_site(store_url, backup_url, bench):  # noqa: F811
    stores = [
        await (open_postgres(url) if is_postgres(url) else open_sqlite(Path(url))) for url in (store_url, backup_url)
    ]
    yield await BackedUpStore(bench.processor, *stores).begin()
    for one in stores:
        await one.close()


@pytest.mark.long
async def test_notes_restore_a_backlog_in_the_middle_of_a_turn_also_if_a_number_was_used_again(any_site):
    site = any_site
    turns = SenderBatches(Quarantine(site.processor), "q", messages_max=1)

    async def put(*names):
        arrivals = [backlog.Arrival(ticket(name), BEGIN) for name in names]
        await site.processor.write_and_journal(lambda tx: backlog.put_all(tx, "q", arrivals))

    await put("a")
    assert await turns.run_once() == 1
    await put("b", "c", "a")
    assert await turns.run_once() == 1
    lease = {"now": BEGIN, "leased_until": BEGIN, "limit": 1, "to_local_date": datetime.date}
    await site.processor.write_and_journal(lambda tx: backlog.lease(tx, "q", ticket("c").sender, **lease))
    assert await site.recover() == []
    assert await contents(site.backup) == await contents(site.store)
    assert await rows(site.backup, "SELECT attempts FROM backlog JOIN backlog_bodies USING (no) ORDER BY no") == [
        (1,), (0,),
    ]  # fmt: skip


async def test_a_deleted_row_of_unread_patients_is_restored_from_its_key_alone(any_site):
    site = any_site
    await change(site.store, "INSERT INTO unread_persons VALUES (1, 5, 'Alder'), (1, 6, 'Birch'), (2, 5, 'Cedar')")
    await site.process(ticket("a"))
    await change(site.store, "DELETE FROM unread_persons WHERE persons = 'Alder'")
    [(deletion,)] = await rows(site.store, "SELECT change FROM journal_changes WHERE change LIKE '-unread_persons %'")
    assert "Alder" not in deletion
    await site.process(ticket("b"))

    assert await site.recover() == []
    assert await rows(site.backup, "SELECT persons FROM unread_persons ORDER BY persons") == [("Birch",), ("Cedar",)]


@pytest.mark.long
async def test_notes_restore_every_row(any_site, bench):  # noqa: F811
    site = any_site
    await site.process(registration(bench, "r1"), ticket("a"), withdrawal("unknown"), replace(ticket("b"), body=b"\0{"))
    await change(site.store, "INSERT INTO paused VALUES ('mail', 'Zoë', 'a \"b\"\n c', '[1]')")
    await change(site.store, "UPDATE paused SET part = 'publish'")
    await change(site.store, "DELETE FROM outbox WHERE channel = 'answer'")
    await site.process(ticket("c"))

    assert await site.recover(site.journal * 2, keys={"new": b"n" * 32} | KEYS) == []
    lost = await contents(site.store)
    assert all(lost[name] for name in ("registrations", "tickets", "deferred", "dead_letters", "paused", "audit"))
    assert await contents(site.backup) == lost
    tables = await site.store.read(changes.tables)
    assert all(table.key for table in tables.values())
    ours = {name.removeprefix("count.") for name in statements("sqlite") if name.startswith("count.")}
    assert tables.keys() == ours - changes.NOT_CAPTURED
    assert not any(b"Lee" in box or b"registrations" in box for box in site.journal)

    await replace(site.processor, store=site.backup, journal=None).process(Attempt([ticket("d")], BEGIN))
    assert await rows(site.backup, "SELECT ticket_id FROM tickets ORDER BY no") == [("a",), ("c",), ("d",)]


async def test_a_message_and_its_note_share_one_commit(any_site, monkeypatch):
    site, write, commits = any_site, any_site.store.write, []
    monkeypatch.setattr(site.store, "write", lambda unit: commits.append(unit) or write(unit))
    await site.process(ticket("a"))
    assert (len(commits), len(site.journal)) == (1, 2)


@pytest.mark.long
async def test_messages_that_commit_at_the_same_time_are_all_in_the_chain(any_site):
    site = any_site
    await asyncio.gather(*(site.process(ticket(name), replace(ticket(name * 2), body=b"{")) for name in "abcd"))
    assert await site.recover() == []
    assert await rows(site.backup, "SELECT count(*) FROM inbox") == [(8,)]
    assert await contents(site.backup) == await contents(site.store)


async def test_after_a_failover_has_lost_notes_the_next_ones_are_published(site):
    head = await site.store.read(journal.head)
    for name in "ab":
        await site.process(ticket(name))
    await change(site.store, "DELETE FROM journal_notes")
    await site.store.write(lambda tx: journal.move_head(tx, head))
    await site.process(ticket("c"))
    assert len(site.journal) == 4


@pytest.mark.long
async def test_rows_that_fill_several_notes_are_restored_together(site):
    await change(site.store, f"INSERT INTO alarms VALUES ('{chance.randbytes(1_500_000).hex()}', '')")
    await site.writer.flush()
    assert len(site.journal) == 3
    await site.recover(site.journal[:-1])
    assert await rows(site.backup, "SELECT count(*) FROM alarms") == [(0,)]
    assert await site.recover() == []
    assert await contents(site.backup) == await contents(site.store)


@pytest.mark.long
@pytest.mark.parametrize(("is_touched", "findings"), [(False, []), (True, ["backup_changed"])])
async def test_a_backup_can_have_changes_that_are_in_a_later_note(site, tmp_path, is_touched, findings):
    await replace(site.processor, journal=None).process(Attempt([ticket("a")], BEGIN))
    await site.store.backup(tmp_path / "night.db")
    await site.process(ticket("b"))
    async with sqlite_store(tmp_path / "night.db") as site.backup:
        if is_touched:
            await change(site.backup, "UPDATE audit_heads SET place = place")
        assert await site.recover() == findings
        assert await contents(site.backup) == await contents(site.store)


@pytest.mark.long
@pytest.mark.parametrize(
    ("kept", "keys", "findings", "tickets"),
    [
        ([1, 2, 3], KEYS, [], 3),
        ([], KEYS, ["gap"], 0),
        ([2, 3], KEYS, ["gap"], 0),
        ([0, 1, 3], KEYS, ["gap"], 1),
        ([0, 1, 2, 3], {"other": b"x" * 32}, ["gap", "unreadable_notes"], 0),
    ],
)
async def test_missing_notes_are_reported(site, kept, keys, findings, tickets):
    for name in "abc":
        await site.process(ticket(name))
    assert await site.recover([site.journal[no] for no in kept], keys) == findings
    assert await rows(site.backup, "SELECT count(*) FROM tickets") == [(tickets,)]


async def continue_copy(site, file, work):
    """Do one kind of work in a copy of the database, and leave the copy's name in the table of alarms."""
    async with sqlite_store(file) as copy:
        if work == "message":
            await replace(site.processor, store=copy, journal=None).process(Attempt([ticket(file.stem)], BEGIN))
        elif work == "backlog":
            await copy.write(lambda tx: backlog.put_all(tx, "q", [backlog.Arrival(ticket(file.stem), BEGIN)]))
        elif work == "audit":
            entries = [audit.AuditEntry(file.stem, "part paused", "done")]
            await copy.write(lambda tx: audit.append(tx, entries, now=BEGIN, keys=site.processor.programme.audit_keys))
        else:
            for sql in ("UPDATE inbox SET state = state", "UPDATE backlog SET attempts = 1", "DELETE FROM backlog"):
                await change(copy, sql)
        await change(copy, f"INSERT INTO alarms VALUES ('{file.stem}', '')")
        await ChangeRecordWriter(copy, KEYS, site.processor.clock, site.journal.send).flush()


async def fork(site, folder, **work_by_name):
    """Make `night.db`, whose newest message is in no change record yet, and continue it once for each name."""
    await site.store.write(lambda tx: backlog.put_all(tx, "q", [backlog.Arrival(ticket("waiting"), BEGIN)]))
    await site.process(ticket("old"))
    await replace(site.processor, journal=None).process(Attempt([ticket("unsealed")], BEGIN))
    await site.store.backup(folder / "night.db")
    for name, work in work_by_name.items():
        await site.store.backup(folder / f"{name}.db")
        await continue_copy(site, folder / f"{name}.db", work)


async def restore_branch(site, backup, through=""):
    with await RecoveryChain.after(backup, KEYS) as chain:
        for box in site.journal:
            chain.add(box)
        findings = await chain.restore(through=through)
    [(name, _)] = await rows(backup, "SELECT * FROM alarms")
    return name, {finding.code: finding.text for finding in findings}


@pytest.mark.release_except("idle-idle", "idle-message", "audit-audit")
@pytest.mark.long
@pytest.mark.parametrize("first", ["idle", "message", "backlog", "audit"])
@pytest.mark.parametrize("last", ["idle", "message", "backlog", "audit"])
async def test_the_last_branch_is_restored_unless_only_the_other_has_work(site, tmp_path, first, last):
    await fork(site, tmp_path, first=first, last=last)
    is_clear = [first, last].count("idle") == 1
    async with sqlite_store(tmp_path / "night.db") as night:
        for backup in (night, site.backup):  # From the older backup, the branches share their first work.
            name, findings = await restore_branch(site, backup)
            assert name == ("first" if is_clear and last == "idle" else "last")
            assert list(findings) == ([] if is_clear else ["other_branch"])


@pytest.mark.long
async def test_each_other_branch_with_work_is_offered(site, tmp_path):
    await fork(site, tmp_path, a="message", b="audit", c="backlog", d="idle")
    name, findings = await restore_branch(site, site.backup)
    _b, a = re.findall(r"--branch (\w+)", findings["other_branch"])
    counts = re.findall(r"(\d) messages and (\d) audit", findings["other_branch"])
    assert (name, counts) == ("c", [("4", "2"), ("3", "3"), ("4", "3")])
    async with sqlite_store(tmp_path / "night.db") as night:
        name, findings = await restore_branch(site, night, through=a)
    assert (name, findings["other_branch"].count("--branch")) == ("a", 2)


@pytest.mark.long
async def test_a_repeated_recovery_ignores_an_idle_branch_but_not_its_later_work(site, tmp_path):
    await fork(site, tmp_path, real="message", forgotten="idle")
    for _ in range(2):
        assert await restore_branch(site, site.backup) == ("real", {})
    site.processor = replace(site.processor, clock=lambda: BEGIN + timedelta(days=1))
    await continue_copy(site, (tmp_path / "forgotten.db").rename(tmp_path / "later.db"), "message")
    assert await site.recover() == ["gap"]


async def test_a_second_chain_with_lower_numbers_is_reported_but_a_repeated_note_is_not(site, tmp_path):
    for name in "abc":
        await site.process(ticket(name))
    await site.store.backup(tmp_path / "night.db")
    async with sqlite_store(tmp_path / "night.db") as site.backup, sqlite_store(tmp_path / "empty.db") as empty:
        assert await site.recover(site.journal * 2) == []
        await ChangeRecordWriter(empty, KEYS, site.processor.clock, site.journal.send).flush()
        assert await site.recover() == ["other_database"]


async def test_while_the_journal_is_away_nothing_is_lost_sent_or_blamed(site):
    site.journal.is_away = True
    for name in "ab":
        with pytest.raises(StoreAway, match="Change records cannot be written"):
            await site.process(ticket(name))
    with pytest.raises(StoreAway):
        await JournaledStore(site.writer).write(journal.list_records)
    assert await rows(site.store, "SELECT message_id, state FROM inbox") == [("m-a", "done")]
    site.journal.is_away = False
    await site.process(ticket("a"))
    assert await site.recover() == []
    assert await rows(site.backup, "SELECT message_id, state FROM inbox") == [("m-a", "done")]


async def test_without_a_journal_nothing_is_captured(site):
    site.journal.exists = False
    await site.process(ticket("a"))
    restarted = ChangeRecordWriter(site.store, KEYS, site.processor.clock, site.journal.send)
    await restarted.flush()
    assert (site.writer.is_on, restarted.is_on) == (False, False)
    assert await rows(site.store, "SELECT name FROM sqlite_master WHERE type = 'trigger'") == []
    assert not await site.store.read(lambda tx: journal.has_work(tx, 0))


async def test_a_flush_during_the_end_of_the_chain_begins_no_new_one(site):
    site.journal.exists = False
    await asyncio.gather(site.writer.stop(), site.writer.flush())
    assert (await site.store.read(journal.head)).format == 0


async def test_a_finding_needs_an_operator_until_it_is_checked(bench):  # noqa: F811
    async def urgent():
        seen = await bench.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), BEGIN))
        return [(one.urgency, one.detail) for one in seen.alerts if one.name == "recovery_incomplete"]

    await bench.store.write(
        lambda tx: journal.add_finding(tx, journal.RecoveryFinding("gap", "A day is missing."), BEGIN)
    )
    assert await urgent() == [("now", "A day is missing.")]
    await bench.store.write(lambda tx: journal.acknowledge_findings(tx, BEGIN))
    assert await urgent() == []


async def test_an_interrupted_recovery_can_be_repeated_and_reports_its_progress(any_site, monkeypatch):
    def interrupt_at_end(share):
        if share == 1:
            raise StoreAway("The connection is lost.")

    monkeypatch.setattr("store.recovery.net_changes._BATCH_CHARACTERS", 1)
    for name in "abc":
        await any_site.process(ticket(name))
    before, shares = await contents(any_site.backup), []
    with await RecoveryChain.after(any_site.backup, KEYS) as chain:
        for box in any_site.journal:
            chain.add(box)
        with pytest.raises(StoreAway):
            await chain.restore(interrupt_at_end)
        assert await contents(any_site.backup) == before
        assert await chain.restore(shares.append) == []
    assert shares == pytest.approx([1 / 3, 2 / 3, 1], abs=0.1)
    assert await contents(any_site.backup) == await contents(any_site.store)
