"""Find out which submissions have arrived but are not processed yet.

They are either in the backlog, a table in which they are queued by sender, or still in the broker. The watermarks
here are *checkpoints*: the last time at which each submission queue was empty. ``store.operations.waiting`` covers all queues.
"""

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, parse_optional_timestamp, parse_timestamp
from store.fields import build_from_row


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
    await tx.run("backlog.mark", queue=queue, read_to=read_to)


async def flag_held(tx: Transaction, queue: str, now: datetime) -> None:
    """Store that messages are waiting in a paused queue. The next move of its watermark clears that."""
    await tx.run("backlog.hold", queue=queue, read_to=now)


async def load_watermarks(tx: Transaction) -> dict[str, datetime]:
    """Return each queue's watermark. A queue that no worker has emptied yet is missing."""
    return {row["queue"]: parse_timestamp(row["read_to"]) for row in await tx.rows("backlog.marks")}
