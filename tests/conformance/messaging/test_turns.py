"""Senders take turns, and a stored report is never lost, doubled or made late. Today is Monday, 15 June 2026."""

import asyncio
import random
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from handlers.dispensing.sweeps import overdue_dispensers
from handlers.operations import status_snapshot
from handlers.program.policy import Policy
from messages.envelope import Envelope
from messages.errors import StoreAway
from store.contract import format_db_timestamp
from store.messaging import backlog
from store.operations import overview, unprocessed
from tests.conformance.messaging.backlog_workers import MONDAY_NIGHT, PROGRAMME, QUEUE, clock, many, sent, start
from tests.helpers.databases import Fault, change, rows
from tests.helpers.pharmacy_files import CREATED, dispensing
from workers.backlog.report_consumer import ReportConsumer
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.infrastructure.service_loop import FailureTracker
from workers.scheduler import scheduler

pytestmark = pytest.mark.concurrent

__all__ = ["clock", "start"]  # fixtures


async def test_a_turn_that_a_stop_cuts_off_has_lost_no_attempt(start, monkeypatch):
    worker, begun = await start(), asyncio.Event()

    async def gets_no_cpu(*_):
        begun.set()
        await asyncio.Future()

    await worker.receive(*many("a1 a2"))
    monkeypatch.setattr(Processor, "prepare", gets_no_cpu)
    turn = asyncio.create_task(worker.turns.run_once())
    await begun.wait()
    turn.cancel()
    await asyncio.wait([turn])
    assert await rows(worker.store.store, "SELECT attempts, leased_until FROM backlog") == [(0, None)] * 2


async def test_the_sender_who_was_served_longest_ago_is_next(start):
    worker = await start()
    await worker.receive(*many("a1 a2 a3 a4 b1 b2"))
    assert (await worker.waiting(), await worker.processed()) == ({"a": 4, "b": 2}, [])
    await worker.turns.run_once()
    await worker.receive(*many("c1 c2"))
    await worker.finish()
    assert await worker.processed() == "a1 b1 c1 a2 b2 c2 a3 a4".split()
    assert await rows(worker.store.store, "SELECT count(*) FROM backlog_bodies") == [(0,)]
    assert (await worker.store.read(overview.reconcile)).is_clean


@pytest.mark.parametrize(
    ("text_bytes", "noise_bytes"), [(0, 0), (0, 300_000), (2**19, 0), (2**18, 1), (600_000, 300_000)]
)
async def test_a_body_rests_compressed_where_that_saves_space(open_store, text_bytes, noise_bytes):
    store, body = await open_store(), b"*" * text_bytes + random.Random(1).randbytes(noise_bytes)
    arrival = backlog.Arrival(replace(sent("a1"), body=body), MONDAY_NIGHT)
    await store.write(lambda tx: backlog.put_all(tx, QUEUE, [arrival]))
    [(stored,)] = await rows(store, "SELECT sum(length(body)) FROM backlog_bodies")
    assert stored <= noise_bytes + text_bytes // 10
    lease = {"now": MONDAY_NIGHT, "leased_until": MONDAY_NIGHT, "limit": 1, "to_local_date": datetime.date}
    turn = await store.write(lambda tx: backlog.lease(tx, QUEUE, "a", **lease))
    assert [one.envelope.body for one in turn.messages.values()] == [body]


async def test_a_lone_file_is_processed_at_once_unless_its_sender_has_a_backlog(start):
    one, other = await start(), await start()
    await one.receive(*many("a1 a2"))
    await other.receive(sent("b1"))
    await other.receive(sent("a3"))
    assert (await one.processed(), await one.waiting()) == (["b1"], {"a": 3})


async def test_several_workers_keep_each_senders_order(start):
    workers = [await start(2) for _ in range(3)]
    await workers[0].receive(*(sent(f"{sender}{number}") for number in range(6) for sender in "ab"))
    while await workers[0].waiting():
        await asyncio.gather(*(one.finish() for one in workers))
    done = await workers[0].processed()
    assert sorted(done, key=lambda name: name[0]) == [f"{sender}{number}" for sender in "ab" for number in range(6)]


