"""Process: what waits in the store has its turns, for what it builds on, after a failure, after an operator's replay."""

import sqlite3
from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.program.publishers import Publishers
from messages.answer import Answer
from messages.message import GROUPS
from store.messaging import dead_letters
from store.operations.audit import Operator
from tests.helpers.databases import Fault, FaultyStore
from tests.unit.workers.processing import BEGIN, ProcessorBench, bench, registration, threads, ticket, withdrawal
from workers.consumer.deferred import DeferredProcessor

__all__ = ["bench", "threads"]  # fixtures


async def test_a_failing_message_is_tried_again_and_dies(bench: ProcessorBench) -> None:
    """Five failures in a row make a dead letter and one answer that says so."""
    bench.refuse_tickets_like("bad")
    await bench.process(ticket("bad"))
    for _ in range(4):
        assert await bench.run_deferred(hours=1) == 1
    assert bench.counted.states() == {"dead": 1}
    assert bench.counted.rows("SELECT code, attempts FROM dead_letters") == [("conflict", 5)]
    assert bench.answers() == [("failed", "conflict")]


async def test_a_failing_message_succeeds_once_the_cause_is_gone(bench: ProcessorBench) -> None:
    """A retry that succeeds is done and answered once."""
    bench.refuse_tickets_like("bad")
    await bench.process(ticket("bad"))
    bench.repair()
    await bench.run_deferred(minutes=1)
    assert bench.counted.states() == {"done": 1}
    assert bench.answers() == [("accepted", "")]


async def test_who_waits_is_told_once_and_has_the_final_answer_later(bench: ProcessorBench) -> None:
    """For what and until when; both answers name the message, and each has an id of its own."""
    await bench.process(withdrawal("REG-1"))
    assert await bench.run_deferred(minutes=5) == 1
    (row,) = bench.counted.rows("SELECT facts FROM outbox WHERE channel = 'answer'")
    interim = Answer.model_validate_json(row[0])
    assert (interim.status, interim.code, interim.is_final) == ("waiting", "registration_unknown", False)
    assert interim.until == BEGIN + timedelta(days=7)
    await bench.process(registration(bench, "REG-1"))
    assert await bench.run_deferred() == 1
    assert bench.answers() == [("waiting", "registration_unknown"), ("accepted", ""), ("accepted", "")]
    answers = bench.counted.rows("SELECT no, correlation_id FROM outbox WHERE channel = 'answer' ORDER BY no")
    assert [name for _, name in answers] == ["m-withdraws-REG-1", "m-REG-1", "m-withdraws-REG-1"]


async def test_who_asks_again_meanwhile_has_the_interim_answer_again(bench: ProcessorBench) -> None:
    """Under the same id; a retry after a failure is not told, for it takes a moment."""
    await bench.process(withdrawal("REG-1"), withdrawal("REG-1"))
    assert bench.answers() == [("waiting", "registration_unknown")] * 2
    bench.refuse_tickets_like("bad")
    await bench.process(ticket("bad"), ticket("bad"))
    assert len(bench.answers()) == 2


async def test_a_message_whose_failure_cannot_be_written_holds_up_no_other(bench: ProcessorBench) -> None:
    """It has lost its turn; the next one has its own, and with its lease this one is due again."""
    await bench.process(withdrawal("REG-1"), withdrawal("REG-2"))
    bench.clock.later(hours=1)
    relay = DeferredProcessor(bench.processor, 120)
    bench.processor.store = FaultyStore(bench.store, [None, Fault(KeyError("a bug")), Fault(KeyError("a bug"))])
    with pytest.raises(KeyError):
        await relay.run_once()
    assert await relay.run_once() == 1
    assert bench.counted.rows("SELECT lost_turns FROM deferred ORDER BY seq") == [(0,), (0,)]
    bench.clock.later(seconds=120)
    await relay.run_once()
    assert bench.counted.rows("SELECT attempts FROM deferred ORDER BY seq") == [(3,), (3,)]


async def test_rule_61_a_withdrawn_permission_stops_a_message_that_waits(bench: ProcessorBench) -> None:
    """It was taken while its sender might send it; when its turn comes it is no longer so."""
    await bench.process(withdrawal("REG-1"))
    assert bench.counted.states() == {"waiting": 1}
    bench.processor.programme = replace(
        bench.processor.programme, publishers=Publishers({"clerk": ("*",)}, {"clerk": GROUPS})
    )
    await bench.run_deferred(hours=1)
    assert bench.counted.dead() == ["not_authorised"]


async def test_a_message_waits_for_what_it_builds_on(bench: ProcessorBench) -> None:
    """A withdrawal before its registration waits in the store and is done when the registration has come."""
    await bench.process(withdrawal("R1"))
    assert bench.counted.states() == {"waiting": 1}
    assert bench.answers() == [("waiting", "registration_unknown")]
    await bench.process(registration(bench, "R1"))
    assert await bench.run_deferred(minutes=2) == 1
    assert bench.counted.states() == {"done": 2}
    assert bench.answers()[1:] == [("accepted", "")] * 2
    assert bench.counted.number("SELECT count(*) FROM deferred") == 0


async def test_a_message_does_not_wait_for_ever(bench: ProcessorBench) -> None:
    """After its days it is a dead letter that names what was missing."""
    await bench.process(withdrawal("R1"))
    for _ in range(8 * 4):
        await bench.run_deferred(hours=6, minutes=1)
    assert bench.counted.states() == {"dead": 1}
    assert bench.counted.dead() == ["registration_unknown"]
    assert bench.answers() == [("waiting", "registration_unknown"), ("failed", "registration_unknown")]


async def test_turns_spent_waiting_are_no_failures(bench: ProcessorBench) -> None:
    """A message that waited long and then fails once is tried again, not dead."""
    await bench.process(withdrawal("R1"))
    for _ in range(8):
        await bench.run_deferred(hours=6, minutes=1)
    await bench.process(registration(bench, "R1"))
    with closing(sqlite3.connect(bench.counted.path)) as connection:
        connection.execute("CREATE TRIGGER bad BEFORE UPDATE ON registrations BEGIN SELECT RAISE(ABORT, 'bad'); END")
    await bench.run_deferred(hours=6, minutes=1)
    assert bench.counted.states() == {"done": 1, "waiting": 1}
    bench.repair()
    await bench.run_deferred(hours=6)
    assert bench.counted.states() == {"done": 2}


async def test_a_dead_letter_has_its_turn_again(bench: ProcessorBench) -> None:
    """Replayed after the cause is gone, it is done; the dead letter stays, marked with operator and reason."""
    bench.refuse_tickets_like("bad")
    await bench.process(ticket("bad"))
    for _ in range(4):
        await bench.run_deferred(hours=1)
    bench.repair()
    no = bench.counted.number("SELECT no FROM dead_letters")
    for expected in (True, False):
        again = await bench.store.write(
            lambda tx: dead_letters.replay(
                tx, no, operator=Operator("op"), reason="mended", now=bench.clock.now, gives_up_at=bench.clock.now
            )
        )
        assert again is expected
    await bench.run_deferred(seconds=1)
    assert bench.counted.states() == {"done": 1}
    assert bench.counted.rows("SELECT state, resolved_by FROM dead_letters") == [("replayed", "op")]
    assert bench.answers() == [("failed", "conflict"), ("accepted", "")]
