"""Store what goes through the system, and which processes run. Each process writes both every 30 seconds."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from store.contract import Transaction, as_moment, as_text
from store.fields import read, run_with

SLOT: Final = timedelta(minutes=5)
KEPT: Final = timedelta(days=8)
"""A week, and a day to compare with."""

Counts = Mapping[tuple[str, str], int]
"""Numbers by kind and outcome. Of what leaves, the kind is the channel: mail, event or answer."""


@dataclass(frozen=True, slots=True)
class Process:
    """A process of ours. ``queues`` has for each queue when the process last consumed it; at first the time of its start."""

    machine: str
    roles: tuple[str, ...]
    version: str
    started_at: datetime
    seen_at: datetime
    queues: Mapping[str, datetime]
    is_stopped: bool = False
    """Whether it said that it stops. A process that was killed only falls silent."""


@dataclass(frozen=True, slots=True)
class Passed:
    """How many messages of a kind had an outcome within five minutes."""

    slot: datetime
    kind: str
    outcome: str
    number: int


async def beat(tx: Transaction, process: Process, counts: Counts) -> None:
    """Store that a process runs, and what it did since the last call. Delete what is too old."""
    now = process.seen_at
    slot = as_text(now - (now - datetime(1970, 1, 1, tzinfo=UTC)) % SLOT)
    # In the order of the key, so that two processes on PostgreSQL never wait for each other.
    rows = [(slot, kind, outcome, number) for (kind, outcome), number in sorted(counts.items()) if number]
    await tx.insert_all("flow.add", rows)
    queues = json.dumps({name: as_text(at) for name, at in process.queues.items()})
    stopped_at = now if process.is_stopped else None
    await run_with(tx, "flow.beat", process, roles=" ".join(process.roles), queues=queues, stopped_at=stopped_at)
    await tx.run("flow.forget", before=as_text(now - KEPT))
    await tx.run("flow.forget_processes", before=as_text(now - KEPT))


async def processes(tx: Transaction, *, since: datetime) -> Sequence[Process]:
    """Return the processes that ran since a moment. The newest comes first."""
    return [
        read(
            Process,
            row,
            roles=tuple(row["roles"].split()),
            queues={name: as_moment(at) for name, at in json.loads(row["queues"]).items()},
            is_stopped=row["stopped_at"] == row["seen_at"],  # an older release may have written the row since
        )
        for row in await tx.rows("flow.processes", since=as_text(since))
    ]


async def passed(tx: Transaction, *, since: datetime) -> Sequence[Passed]:
    """Return what went through since a moment, oldest first."""
    return [read(Passed, row) for row in await tx.rows("flow.since", since=as_text(since))]


def totals(rows: Sequence[Passed]) -> Mapping[str, int]:
    """Return how many received messages had each outcome. Kinds of messages have a dot, channels have none."""
    found: Counter[str] = Counter()
    for row in rows:
        if "." in row.kind or row.kind == "unknown":
            found[row.outcome] += row.number
    return dict(found)