async def test_rule_49_the_newer_revision_wins_whichever_sender_has_its_turn_first(start):
    worker = await start()
    older = sent("a3", dispensing("a1", "01", DSP10="20"), created_at=CREATED + timedelta(hours=1))
    newer = sent("b1", dispensing("a1", "01", DSP10="30"), created_at=CREATED + timedelta(hours=2))
    await worker.receive(*many("a1 a2"), older, newer)
    await worker.finish()
    assert await worker.processed() == ["a1", "b1", "a2", "a3"]
    query = "SELECT days_supply FROM dispensations WHERE prescription_number IN ('a1', 'A1')"
    assert await rows(worker.store.store, query) == [(30,)]


async def test_a_small_turn_passes_a_large_one_of_another_sender(start):
    worker, passed = await start(), asyncio.Event()
    await worker.receive(*many("a1 a2 b1"))
    await change(worker.store.store, "UPDATE backlog SET unpacked_bytes = 9000000 WHERE message_id = 'a1'")
    assert await worker.turns.run_small_batch() == 0
    begun, quarantine = asyncio.Event(), worker.turns.quarantine

    class Slow(Quarantine):
        async def run(self, attempt):
            if attempt.envelopes[0].message_id == "a1":
                begun.set()
                await passed.wait()
            await quarantine.run(attempt)

    worker.turns.quarantine = Slow(quarantine.processor)
    large = asyncio.create_task(worker.turns.run_once())
    await begun.wait()
    assert [await worker.turns.run_small_batch(), await worker.turns.run_small_batch()] == [1, 0]
    passed.set()
    await large
    assert await worker.processed() == ["b1", "a1"]


async def test_repeats_take_effect_once_and_each_address_gets_its_answer(start):
    worker = await start(8)
    first = sent("a1", reply_to="a.one")
    other_content = replace(first, body=sent("a2").body)
    worker.store.faults.append(Fault(StoreAway("The commit is in doubt."), committed=True))
    with pytest.raises(StoreAway):
        await worker.receive(first, first)
    await worker.receive(first, replace(first, reply_to="a.two"), other_content)
    assert await worker.waiting() == {"a": 3}
    await worker.finish()
    answers = await rows(
        worker.store.store, "SELECT destination, facts FROM outbox WHERE channel = 'answer' ORDER BY no"
    )
    assert [(to, "message_id_reused" in said) for to, said in answers] == [
        ("a.one", False), ("a.two", False), ("a.one", True),
    ]  # fmt: skip
    assert await rows(worker.store.store, "SELECT count(*) FROM dispensations") == [(1,)]


async def test_a_dead_workers_lease_holds_up_only_its_sender_and_only_for_20_seconds(start, clock):
    dead, other = await start(), await start()
    await dead.receive(*many("a1 a2 b1"))
    await dead.dies()
    await other.finish()
    assert await other.processed() == ["b1"]
    clock.later(seconds=20)
    await other.finish()
    assert await other.processed() == ["b1", "a1", "a2"]


@pytest.mark.parametrize("store_url", ["postgres"], indirect=True)
async def test_a_file_that_is_still_being_stored_after_its_lease_holds_up_only_its_sender(start, clock):
    slow, other = await start(), await start()
    await slow.receive(*many("a1 a2 b1 b2"))
    lease = {"now": clock(), "leased_until": clock(), "limit": 1, "to_local_date": datetime.date}
    turn = await slow.store.write(lambda tx: backlog.lease(tx, QUEUE, "a", **lease))
    locked, may_commit = asyncio.Event(), asyncio.Event()

    async def store_slowly(tx):
        await backlog.move_to_inbox(tx, turn, turn.messages, {})
        locked.set()
        await may_commit.wait()

    storing = asyncio.create_task(slow.store.write(store_slowly))
    await locked.wait()
    try:
        await other.finish()
        assert await other.processed() == ["b1", "b2"]
    finally:
        may_commit.set()
        await storing
    await other.finish()
    assert await other.processed() == ["b1", "b2", "a2"]


async def test_a_file_that_ends_the_process_becomes_a_dead_letter_and_the_others_go_on(start, clock):
    worker = await start(8)
    await worker.receive(*many("a1 a2"))
    for _ in range(4):
        await worker.dies()
        clock.later(seconds=20)
    await worker.finish()
    store = worker.store.store
    assert await rows(store, "SELECT message_id, state FROM inbox ORDER BY seq") == [("a1", "dead"), ("a2", "done")]
    assert await rows(store, "SELECT code, body FROM dead_letters") == [("ends_the_process", sent("a1").body)]


