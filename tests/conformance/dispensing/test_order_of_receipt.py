"""A void or revision that was made later and reached us later wins, whatever the clocks and the backlog do (rule 49)."""

import json
import random
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import count, product

import pytest

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.secrets import Vault
from messages.codec import Limits
from messages.envelope import ASAP, Envelope
from messages.message import GROUPS
from store.operations import unprocessed
from tests.helpers.asap_writer import write_void
from tests.helpers.clock import Clock
from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import dispensing, file, json_record
from workers.backlog.intake import Intake
from workers.backlog.sender_batches import SenderBatches
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine

NOON = datetime(2026, 6, 15, 16, 0, 0, 300_000, tzinfo=UTC)
SECOND, MINUTE, HOUR, RIGHT = timedelta(seconds=1), timedelta(minutes=1), timedelta(hours=1), timedelta(0)
SENDERS = dict.fromkeys("abcdefgh", ("dispensation.*",))
PROGRAMME = ProgramSettings(Policy(), Vault({}), (), publishers=Publishers(SENDERS, dict.fromkeys(SENDERS, GROUPS)))
QUEUE, WAYS = "pmp.files", ("file", "list", "single")
CHANGES = {"void": ("voided", 10), "revise": ("active", 20)}
STEPS = {"voided": [("new", 10), ("revise", 20), ("void", 20)], "active": [("new", 10), ("void", 10), ("new", 20)]}


@dataclass
class ReceivingSite:
    """``now`` is the true time. The site's clock is ``wrong_by`` ahead of it."""

    store: object
    clock: Clock
    quarantine: Quarantine
    now: datetime = NOON
    wrong_by: timedelta = RIGHT
    numbers: count = field(default_factory=count)

    def __post_init__(self):
        self.reception = Intake(self.quarantine.processor, QUEUE, self.quarantine.process)

    def message(self, way, status, *, made_at=None, sender="a", record="1", days=None):
        name, made_at = f"m{next(self.numbers)}", (made_at or self.now).replace(microsecond=0)
        days, sent_at = days or (20 if status == "revise" else 10), self.now.replace(microsecond=0)
        if way == "file":
            code = {"new": "00", "revise": "01", "void": "02"}[status]
            local = made_at.astimezone(PROGRAMME.policy.zone)
            body = file(name, dispensing(record, code, DSP10=str(days)), created_at=local)
            return Envelope(name, "dispensation.file_submitted", sender, body, ASAP, sent_at=sent_at)
        content = json_record(record, status=status, days_supply=days)
        if way == "single":
            body = json.dumps(content).encode()
            return Envelope(name, "dispensation.record_submitted", sender, body, sent_at=made_at)
        created_at = None if way == "undated list" else made_at.isoformat()
        body = json.dumps({"transaction": name, "created_at": created_at, "records": [content]}).encode()
        return Envelope(name, "dispensation.records_submitted", sender, body, sent_at=sent_at)

    def whole_void(self, of, *, made_at=None):
        body = write_void("4.2B", of.message_id, (made_at or self.now).astimezone(PROGRAMME.policy.zone))
        return Envelope(f"m{next(self.numbers)}", "dispensation.file_submitted", of.sender, body, ASAP)

    def tick(self, time=MINUTE):
        self.now += time
        self.clock.now = self.now + self.wrong_by

    async def receive(self, envelope, *, waits=False):
        """A sender's message waits if it comes together with its own repetition."""
        self.tick(RIGHT)
        await self.reception.receive([Delivery(envelope)] * (2 if waits else 1))

    async def finish(self):
        self.tick(RIGHT)
        while await SenderBatches(self.quarantine, QUEUE, 1).run_once():
            pass

    async def record(self, number="1"):
        query = f"SELECT state, days_supply FROM dispensations WHERE prescription_number = '{number}'"
        (found,) = await rows(self.store, query)
        return tuple(found)

    async def result(self, envelope):
        ((answer,),) = await rows(self.store, f"SELECT answer FROM inbox WHERE message_id = '{envelope.message_id}'")
        return json.loads(answer)["result"]


