"""Count a message's statements and commits, and the copies of its change records, so that growth is seen in review."""

import asyncio
import json
import math
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import asyncpg
import pytest

from messages.codec import Limits
from messages.errors import BrokerAway, StoreAway
from store.engines.postgres import open_postgres
from store.recovery import journal
from tests.conformance.rights.trying import NOW
from tests.fault.every_commit.arrivals import MESSAGES, PROGRAMME, bring_people
from tests.fault.every_commit.doubles import JOURNAL_KEYS
from tests.helpers.databases import change, rows
from tests.simulation.stage import load_drugs
from tests.unit.workers.processing import ticket
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.factory import use_patient_secret
from workers.recovery import _sealing
from workers.recovery.change_records import ChangeRecordWriter, JournaledStore
from workers.recovery.record_format import ChangeRecord
from workers.relay import publish


class Cost(NamedTuple):
    """The work from a message's delivery to its reply. Statements include BEGIN and COMMIT, but not PREPARE."""

    statements: int
    commits: int


COSTS = {
    "registration": Cost(statements=32, commits=2),
    "approval": Cost(statements=45, commits=2),
    "dispensation": Cost(statements=39, commits=2),
    "ticket": Cost(statements=36, commits=2),
}


class Site:
    """Seven processes' writers on one database, of which one is a worker's and one a relay's. It also plays RabbitMQ."""

    def __init__(self, store, threads):
        self.store, self.statements, self.copies, self.published = store, [], Counter(), []
        self.blocked = self.cost = None
        self.writers = [ChangeRecordWriter(store, JOURNAL_KEYS, lambda: NOW, self.append, is_on=True) for _ in range(7)]
        self.worker = Processor(store, PROGRAMME, lambda: NOW, threads, Limits(), journal=self.writers[0])
        relay_store = JournaledStore(self.writers[1])
        self.relay = publish.OutboxPublisher(relay_store, "", lambda: NOW, leased_by="relay", lease_seconds=60)
        self.relay._channel = self

    async def process(self, envelopes):
        await self.worker.process(Attempt(envelopes, NOW))

    async def append(self, box):
        if self.blocked == "journal":
            raise BrokerAway("Injected.")
        self.copies[ChangeRecord.opened(box, JOURNAL_KEYS).no] += 1
        return True

    async def basic_publish(self, body, exchange, **_):
        channel = "event" if exchange else "answer"
        if channel == self.blocked:
            await asyncio.Event().wait()
        self.published.append(channel)
        if channel == "answer" and json.loads(body)["status"] == "accepted":
            self.cost = Cost(len(self.statements), self.statements.count("COMMIT;"))

    async def get_underlay_channel(self):
        return self

    open = close = get_underlay_channel


@pytest.fixture
async def site(fresh_postgres_url, monkeypatch):
    # This query depends on time, not on messages.
    monkeypatch.setattr("store.engines.standby._CHECK_SECONDS", math.inf)
    store = await open_postgres(fresh_postgres_url, connections=2)
    with ThreadPoolExecutor(1) as threads:
        site = Site(store, threads)
        for writer in site.writers:
            await writer.run_once()
        site.copies.clear()
        yield site
    await store.close()


@pytest.mark.parametrize("family", COSTS)
async def test_the_statements_and_commits_before_a_reply(site, family, monkeypatch):
    await bring_people(site.store)
    await load_drugs(site.store, NOW)
    await use_patient_secret(site.store)
    await site.writers[0].run_once()
    *preparations, envelopes = MESSAGES[family]().values()
    for earlier in ([ticket("earlier")], *preparations):
        await site.process(earlier)
        await site.relay.run_once()

    def count_calls(method):
        return lambda self, sql, *values, **more: site.statements.append(sql) or method(self, sql, *values, **more)

    for name in ("execute", "executemany", "fetch", "fetchrow", "fetchval", "copy_records_to_table"):
        monkeypatch.setattr(asyncpg.Connection, name, count_calls(getattr(asyncpg.Connection, name)))
    await site.process(envelopes)
    await site.relay.run_once()
    assert site.cost == COSTS[family], "\n".join(" ".join(sql.split())[:100] for sql in site.statements)


@pytest.mark.parametrize("first", range(3), ids=["worker", "relay", "another"])
async def test_only_the_first_poll_after_a_reply_publishes_anything(site, first):
    await site.process(MESSAGES["ticket"]()[0])
    await site.relay.run_once()
    await site.writers[first].run_once()
    copies = site.copies.copy()
    for writer in site.writers:
        await writer.run_once()
    assert site.copies == copies
    assert 1 <= copies.total() / len(copies) <= 2


async def leave_unpublished(site):
    """Commit a ticket whose change record does not reach the journal. Return the record's number."""
    site.blocked = "journal"
    with pytest.raises(StoreAway):
        await site.process(MESSAGES["ticket"]()[0])
    return (await site.store.read(journal.head)).note_no


async def test_another_process_publishes_the_record_of_a_dead_one_once_and_no_reply_overtakes_it(site):
    number = await leave_unpublished(site)
    for run_once in (site.writers[2].run_once, site.relay.run_once):
        with pytest.raises(StoreAway):
            await run_once()
    assert site.published == []
    site.blocked = None
    for writer in site.writers[2:]:
        await writer.run_once()
    assert site.copies[number] == 1


async def test_a_failover_right_after_a_confirm_deletes_no_record(site, monkeypatch):
    """The new server's record with that number can be another one."""

    async def confirm_and_fail_over(_):
        monkeypatch.setattr(_sealing, "identify_server", lambda _: asyncio.sleep(0, "the standby"))
        return True

    number = await leave_unpublished(site)
    site.writers[2].send = confirm_and_fail_over
    await site.writers[2].run_once()
    assert await rows(site.store, "SELECT no FROM journal_notes") == [(number,)]


async def test_no_reply_waits_for_the_commit_that_deletes_confirmed_records(site, monkeypatch):
    delete_records = journal.delete_records

    async def reply_before_the_commit(tx, confirmed):
        await delete_records(tx, confirmed)
        if confirmed in site.copies:
            monkeypatch.setattr(journal, "delete_records", delete_records)
            async with asyncio.timeout(60):
                await site.process(MESSAGES["ticket"]()[0])
                await site.relay.run_once()

    await change(site.store, "INSERT INTO alarms VALUES ('made up', '')")
    monkeypatch.setattr(journal, "delete_records", reply_before_the_commit)
    await site.writers[0].run_once()
    assert site.published == ["event", "answer"]


@pytest.mark.parametrize(("blocked", "other"), [("event", "answer"), ("answer", "event")])
async def test_a_queue_that_never_confirms_holds_up_only_its_own_messages(site, monkeypatch, blocked, other):
    monkeypatch.setattr(publish, "_CONFIRM_SECONDS", 0)  # The other confirm needs no turn of the event loop.
    await site.process(MESSAGES["ticket"]()[0])
    site.blocked = blocked
    with pytest.raises(BrokerAway):
        await site.relay.run_once()
    assert site.published == [other]
    site.blocked = None
    await site.relay.run_once()
    assert site.published == [other, blocked]
