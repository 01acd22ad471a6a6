"""Operators see each attempt of a message: when it was, what came of it, and why."""

from dataclasses import replace
from datetime import timedelta

import pytest

from store.messaging import dead_letters
from store.operations import message_history
from store.operations.audit import Operator
from tests.helpers.databases import Fault, FaultyStore, ProcessEnded, change
from tests.unit.workers.processing import BEGIN, bench, registration, threads, ticket, withdrawal
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.quarantine import Delivery, Quarantine

__all__ = ["bench", "threads"]  # fixtures


async def attempts(bench, message_id):
    (story,) = await bench.store.read(lambda tx: message_history.trace(tx, message_id))
    return story.attempts


async def outcomes(bench, message_id):
    return [(one.number, one.outcome) for one in await attempts(bench, message_id)]


def dying(bench):
    """A processor whose process ends after its first commit."""
    return replace(bench.processor, store=FaultyStore(bench.store, [None, Fault(ProcessEnded())]))


async def test_a_message_that_succeeds_at_once_records_nothing(bench):
    await bench.process(ticket("a"))
    await bench.process(ticket("a"), redelivered=True)
    assert [(one.at, one.number, one.outcome) for one in await attempts(bench, "m-a")] == [(BEGIN, 1, "done")]
    assert bench.counted.number("SELECT count(*) FROM attempt_log") == 0


async def test_retries_and_a_replay(bench):
    bench.refuse_tickets_like("bad")
    await bench.process(ticket("bad"))
    for seconds in (5, 20, 80, 320):
        await bench.run_deferred(seconds=seconds)
    bench.repair()
    bench.clock.later(seconds=75)
    now = bench.clock.now
    await bench.store.write(
        lambda tx: dead_letters.replay(
            tx, 1, operator=Operator("ana"), reason="", now=now, gives_up_at=now + timedelta(7)
        )
    )
    await bench.run_deferred(seconds=1)
    found = await attempts(bench, "m-bad")
    assert [((one.at - BEGIN).seconds, one.number, one.outcome) for one in found] == [
        (0, 1, "failed"),
        (5, 2, "failed"),
        (25, 3, "failed"),
        (105, 4, "failed"),
        (425, 5, "failed"),
        (500, None, "replayed"),
        (501, 6, "done"),
    ]
    assert all("(conflict) Code location: " in one.cause and "bad ticket" not in one.cause for one in found[:5])


async def test_a_wait_and_an_attempt_that_a_relay_lost(bench):
    await bench.process(withdrawal("r1"))
    bench.clock.later(minutes=2)
    with pytest.raises(ProcessEnded):
        await DeferredProcessor(dying(bench), 120).run_once()
    assert await outcomes(bench, "m-withdraws-r1") == [(1, "waiting"), (2, "begun")]
    await bench.run_deferred(minutes=3)
    await bench.process(registration(bench, "r1"))
    await bench.run_deferred(minutes=1)
    assert await outcomes(bench, "m-withdraws-r1") == [(1, "waiting"), (2, "lost"), (3, "waiting"), (4, "done")]


@pytest.mark.parametrize(("crashes", "last"), [(0, (1, "done")), (2, (3, "done")), (3, (None, "given_up"))])
async def test_attempts_that_a_worker_lost(bench, crashes, last):
    for _ in range(crashes):
        with pytest.raises(ProcessEnded):
            await Quarantine(dying(bench)).process([Delivery(ticket("a"), True)])
        bench.clock.later(seconds=10)
    await bench.process(ticket("a"), redelivered=True)
    lost = [(number + 1, "lost") for number in range(crashes)]
    assert await outcomes(bench, "m-a") == [(None, "redelivered"), *lost, last]


async def test_attempts_of_an_older_release_are_not_recorded(bench):
    """One message came before the upgrade, and an older process handled another beside the new ones."""
    await bench.process(ticket("a"), withdrawal("r1"))
    await change(bench.store, "INSERT INTO attempt_log_start VALUES (1)")
    await change(bench.store, "DELETE FROM attempt_log")
    assert await outcomes(bench, "m-a") == [(None, "not_recorded"), (None, "done")]
    assert await outcomes(bench, "m-withdraws-r1") == [(None, "not_recorded")]