@pytest.fixture
def site(store):
    clock = Clock(NOON)
    with ThreadPoolExecutor(1) as threads:
        yield ReceivingSite(store, clock, Quarantine(Processor(store, PROGRAMME, clock, threads, Limits())))


def each_case(*more):
    """Each case has a record of its own, so that one store serves all."""
    return [(str(number), *case) for number, case in enumerate(product(WAYS, CHANGES, *more))]


@pytest.mark.long
async def test_a_report_from_a_fast_gateway_that_waited_in_the_broker_is_corrected(site):
    for record, way, status, first_way, pause in each_case(("file", "list"), (SECOND / 10, MINUTE)):
        await site.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, site.now))
        site.tick()
        waiting = site.message(first_way, "new", made_at=site.now + 5 * HOUR, record=record)
        site.tick(pause)
        await site.receive(site.message(way, status, sender="b", record=record))
        site.tick(MINUTE - pause + MINUTE)
        await site.receive(waiting)
        await site.finish()
        assert await site.record(record) == CHANGES[status]


@pytest.mark.long
@pytest.mark.parametrize(("before", "after"), [(RIGHT, -5 * HOUR), (5 * HOUR, RIGHT), (MINUTE * 3, RIGHT)])
async def test_a_correction_wins_after_our_clock_was_set_back(site, before, after):
    for record, way, status, first_way in each_case(WAYS):
        site.wrong_by = before
        await site.receive(site.message(first_way, "new", made_at=site.now + before, record=record))
        await site.finish()
        site.wrong_by = after
        site.tick()
        await site.receive(site.message(way, status, record=record))
        assert await site.record(record) == CHANGES[status]


async def test_a_tie_goes_to_what_was_received_later_although_it_is_processed_first(site):
    for record, way, status, first_way in each_case(("file", "list")):
        await site.receive(site.message(first_way, "new", made_at=NOON, record=record), waits=True)
        await site.receive(site.message(way, status, made_at=NOON, sender="b", record=record))
        await site.finish()
        assert await site.record(record) == CHANGES[status]


async def test_a_correction_in_the_same_second_follows_a_capped_record(site):
    for record, way, status in each_case():
        await site.receive(site.message("file", "new", made_at=site.now + HOUR, record=record))
        site.tick(SECOND / 100)
        await site.receive(site.message(way, status, record=record))
        assert await site.record(record) == CHANGES[status]


async def test_a_change_that_waited_in_the_broker_follows_the_record_of_its_second(site):
    await site.receive(site.message("single", "new", sender="b"))
    void = site.message("file", "void")
    site.tick()
    await site.receive(void)
    await site.finish()
    assert await site.record() == ("voided", 10)


@pytest.mark.long
@pytest.mark.parametrize(("queue", "way"), [(QUEUE, "file"), ("pmp.dispensation", "list")])
@pytest.mark.parametrize("void_waits", [False, True])
async def test_a_record_sent_again_follows_its_void_although_another_worker_takes_over(site, queue, way, void_waits):
    def take_over():
        site.reception = Intake(site.quarantine.processor, queue, site.quarantine.process)

    take_over()
    await site.receive(site.message(way, "new"))
    site.tick()
    void, corrected = site.message(way, "void"), site.message(way, "new", days=20)
    await site.receive(void, waits=void_waits)
    take_over()
    site.tick(5 * SECOND)
    await site.receive(corrected)
    while await SenderBatches(site.quarantine, queue, 1).run_once():
        pass
    assert await site.record() == ("active", 20)