async def test_a_live_worker_keeps_its_lease_during_an_outage_and_gives_it_back_when_it_stops(start, clock):
    worker, other = await start(lease_seconds=0.04), await start()
    await worker.receive(*many("a1 a2"))

    class Away(Quarantine):
        async def run(self, attempt):
            raise StoreAway("The disk is full.")

    worker.turns.quarantine = Away(worker.turns.quarantine.processor)
    waiting = asyncio.create_task(worker.turns.run_once())
    for _ in range(2):
        clock.later(minutes=5)
        while (await worker.store.read(lambda tx: backlog.list_heads(tx, QUEUE)))[0].is_free(clock()):
            await asyncio.sleep(0.01)
    assert await other.turns.run_once() == 0
    assert worker.turns.progress.cause == "The disk is full."
    worker.turns.halted.set()
    with pytest.raises(StoreAway):
        await waiting
    assert not worker.turns.progress.is_waiting
    assert await worker.turns.run_once() == 0
    assert await rows(other.store.store, "SELECT attempts, lease FROM backlog") == [(0, None), (0, None)]


async def test_a_worker_that_lost_its_lease_deletes_no_later_message(start, clock):
    slow, other = await start(), await start()
    await slow.receive(*many("a1 a2"))
    lease = {"now": clock(), "leased_until": clock(), "limit": 1, "to_local_date": datetime.date}
    turn = await slow.store.write(lambda tx: backlog.lease(tx, QUEUE, "a", **lease))
    await other.finish()
    await other.receive(*many("a3 a4"))
    await slow.store.write(lambda tx: backlog.move_to_inbox(tx, turn, turn.messages, {}))
    await other.finish()
    assert await other.processed() == ["a1", "a2", "a3", "a4"]


@pytest.mark.parametrize("size", [0, 256 * 1024, 600_000])
async def test_a_body_comes_back_as_it_was_stored(store, size):
    one = replace(sent("a1", file_name="a1.dat"), body=random.Random(size).randbytes(size))
    await store.write(lambda tx: backlog.put_all(tx, QUEUE, [backlog.Arrival(one, CREATED)]))
    lease = {"now": CREATED, "leased_until": CREATED, "limit": 1, "to_local_date": datetime.date}
    turn = await store.write(lambda tx: backlog.lease(tx, QUEUE, "a", **lease))
    assert turn.messages[one.key].envelope == one


async def test_what_may_not_rest_in_the_store_is_refused_at_once(start):
    worker = await start()
    question = Envelope("a3", "dispensation.list_requested", "a", b"{}")
    await worker.receive(*many("a1 a2 x1 x2"), question)
    assert (await worker.waiting(), await worker.processed()) == ({"a": 2}, ["x1", "x2", "a3"])


@pytest.mark.parametrize("limit", [{"messages_max": 2}, {"bytes_max": len(sent("a1").body) + 1}])
async def test_the_backlog_has_a_limit(start, limit):
    worker = await start()
    worker.reception = replace(worker.reception, **limit)
    await worker.receive(*many("a1 a2"))
    assert await worker.reception.is_full()
    await worker.turns.run_once()
    assert not await worker.reception.is_full()


async def late_ones(worker):
    query = "SELECT lower(prescription_number) FROM dispensations WHERE marks LIKE '%late%' ORDER BY 1"
    return [name for (name,) in await rows(worker.store.store, query)]


async def test_rule_40_a_file_that_waits_in_the_backlog_past_midnight_is_in_time(start, clock):
    worker = await start(8)
    await worker.receive(*many("a1 a2"))
    clock.later(minutes=1)
    await worker.receive(sent("a3"))
    clock.later(minutes=19)
    await worker.receive(sent("a4"))
    await worker.finish()
    assert await late_ones(worker) == ["a4"]
    times = [(format_db_timestamp(MONDAY_NIGHT + timedelta(minutes=minutes)),) for minutes in (0, 0, 1, 20)]
    for table in ("inbox", "submissions"):
        assert await rows(worker.store.store, f"SELECT received_at FROM {table} ORDER BY seq") == times


