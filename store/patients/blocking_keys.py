"""Store the blocking keys by which records of possibly the same patient are found (rules 85 and 117).

A blocking key (a "clue" in the schema) is a keyed hash of a value such as an ID number or a phone number. Patients who
share one are compared with each other.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from store.contract import Row, Transaction
from store.reviews.spans import Span


class BlockingKey(NamedTuple):
    """A blocking key, and the patient whose record had it."""

    clue: str
    """The keyed hash."""
    holder: str
    """The patient key of the record."""
    zip: str


async def load_span_records(tx: Transaction, span: Span) -> Sequence[Row]:
    """Return the key, the patient and the original text of each active record in a range of the record stream."""
    return await tx.rows("clues.records", **span.parameters)


async def add_blocking_keys(tx: Transaction, blocking_keys: Iterable[BlockingKey]) -> None:
    """Store blocking keys. Those that exist stay as they are."""
    # Slicing makes plain tuples, which the database drivers read faster.
    await tx.insert_all("clues.add", sorted(blocking_key[:] for blocking_key in blocking_keys))


async def load_holders(tx: Transaction, hashes: Iterable[str]) -> Sequence[BlockingKey]:
    """Return the stored blocking keys with these hashes: one for each patient and ZIP code that had the value."""
    return [BlockingKey._make(row) for row in await tx.rows("clues.holders", clues={*hashes})]