@pytest.mark.long
async def test_steps_of_one_second_keep_their_order_if_the_last_waits_past_midnight(site):
    one_queue = [("file",) * 3, *product(("single", "list", "undated list"), repeat=3)]
    for record, (ways, ending) in enumerate(product(one_queue, STEPS)):
        site.now = PROGRAMME.policy.day_begins(NOON.date() + timedelta(days=record + 1)) - MINUTE
        *steps, last = [
            site.message(way, status, record=str(record), days=days)
            for way, (status, days) in zip(ways, STEPS[ending], strict=True)
        ]
        site.tick(5 * SECOND)
        await site.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, site.now))
        for step in steps:
            site.tick(SECOND)
            await site.receive(step)
        site.tick()
        await site.receive(last)
        await site.finish()
        assert await site.record(record) == (ending, 20), ways


@pytest.mark.parametrize(("has_timestamp", "state"), [(True, "voided"), (False, "active")])
async def test_an_undated_list_is_as_old_as_its_timestamp_or_else_new(site, has_timestamp, state):
    late = site.message("undated list", "new")
    site.tick()
    await site.receive(site.message("single", "void"))
    await site.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, site.now))
    site.tick()
    await site.receive(late if has_timestamp else replace(late, sent_at=None))
    await site.finish()
    assert await site.record() == (state, 10)


@pytest.mark.long
@pytest.mark.parametrize("way", WAYS)
async def test_steps_keep_their_order_whenever_our_clock_jumps(site, monkeypatch, way):
    def read_clock(_):
        if chance.random() < 0.3:
            site.wrong_by = chance.choice([RIGHT, MINUTE, HOUR, 24 * HOUR]) * chance.choice([-1, 1])
        site.now += SECOND / 1000
        return site.now + site.wrong_by

    monkeypatch.setattr(Clock, "__call__", read_clock)
    for seed in range(40):
        chance, record = random.Random(seed), str(seed)
        ending = chance.choice(list(STEPS))
        site.tick(24 * HOUR)
        await site.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, site.now))
        for step in [site.message(way, status, record=record, days=days) for status, days in STEPS[ending]]:
            site.tick(chance.choice([RIGHT, SECOND, MINUTE]))
            await site.receive(step, waits=chance.random() < 0.5)
        await site.finish()
        state, days = await site.record(record)
        assert state == ending and (days == 20 or state == "voided"), seed


async def test_a_recovered_record_precedes_its_senders_void_of_the_same_second(site):
    lost, void = site.message("single", "new"), site.message("single", "void")
    site.tick(SECOND / 10)
    await site.receive(void)
    await site.quarantine.run(Attempt([lost], received_at=NOON, recovered_at=NOON + HOUR))
    assert await site.record() == ("voided", 10)


async def test_a_timestamp_from_before_the_queue_was_empty_caps_nothing(site):
    void = site.message("file", "void", made_at=NOON + 3 * MINUTE)
    site.tick()
    await site.receive(site.message("single", "new", sender="b"))
    await site.store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, site.now))
    site.tick(5 * MINUTE)
    await site.receive(void)
    assert await site.record() == ("voided", 10)


@pytest.mark.long
@pytest.mark.parametrize("wrong_by", [RIGHT, -5 * HOUR])
async def test_an_older_correction_loses_and_says_so(site, wrong_by):
    for record, way, status in each_case():
        site.wrong_by = RIGHT
        await site.receive(site.message("file", "new", made_at=NOON - HOUR, record=record))
        site.wrong_by, older = wrong_by, site.message(way, status, made_at=NOON - 2 * HOUR, record=record)
        if status == "revise":
            site.wrong_by = RIGHT
            await site.receive(site.message("file", "revise", made_at=NOON - HOUR, record=record, days=10))
            site.wrong_by = wrong_by
        await site.receive(older)
        result = await site.result(older)
        assert await site.record(record) == ("active", 10)
        assert {fault["check"] for fault in result.get("faults") or result["warnings"]} - {"F12"} == {"R33"}
        assert result["verdict"] == ("duplicate" if way == "single" else "accepted")
        assert not any(counts["voids_not_found"] for counts in result.get("pharmacies", ()))


