"""Store how far the projection has read the records and reviews.

It reads in the order of the inbox's numbers. A record has the number of the message that brought it. An earlier version has the
number of the message that replaced it. So both are found by ranges of numbers. Two cases need care.

PostgreSQL may commit a smaller number after a greater one. So we note the newest number and the transactions that run at that
moment (``Horizon``). Messages up to this number are read when these transactions have ended.

A message may take effect long after it was received, because it waited or was replayed. Such a number is noted and read later.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Row, Transaction, as_text
from store.fill_rows import RecordKey
from store.reviews.reviews import Review, review_from_row
from store.reviews.spans import Span


@dataclass(frozen=True, slots=True)
class Progress:
    """The last message that was read, the policy's numbers, and the last message of a running rebuild.

    ``turn`` counts the writes of all processes. Records of messages up to ``begun_seq`` may be stored already.
    """

    passed_seq: int
    numbers: str
    rebuild_to: int | None
    turn: int
    begun_seq: int

    @property
    def rebuild_percent(self) -> int | None:
        """Return how much of a rebuild is read; None if there is no rebuild."""
        return None if self.rebuild_to is None else min(100 * self.passed_seq // max(self.rebuild_to, 1), 100)


@dataclass(frozen=True, slots=True)
class Horizon:
    """The newest message, and the transactions that ran at that moment. When they have ended, no older message can appear."""

    seq: int = 0
    writers: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Page:
    """The records and reviews that some messages changed, and those messages that may take effect later."""

    upto: int
    records: Sequence[Row]
    reviews: Sequence[Review]
    late: Sequence[int]


async def progress(tx: Transaction) -> Progress:
    """Return how far the projection has read."""
    (row,) = await tx.rows("stream.progress")  # The migration makes the row.
    return Progress(*row)


async def lease(tx: Transaction, *, leased_by: str, now: datetime, leased_until: datetime) -> bool:
    """Reserve the projection for one process, or extend its lease. Return False if another process has it."""
    values = {"leased_by": leased_by, "now": as_text(now), "leased_until": as_text(leased_until)}
    return await tx.run("stream.lease", **values) == 1


async def horizon(tx: Transaction) -> Horizon:
    """Return the newest message, and the transactions that may still add an older one. The order of these two queries matters."""
    (newest,) = await tx.rows("stream.newest")
    return Horizon(newest["seq"], frozenset(row["writer"] for row in await tx.rows("stream.writers")))


async def page_of(tx: Transaction, span: Span) -> Page:
    """Return the records that a span changed, and the reviews of the messages that it completes."""
    after, last = span.start.seq - 1, span.upto
    records = await tx.rows("stream.changed", **span.parameters)
    found = [review_from_row(row) for row in await tx.rows("stream.reviews", after=after, upto=last)]
    late = await tx.rows("stream.without_effect", after=after, upto=last)
    return Page(last, records, found, [row["seq"] for row in late])


async def versions(tx: Transaction, keys: Iterable[RecordKey]) -> Sequence[Row]:
    """Return the earlier versions of these records."""
    return await tx.rows("stream.versions", keys=json.dumps(sorted(keys)))


async def take_turn(tx: Transaction, turn: int) -> bool:
    """Begin to write. Return False if another process has written since this turn: then what we read before is old."""
    return await tx.run("stream.take_turn", turn=turn) == 1


async def begin_to(tx: Transaction, upto: int) -> None:
    """Store that records of messages up to ``upto`` may exist from now on."""
    await tx.run("stream.begin_to", upto=upto)


async def pass_to(tx: Transaction, upto: int, *, late: Sequence[int]) -> None:
    """Store that all messages up to ``upto`` are read, except the late ones."""
    await tx.run("stream.pass_to", upto=upto)
    await tx.insert_all("stream.keep_late", [(seq,) for seq in late])
    await tx.run("unread.forget_read")


async def late(tx: Transaction, *, most: int) -> list[int]:
    """Return late messages that have an outcome now."""
    return [row["seq"] for row in await tx.rows("stream.late", most=most)]


async def forget_late(tx: Transaction, seq: int) -> None:
    """Store that a late message is read."""
    await tx.run("stream.forget_late", seq=seq)
    await tx.run("unread.forget_read")


async def begin_again(tx: Transaction) -> None:
    """Start to read all records again. The projection first deletes the old ones.

    Treatments, missed reviews and alerts stay until their patients are counted again.
    """
    await tx.run("stream.forget_every_late")
    await tx.run("stream.begin_again")


async def finish_rebuild(tx: Transaction) -> None:
    """Store that all records were read again."""
    await tx.run("stream.finish_rebuild")
