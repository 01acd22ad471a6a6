"""Process: a disk that is full, and a deferred message that ends the process each time."""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest

from messages.errors import StoreAway
from store.messaging import deferred
from tests.helpers.databases import Fault, FaultyStore
from tests.helpers.help_desk import ticket_acts
from tests.unit.workers.processing import ProcessorBench, bench, enveloped, threads, ticket, withdrawal
from workers.consumer.deferred import DeferredProcessor

__all__ = ["bench", "threads"]  # fixtures


@pytest.mark.long
async def test_a_full_disk_is_waited_for(bench: ProcessorBench) -> None:
    """While the store cannot grow nothing is committed and nothing is dead; with room again everything is done once."""
    batch = [ticket(f"t{number}", f"m{number}") for number in range(300)]
    await bench.process(ticket("before", "m-before"))
    (pages,) = bench.counted.rows("PRAGMA page_count")[0]
    await bench.store._writer.execute(f"PRAGMA max_page_count = {pages + 2}")
    with pytest.raises(StoreAway, match="SQLITE_FULL"):
        await bench.process(*batch)
    assert bench.counted.tickets() == ["before"]
    assert bench.counted.dead() == []
    await bench.store._writer.execute("PRAGMA max_page_count = 1000000")
    await bench.process(*batch)
    assert len(bench.counted.tickets()) == 301
    assert bench.counted.states() == {"done": 301}


async def test_a_deferred_message_that_ends_the_process_is_dead_after_its_lost_turns(bench: ProcessorBench) -> None:
    """Each lease that ran out is a turn whose process ended; the message is dead before it ends another."""
    await bench.process(withdrawal("unknown"))
    for _ in range(4):  # leased, and the process ended before the outcome
        bench.clock.later(hours=7)
        now = bench.clock.now
        await bench.store.write(partial(deferred.lease, now=now, leased_until=now + timedelta(minutes=2), limit=1))
    await bench.run_deferred(hours=7)
    assert bench.counted.states() == {"dead": 1}
    assert bench.counted.dead() == ["ends_the_process"]
    assert bench.answers() == [("waiting", "registration_unknown"), ("failed", "ends_the_process")]


async def test_a_retry_whose_commit_was_not_confirmed_takes_effect_once(bench: ProcessorBench) -> None:
    """The attempt has deferred the message again. It must not handle it after all, because the next attempt does."""
    await bench.process(enveloped(ticket_acts("T-1", actor="administrators@example.org")["answered"], "m-answer"))
    bench.clock.later(minutes=2)
    lease_and_commit = [None, Fault(StoreAway("The connection was lost."), committed=True)]
    relay = DeferredProcessor(replace(bench.processor, store=FaultyStore(bench.store, lease_and_commit)), 120)
    with pytest.raises(StoreAway):
        await relay.run_once()
    await bench.process(ticket("T-1"))

    await relay.run_once()

    assert bench.counted.number("SELECT count(*) FROM outbox WHERE channel = 'event' AND name = 'ticket.answered'") == 1
    assert bench.counted.number("SELECT count(*) FROM deferred") == 0