async def test_an_older_single_revision_gets_no_warning_if_it_is_stored_exactly(site):
    await site.receive(site.message("single", "new", made_at=NOON - 3 * HOUR))
    await site.receive(site.message("single", "revise", made_at=NOON - HOUR))
    await site.receive(older := site.message("single", "revise", made_at=NOON - 2 * HOUR))
    assert await site.result(older) == {"verdict": "duplicate"}


async def test_a_late_file_does_not_undo_a_void_that_came_while_our_clock_was_behind(site):
    await site.receive(site.message("file", "new", made_at=NOON - HOUR))
    site.wrong_by = -5 * HOUR
    await site.receive(site.message("file", "void"))
    site.wrong_by = RIGHT
    await site.receive(site.message("file", "new", made_at=NOON - 30 * MINUTE))
    assert await site.record() == ("voided", 10)


@pytest.mark.parametrize("wrong_by", [RIGHT, -5 * HOUR])
async def test_the_void_of_a_transaction_wins_although_it_is_processed_first(site, wrong_by):
    waiting = site.message("list", "new", made_at=NOON + 5 * HOUR)
    await site.receive(waiting, waits=True)
    site.wrong_by = wrong_by
    site.tick()
    await site.quarantine.process([Delivery(site.whole_void(waiting))])
    await site.finish()
    assert await site.record() == ("voided", 10)


async def test_the_void_of_a_transaction_wins_against_a_repetition_from_the_future(site):
    await site.receive(first := site.message("file", "new"))
    site.wrong_by = 5 * HOUR
    await site.receive(site.message("single", "new", made_at=NOON + 5 * HOUR))
    site.wrong_by = RIGHT
    site.tick()
    await site.receive(site.whole_void(first))
    assert await site.record() == ("voided", 10)


async def test_the_void_of_a_transaction_says_that_a_newer_file_keeps_its_record(site):
    await site.receive(first := site.message("file", "new", made_at=NOON - 3 * HOUR))
    await site.receive(site.message("file", "new", made_at=NOON - HOUR))
    await site.receive(void := site.whole_void(first, made_at=NOON - 2 * HOUR))
    result = await site.result(void)
    assert ([fault["check"] for fault in result["faults"]], result["voided"]) == (["R33"], 0)
    assert await site.record() == ("active", 10)


@pytest.mark.long
@pytest.mark.parametrize("has_jumps", [False, True])
async def test_any_order_of_processing_gives_the_result_of_the_model(site, has_jumps):
    """With a right clock, headers have any time. With jumps, the messages arrive in the order in which they were made."""
    for seed in range(30):
        chance, record, said = random.Random(seed), str(seed), []
        site.now = NOON.replace(microsecond=0)
        for place, sender in enumerate(chance.sample(sorted(SENDERS), chance.randint(2, 6))):
            site.tick()
            site.wrong_by = chance.choice([RIGHT, RIGHT, -5 * HOUR, 5 * HOUR, HOUR]) if has_jumps else RIGHT
            way, status = chance.choice(WAYS), chance.choice(["new", "revise", "void"])
            offsets = [RIGHT, site.wrong_by * (way == "single")] if has_jumps else [RIGHT, -MINUTE, -3 * MINUTE, HOUR]
            made_at, days = site.now + chance.choice(offsets), place + 1
            envelope = site.message(way, status, made_at=made_at, sender=sender, record=record, days=days)
            await site.receive(envelope, waits=way != "single" and chance.random() < 0.6)
            said.append((site.now if has_jumps else min(made_at, site.now), place, status, days))
            if chance.random() < 0.2:
                await site.finish()
        await site.finish()
        expected = None
        for _, _, status, days in sorted(said):
            expected = None if status == "void" else days if status == "revise" else expected or days
        state, days = await site.record(record)
        assert (days if state == "active" else None) == expected, seed
