"""Store who had which identity number or phone number, as keyed hashes (rules 85, 117)."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from store.contract import Row, Transaction
from store.reviews.spans import Span


class Clue(NamedTuple):
    """A keyed hash, and the patient key and ZIP code of a record that had it."""

    clue: str
    holder: str
    zip: str


async def records_in(tx: Transaction, span: Span) -> Sequence[Row]:
    """Return the active records of a span."""
    return await tx.rows("clues.records", **span.parameters)


async def add(tx: Transaction, found: Iterable[Clue]) -> None:
    """Store clues. Those that exist stay as they are."""
    await tx.insert_all("clues.add", sorted(one[:] for one in found))


async def holders(tx: Transaction, clues: Iterable[str]) -> Sequence[Clue]:
    """Return everybody who had one of these clues."""
    return [Clue._make(row) for row in await tx.rows("clues.holders", clues=json.dumps(sorted(clues)))]
