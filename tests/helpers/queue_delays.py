"""Store the samples that running workers would, and run a job as the scheduler does."""

from datetime import datetime, timedelta

from handlers.sweeps import sweeps
from store.contract import Store, format_db_timestamp
from store.operations import queue_samples
from tests.helpers.databases import change
from workers.broker.topology import plan_topology
from workers.scheduler.scheduler import Scheduler


async def sample_queues(
    store: Store, now: datetime, behind: dict[str, datetime] | None = None, *, after_outage: bool = False
) -> None:
    """Sample all queues. ``behind`` has the watermarks of those with messages. By default, no outage is recent."""
    behind = behind or {}

    async def write(tx):
        for queue in plan_topology().queues:
            count, watermark = int(queue.name in behind), behind.get(queue.name, now)
            await queue_samples.put(tx, queue.name, message_count=count, watermark=watermark, sampled_at=now)

    await store.write(write)
    if not after_outage:
        await change(
            store, f"UPDATE queue_samples SET sampled_since = '{format_db_timestamp(now - timedelta(days=365))}'"
        )


async def poll(bench, job, now, behind=None, *, after_outage=False, **options):
    """Let a new scheduler look at one job, and return whether it ran."""
    bench.now = now
    await sample_queues(bench.store, now, behind, after_outage=after_outage)
    scheduler = Scheduler(bench.store, bench.programme, lambda: now, "one")
    return bool(await scheduler.run_due(only=[sweeps()[job]], **options))