@pytest.mark.parametrize(
    ("empty_at", "sent_at", "is_late"),
    [(0, 5, False), (0, -1, False), (0, 15, True), (0, None, True), (11, 9, True), (0, -600, True), (None, 5, True)],
    ids=["waited", "slow clock", "sent late", "no time", "backdated", "disproved", "never read"],
)
async def test_rule_40_a_timestamp_counts_only_while_nobody_emptied_the_queue(start, clock, empty_at, sent_at, is_late):
    """The numbers are minutes from ten to midnight."""
    worker = await start()
    if empty_at is not None:
        await worker.store.write(
            lambda tx: unprocessed.set_watermark(tx, QUEUE, MONDAY_NIGHT + timedelta(minutes=empty_at))
        )
    clock.later(hours=9)
    await worker.receive(sent("a1", sent_at=None if sent_at is None else MONDAY_NIGHT + timedelta(minutes=sent_at)))
    await worker.finish()
    assert (await worker.processed(), await late_ones(worker)) == (["a1"], ["a1"] if is_late else [])


async def test_rule_42_nobody_is_reminded_while_earlier_reports_wait_here_or_in_the_broker(start, clock, monkeypatch):
    monkeypatch.setattr(scheduler, "sweeps", lambda: {"overdue_dispensers": overdue_dispensers})
    worker = await start()
    run_due = scheduler.Scheduler(worker.store, PROGRAMME, clock, "one").run_due
    await worker.receive(*many("a1 a2"))
    clock.later(hours=9)
    assert await run_due() == []
    await worker.finish()
    await worker.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, MONDAY_NIGHT))
    assert await run_due() == []
    await worker.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, clock()))
    await worker.receive(*many("a3 a4"))
    assert await run_due() == ["overdue_dispensers"]


async def test_rule_42_a_consumer_in_any_program_stores_how_far_it_has_read(start, clock, monkeypatch):
    worker = await start()
    failures = FailureTracker(worker.store, clock, "one")
    consumer = ReportConsumer("", ConsumerSettings(QUEUE, is_ordered=True), worker.reception, worker.turns, failures)

    async def find_queue_empty(self):
        self._checkpoints._checkpoint = clock()
        async with asyncio.timeout(5):
            while not await worker.store.read(unprocessed.load_watermarks):
                await asyncio.sleep(0.01)
        self.stop()

    monkeypatch.setattr(QueueConsumer, "run", find_queue_empty)
    await consumer.run()
    assert await worker.store.read(unprocessed.load_watermarks) == {QUEUE: MONDAY_NIGHT}


@pytest.mark.parametrize("halt", [ReportConsumer.stop, partial(ReportConsumer.pause, is_paused=True), lambda _: None])
async def test_the_watch_of_a_queue_ends_although_a_reply_swallows_its_cancellation(start, clock, halt):
    worker, asked = await start(), asyncio.Event()
    failures = FailureTracker(worker.store, clock, "one")
    consumer = ReportConsumer("", ConsumerSettings(QUEUE, is_ordered=True), worker.reception, None, failures)
    consumer._buffer = SimpleNamespace(taken=1, released=0)

    async def declare_queue(*_, **__):
        asked.set()
        with suppress(asyncio.CancelledError):
            await asyncio.Future()
        return SimpleNamespace(declaration_result=SimpleNamespace(message_count=0, consumer_count=1))

    connection = SimpleNamespace(channel=AsyncMock(return_value=SimpleNamespace(declare_queue=declare_queue)))
    watch = asyncio.create_task(consumer._watch(connection))
    await asked.wait()
    halt(consumer)
    watch.cancel()
    await asyncio.wait([watch], timeout=10)
    assert watch.cancelled()


async def test_operators_see_the_backlog(start, clock):
    worker = await start()
    await worker.receive(*many("a1 a2"))

    async def needed():
        found = await worker.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), clock()))
        return {one.name for one in found.alerts} & {"backlog_late", "retries_overdue"}

    assert await needed() == set()
    clock.later(minutes=31)
    assert await needed() == {"backlog_late"}
    assert [one.ahead for one in await worker.store.read(lambda tx: unprocessed.find_by_message_id(tx, "a2"))] == [1]
    found = await worker.store.read(overview.reconcile)
    assert (found.backlog, found.is_clean) == (2, True)
    await change(worker.store.store, "DELETE FROM backlog_bodies WHERE no = 1")
    assert [one.rule for one in (await worker.store.read(overview.reconcile)).offences] == ["backlog_without_body"]
