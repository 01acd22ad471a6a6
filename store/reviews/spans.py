"""Cut the stream of dispensation records into spans of bounded size, so that background jobs work in short steps.

The stream is ordered by ``seq``, the sequence number of the message that brought a record, then by the patient's birth
date, and then by prescription number. A span may begin and end inside a large message.
"""

import json
from typing import Literal, NamedTuple

from store.contract import Transaction, Value

Job = Literal["proposals", "earlier_proposals", "patient_keys"]
"""The search for duplicate patients, its part in the catch-up, and the job that updates the patient keys of stored records."""


class Position(NamedTuple):
    """A place in the order of message, birth date and prescription number. ``Position(seq)`` is the start of a message."""

    seq: int
    born_on: str = ""
    number: str = ""
    """The prescription number."""


class Span(NamedTuple):
    """The records from ``start`` to just before ``end``."""

    start: Position
    end: Position

    @property
    def upto(self) -> int:
        """Return the last message that lies completely before the end."""
        return self.end.seq - 1

    @property
    def parameters(self) -> dict[str, Value]:
        """Return the bounds as parameters for SQL statements."""
        names = ("from_seq", "from_born_on", "from_number", "to_seq", "to_born_on", "to_number")
        return dict(zip(names, (*self.start, *self.end), strict=True))


async def next_span(tx: Transaction, start: Position, *, upto: int, limit: int) -> Span:
    """Return the span from ``start`` that has about ``limit`` records at most, and as many earlier versions and reviews.

    It does not reach past message ``upto``. It splits a message or a birth date only if that alone is too large, because the
    records of one person are best evaluated together.
    """
    if start.seq > upto:
        return Span(start, start)
    # This is the first position that would exceed the limit. There is none if everything that remains fits.
    overflow = await tx.row("spans.end", seq=start.seq, born_on=start.born_on, upto=upto, limit=limit)
    seq, born_on = (upto + 1, "") if overflow is None else overflow
    if seq != start.seq:
        return Span(start, Position(seq))
    if born_on != start.born_on:
        return Span(start, Position(seq, born_on))
    # One birth date alone is too large, so the span ends at a prescription number within it.
    if row := await tx.row("spans.end_in_birth_date", **start._asdict(), skipped=limit - 1):
        return Span(start, Position(seq, born_on, row["prescription_number"]))
    return Span(start, Position(seq, born_on + "0"))  # This sorts between the birth date and the next one.


async def position(tx: Transaction, job: Job) -> Position:
    """Return the position at which a job resumes."""
    (row,) = await tx.rows("spans.position", job=job)  # The migration creates the row.
    stored = Position(*json.loads(row["resumes_at"]))
    next_seq = row["passed_seq"] + 1
    # A process of an earlier release advances only ``passed_seq``, by whole messages. The stored position is then stale.
    return stored if stored.seq == next_seq else Position(next_seq)


async def save_position(tx: Transaction, job: Job, end: Position) -> None:
    """Store that a job has done everything before this position."""
    await tx.run("spans.move_to", job=job, passed_seq=end.seq - 1, resumes_at=end)
