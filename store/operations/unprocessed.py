"""Find out which submissions have arrived but are not processed yet.

They are either in the backlog, a table in which they are queued by sender, or still in the broker. For the broker, each
queue has a watermark (``read_to``): everything that reached the queue before that time has been taken from it.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, format_db_timestamp, parse_optional_timestamp, parse_timestamp
from store.fields import build_from_row
from store.operations.clocks import is_from_future


@dataclass(frozen=True, slots=True)
class SenderBacklog:
    """The number, total size and oldest time of one sender's waiting messages from one queue."""

    queue: str
    sender: str
    count: int
    body_bytes: int
    oldest_at: datetime


@dataclass(frozen=True, slots=True)
class Received:
    """One message in the backlog."""

    sender: str
    message_id: str
    kind: str
    body_bytes: int
    received_at: datetime
    attempts: int
    ahead: int
    """The number of earlier messages of its sender that are still waiting."""


async def summarize_by_sender(tx: Transaction) -> list[SenderBacklog]:
    """Return a summary of each sender's backlog. The sender with the oldest message comes first."""
    return [
        build_from_row(SenderBacklog, row, count=row["number"], body_bytes=int(row["body_bytes"]))
        for row in await tx.rows("backlog.senders")
    ]


async def oldest_at(tx: Transaction) -> datetime | None:
    """Return when the oldest message was received, or None if none waits."""
    return parse_optional_timestamp((await tx.rows("backlog.oldest"))[0]["received_at"])


async def is_in_backlog(tx: Transaction, sender: str, message_id: str) -> bool:
    """Return whether this message waits."""
    return await tx.row("backlog.has", sender=sender, message_id=message_id) is not None


async def has_backlog_for(tx: Transaction, dispenser: str) -> bool:
    """Return whether one of a dispenser's submitters has anything but zero reports in the backlog."""
    return await tx.row("backlog.has_records_of", dispenser=dispenser) is not None


async def find_by_message_id(tx: Transaction, message_id: str) -> list[Received]:
    """Return the waiting messages with this ID, from any sender."""
    return [build_from_row(Received, row) for row in await tx.rows("backlog.with_id", message_id=message_id)]


async def set_watermark(tx: Transaction, queue: str, read_to: datetime) -> None:
    """Move a queue's watermark to this time."""
    await tx.run("backlog.mark", queue=queue, read_to=format_db_timestamp(read_to))


async def flag_held(tx: Transaction, queue: str, now: datetime) -> None:
    """Store that messages are waiting in a paused queue. The next move of its watermark clears that."""
    await tx.run("backlog.hold", queue=queue, read_to=format_db_timestamp(now))


async def find_unprocessed_start(tx: Transaction) -> tuple[datetime | None, bool]:
    """Return the time from which submissions may be unprocessed, and whether a pause is holding any back."""
    (row,) = await tx.rows("backlog.waiting")
    oldest_in_backlog, lowest_watermark, held_queue_count = row
    earliest = min(filter(None, (oldest_in_backlog, lowest_watermark)), default=None)
    return parse_optional_timestamp(earliest), bool(held_queue_count)


async def may_have_waiting_records(tx: Transaction, dispenser: str, cutoff: datetime) -> bool:
    """Return whether one of a dispenser's submitters has a backlog, or the broker has anything paused or from before a time."""
    _, is_paused = await find_unprocessed_start(tx)
    if is_paused or any(watermark < cutoff for watermark in (await load_watermarks(tx)).values()):
        return True
    return await tx.row("backlog.has_records_of", dispenser=dispenser) is not None


async def load_watermarks(tx: Transaction) -> dict[str, datetime]:
    """Return each queue's watermark. A queue that no worker has emptied yet is missing."""
    return {row["queue"]: parse_timestamp(row["read_to"]) for row in await tx.rows("backlog.marks")}


async def is_caught_up(tx: Transaction, cutoff: datetime, now: datetime | None = None) -> bool:
    """Return whether every submission that arrived before this time is processed, as far as we know.

    With ``now``, a time that a wrong clock has put in the future makes the answer False.
    """
    oldest_in_backlog = await oldest_at(tx)
    watermarks = list((await load_watermarks(tx)).values())
    if oldest_in_backlog:
        watermarks.append(oldest_in_backlog)
    if now and any(is_from_future(watermark, now) for watermark in watermarks):
        return False
    return all(watermark >= cutoff for watermark in watermarks)


async def are_workers_down(tx: Transaction, since: datetime) -> bool:
    """Return whether no worker has emptied any queue since this time. A backlog or a paused queue is no outage."""
    (row,) = await tx.rows("backlog.newest_mark")
    emptied_at = parse_optional_timestamp(row["read_to"])
    return emptied_at is not None and emptied_at < since
