"""A store in which everything runs: live processes, and every sweep in time."""

from collections.abc import Iterable
from datetime import datetime, timedelta

from handlers.program.policy import Policy
from handlers.sweeps import IntervalSweep, sweeps
from store.contract import Transaction, format_db_timestamp
from store.dispensing import drug_changes, drugs
from store.dispensing.drugs import Drug, DrugEntry, DrugTableContents
from store.operations import flow, queue_samples
from store.operations.flow import Process
from workers.broker.topology import plan_topology

QUEUES = [queue.name for queue in plan_topology().queues]
ROLES = ("worker", "relay", "scheduler")


def process(
    now: datetime, machine: str = "app1:1", *, roles: tuple[str, ...] = ROLES, queue: str = "pmp.ticket"
) -> Process:
    """A process that wrote just now."""
    return Process(machine, roles, "0.1.0", now, now, {queue: now} if "worker" in roles else {})


async def sample_queue(tx: Transaction, now: datetime, queue: str, count: int = 0, wait_seconds: int = 0) -> None:
    """Store what a worker has just seen of a queue."""
    watermark = now - timedelta(seconds=wait_seconds)
    await queue_samples.put(tx, queue, message_count=count, watermark=watermark, sampled_at=now)


async def load_as_directory(tx: Transaction, products: Iterable[Drug], now: datetime) -> None:
    """Store made-up drugs as if the FDA's directory listed them."""
    before = await drugs.load_contents(tx)
    loaded = {drug.ndc: DrugEntry(drug, "directory", format_db_timestamp(now)) for drug in products}
    after = DrugTableContents(before.entries | loaded, before.covered, others=before.others)
    assert await drug_changes.write_changes(tx, drug_changes.compute_changes(before, after), now=now)


async def runs_well(tx: Transaction, now: datetime, waiting: dict[str, tuple[int, int]] | None = None) -> None:
    """Nothing needs a person. ``waiting`` has the length and the wait in seconds of the queues that are not empty."""
    await flow.write_heartbeat(tx, process(now), {("ticket.opened", "done"): 3})
    for queue in QUEUES:
        await sample_queue(tx, now, queue, *(waiting or {}).get(queue, ()))
    await load_as_directory(tx, [Drug("999010099", "Made-up", "V", "", "over_48_hours", for_animals=True)], now)
    at, today = format_db_timestamp(now), Policy().local_date(now).isoformat()
    for name, sweep in sweeps().items():
        if isinstance(sweep, IntervalSweep):
            await tx.run("sweeps.claim_slot", sweep=name, slot=at, ran_at=at, ran_by="app1:1", unbelievable=at)
        else:
            await tx.run("sweeps.claim", sweep=name, for_date=today, ran_at=at, ran_by="app1:1")
