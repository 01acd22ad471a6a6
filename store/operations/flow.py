"""Store the heartbeats of processes, and message counts in five-minute slots. Each process writes both every 30 seconds."""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from store.contract import Transaction, format_db_timestamp, parse_timestamp
from store.fields import build_from_row, run_with_attribute_parameters

SLOT: Final = timedelta(minutes=5)
RETENTION: Final = timedelta(days=8)
"""How long both are retained: a week, and one more day to compare with."""
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

type Counts = Mapping[tuple[str, str], int]
"""Message counts by kind and outcome. For outgoing messages, the kind is the channel: mail, event or answer."""


@dataclass(frozen=True, slots=True)
class Process:
    """The last heartbeat of one of our processes."""

    machine: str
    """The name of the process, as ``HOST:PID``."""
    roles: tuple[str, ...]
    version: str
    started_at: datetime
    seen_at: datetime
    """The time of the heartbeat."""
    queues: Mapping[str, datetime]
    """When the process last consumed each of its queues, or else when it started."""
    is_stopped: bool = False
    """Whether it said that it stops. A process that was killed only falls silent."""


@dataclass(frozen=True, slots=True)
class SlotCount:
    """How many messages of one kind had one outcome in the five minutes that begin at ``slot``."""

    slot: datetime
    kind: str
    outcome: str
    number: int


def find_slot(at: datetime, length: timedelta = SLOT) -> datetime:
    """Return the beginning of the slot that contains this time."""
    return at - (at - _EPOCH) % length


async def write_heartbeat(tx: Transaction, process: Process, counts: Counts) -> None:
    """Store that a process runs, and what it did since the last call. Delete what is too old."""
    now = process.seen_at
    slot = format_db_timestamp(find_slot(now))
    # In the order of the key, so that two processes on PostgreSQL never wait for each other.
    rows = [(slot, kind, outcome, number) for (kind, outcome), number in sorted(counts.items()) if number]
    # This upsert adds the numbers to those that the slot already has.
    await tx.insert_all("flow.add", rows)
    queues = json.dumps({name: format_db_timestamp(at) for name, at in process.queues.items()})
    stopped_at = now if process.is_stopped else None
    await run_with_attribute_parameters(
        tx, "flow.beat", process, roles=" ".join(process.roles), queues=queues, stopped_at=stopped_at
    )
    await tx.run("flow.forget", before=now - RETENTION)
    await tx.run("flow.forget_processes", before=now - RETENTION)


async def list_processes(tx: Transaction, *, since: datetime) -> Sequence[Process]:
    """Return the processes that ran since the given time. The newest comes first."""
    return [
        build_from_row(
            Process,
            row,
            roles=tuple(row["roles"].split()),
            queues={name: parse_timestamp(at) for name, at in json.loads(row["queues"]).items()},
            is_stopped=row["stopped_at"] == row["seen_at"],  # an older release may have written the row since
        )
        for row in await tx.rows("flow.processes", since=since)
    ]


async def list_slot_counts(tx: Transaction, *, since: datetime) -> Sequence[SlotCount]:
    """Return the message counts of each slot since this time, oldest first."""
    rows = await tx.rows("flow.since", since=since)
    return [SlotCount(parse_timestamp(slot), kind, outcome, number) for slot, kind, outcome, number in rows]


def sum_by_outcome(rows: Sequence[SlotCount]) -> Mapping[str, int]:
    """Return how many received messages had each outcome.

    A received message's kind has a dot, as in ``ticket.opened``, or is "unknown". Outgoing messages are counted under their
    channel, which has no dot.
    """
    counts: Counter[str] = Counter()
    for row in rows:
        if "." in row.kind or row.kind == "unknown":
            counts[row.outcome] += row.number
    return dict(counts)
