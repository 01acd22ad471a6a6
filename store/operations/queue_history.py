"""Keep the length and the wait of each queue in five-minute slots. A slot without a row was not measured."""

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from store.contract import Transaction, format_db_timestamp, parse_timestamp
from store.operations import queue_samples
from store.operations.flow import RETENTION, find_slot

ALL_QUEUES: Final = ""


class Peak(NamedTuple):
    """The greatest length and the longest wait of a queue in one slot."""

    slot: datetime
    queue: str
    message_count: int
    peaked_at: datetime
    """When the queue last had that length."""
    wait_seconds: int


class Throughput(NamedTuple):
    """How many messages were processed or rejected in one slot, and how many became dead letters."""

    slot: datetime
    finished: int
    failed: int


async def record(tx: Transaction, queues: Collection[str], now: datetime) -> None:
    """Add the latest samples of these queues, and their total if none is unknown. Delete what is too old."""
    samples = [
        (sample.queue, sample.message_count, sample.sampled_at, int(sample.wait.total_seconds()))
        for sample in (await queue_samples.load(tx)).values()
        if sample.queue in queues and sample.assess(now) != "unknown"
    ]
    if samples and len(samples) == len(queues):
        _, counts, times, waits = zip(*samples, strict=True)
        samples.append((ALL_QUEUES, sum(counts), max(times), max(waits)))
    rows = [
        (format_db_timestamp(find_slot(sampled_at)), queue, count, format_db_timestamp(sampled_at), wait_seconds)
        for queue, count, sampled_at, wait_seconds in samples
    ]
    await tx.insert_all("queue_history.add", sorted(rows))  # In the order of the key, two workers cannot deadlock.
    await tx.run("queue_history.forget", before=now - RETENTION)


async def list_peaks(tx: Transaction, *, since: datetime, queue: str | None = None) -> list[Peak]:
    """Return the slots of one queue, or of each, the oldest first."""
    if queue is None:
        rows = await tx.rows("queue_history.of_all", since=since)
    else:
        rows = await tx.rows("queue_history.of_queue", queue=queue, since=since)
    return [
        Peak(parse_timestamp(slot), name, count, parse_timestamp(peaked_at), wait_seconds)
        for slot, name, count, peaked_at, wait_seconds in rows
    ]


async def list_throughput(tx: Transaction, kinds: Sequence[str], *, since: datetime) -> list[Throughput]:
    """Return the slots in which messages of these types had an outcome."""
    rows = await tx.rows("queue_history.throughput", kinds=kinds, since=since)
    return [Throughput(parse_timestamp(slot), int(finished), int(failed)) for slot, finished, failed in rows]
