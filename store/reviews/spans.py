"""Cut the stream of records into spans of bounded size. A span may begin and end inside a large message."""

from __future__ import annotations

import json
from typing import Literal, NamedTuple

from store.contract import Transaction, Value

_Job = Literal["proposals", "patient_keys"]


class Position(NamedTuple):
    """A place in the order of message, birth date and prescription number. ``Position(seq)`` is the start of a message."""

    seq: int
    born_on: str = ""
    number: str = ""


class Span(NamedTuple):
    """The records from ``start`` to just before ``end``."""

    start: Position
    end: Position

    @property
    def upto(self) -> int:
        """Return the last message that is complete at the end."""
        return self.end.seq - 1

    @property
    def parameters(self) -> dict[str, Value]:
        """Return the bounds as statements name them."""
        names = ("from_seq", "from_born_on", "from_number", "to_seq", "to_born_on", "to_number")
        return dict(zip(names, (*self.start, *self.end), strict=True))


async def next_span(tx: Transaction, start: Position, *, upto: int, limit: int) -> Span:
    """Return a span with about ``limit`` records at most, and as many earlier versions and reviews. It is empty after ``upto``.

    It splits a message or a birth date only if that alone is too large, because the records of a person are best judged together.
    """
    if start.seq > upto:
        return Span(start, start)
    row = await tx.row("spans.end", seq=start.seq, born_on=start.born_on, upto=upto, limit=limit)
    seq, born_on = (upto + 1, "") if row is None else row
    if seq != start.seq:
        return Span(start, Position(seq))
    if born_on != start.born_on:
        return Span(start, Position(seq, born_on))
    if row := await tx.row("spans.end_in_birth_date", **start._asdict(), skipped=limit - 1):
        return Span(start, Position(seq, born_on, row["prescription_number"]))
    return Span(start, Position(seq, born_on + "0"))  # This sorts between the birth date and the next one.


async def position(tx: Transaction, job: _Job) -> Position:
    """Return where a job goes on. A process of an earlier release may have moved it, by whole messages."""
    (row,) = await tx.rows("spans.position", job=job)  # The migration makes the row.
    stored = Position(*json.loads(row["resumes_at"]))
    return stored if stored.seq == row["passed_seq"] + 1 else Position(row["passed_seq"] + 1)


async def move_to(tx: Transaction, job: _Job, end: Position) -> None:
    """Store that a job has done everything before this position."""
    await tx.run("spans.move_to", job=job, passed_seq=end.seq - 1, resumes_at=json.dumps(end))
