"""The history keeps each slot's peaks, leaves out what was not measured, and is bounded."""

from datetime import UTC, datetime, timedelta

from store.operations import flow, queue_history
from store.operations.queue_history import ALL_QUEUES, Peak, Throughput
from tests.helpers.running import process, sample_queue
from workers.infrastructure.heartbeat import Heartbeat

NOW = datetime(2026, 3, 2, 15, tzinfo=UTC)
MINUTE = timedelta(minutes=1)


async def beat(store, at, **queues):
    for name, (count, wait_seconds) in queues.items():
        await store.write(lambda tx: sample_queue(tx, at, name, count, wait_seconds))  # noqa: B023 - awaited at once
    await Heartbeat(store, lambda: at, "app:1", ["worker"], lambda: {"a": True, "b": True}).run_once()


def peaks(store, queue=None):
    return store.read(lambda tx: queue_history.list_peaks(tx, since=NOW, queue=queue))


async def test_a_slot_keeps_the_peaks_of_each_queue_and_of_their_total(store):
    await beat(store, NOW, a=(10, 5), b=(1, 2))
    await beat(store, NOW + MINUTE, a=(10, 65), b=(0, 0))
    await beat(store, NOW + 2 * MINUTE, a=(3, 20), b=(6, 9))
    assert await peaks(store, "a") == [Peak(NOW, "a", 10, NOW + MINUTE, 65)]
    assert await peaks(store, ALL_QUEUES) == [Peak(NOW, ALL_QUEUES, 11, NOW, 65)]


async def test_a_stale_sample_leaves_a_gap_also_in_the_total_and_old_slots_are_deleted(store):
    await beat(store, NOW, a=(0, 0), b=(4, 1))
    later = NOW + flow.RETENTION + flow.SLOT
    await beat(store, later, a=(0, 0))
    assert await peaks(store) == [Peak(later, "a", 0, later, 0)]


async def test_throughput_counts_the_final_outcomes_of_the_chosen_types(store):
    outcomes = {"done": 2, "refused": 1, "waiting": 40, "duplicate": 50, "dead": 4}
    counts = {("ticket.opened", outcome): number for outcome, number in outcomes.items()} | {("mail", "sent"): 90}
    await store.write(lambda tx: flow.write_heartbeat(tx, process(NOW), counts))
    found = await store.read(lambda tx: queue_history.list_throughput(tx, ["ticket.opened"], since=NOW))
    assert found == [Throughput(NOW, 3, 4)]
