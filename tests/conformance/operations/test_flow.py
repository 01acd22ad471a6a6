"""Processes say that they run and what they did. Several of them add to the same numbers."""

from datetime import UTC, datetime, timedelta

from store.contract import Store, Transaction
from store.operations import flow
from store.operations.flow import RETENTION, SlotCount, sum_by_outcome
from tests.helpers.running import process

NOW = datetime(2026, 11, 24, 15, 3, tzinfo=UTC)
SLOT = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)


async def test_numbers_of_all_processes_are_added(store: Store) -> None:
    """In steps of five minutes. What leaves is not counted as received."""

    async def unit(tx: Transaction) -> None:
        await flow.write_heartbeat(tx, process(NOW, "app1:1"), {("ticket.opened", "done"): 2, ("mail", "sent"): 9})
        await flow.write_heartbeat(
            tx, process(NOW, "app2:1"), {("ticket.opened", "done"): 3, ("unknown", "refused"): 1}
        )

    await store.write(unit)
    found = await store.read(lambda tx: flow.list_slot_counts(tx, since=NOW - timedelta(hours=1)))
    assert SlotCount(SLOT, "ticket.opened", "done", 5) in found
    assert sum_by_outcome(found) == {"done": 5, "refused": 1}
    assert [one.machine for one in await store.read(lambda tx: flow.list_processes(tx, since=NOW))] == [
        "app1:1",
        "app2:1",
    ]


async def test_old_numbers_and_old_processes_are_deleted(store: Store) -> None:
    """After eight days."""
    await store.write(lambda tx: flow.write_heartbeat(tx, process(NOW, "old:1"), {("ticket.opened", "done"): 2}))
    later = NOW + RETENTION + timedelta(minutes=5)
    await store.write(lambda tx: flow.write_heartbeat(tx, process(later), {}))
    assert await store.read(lambda tx: flow.list_slot_counts(tx, since=NOW - RETENTION)) == []
    assert [one.machine for one in await store.read(lambda tx: flow.list_processes(tx, since=NOW))] == ["app1:1"]
