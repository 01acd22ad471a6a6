"""Store how far the records of release 0.1.0 were given their present patient keys, and move them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from store.contract import Row, Transaction, Value
from store.reviews.spans import Span
from store.reviews.treatments import month_of

_RECORD: Final = ("dispenser", "prescription_number", "filled_on", "fill_number", "quantity", "partial_fill")


async def passed(tx: Transaction) -> int | None:
    """Return the last message whose records have their present keys; None if all have."""
    row = await tx.row("rekeying.passed")
    return None if row is None else int(row["passed_seq"])


async def pass_to(tx: Transaction, upto: int, *, is_last: bool) -> None:
    """Store that the records up to this message have their present keys."""
    await tx.run("rekeying.pass_to", upto=upto)
    if is_last:
        await tx.run("rekeying.finish")


async def records_in(tx: Transaction, span: Span) -> Sequence[Row]:
    """Return the records that a span brought or replaced."""
    return await tx.rows("rekeying.records", **span.parameters)


async def note_animal(tx: Transaction, row: Row) -> bool:
    """Store that the patient of a record is an animal. Return False if the record has changed since it was read."""
    return await tx.run("rekeying.note_animal", **_record(row), seq=row["seq"]) == 1


async def move(tx: Transaction, row: Row, *, was: str, becomes: str, is_animal: bool) -> None:
    """Put a record under another patient key, if the projection has it."""
    more = {"month": month_of(row["filled_on"]), "is_person": int(not is_animal)}
    await tx.run("rekeying.move", **_record(row), was=was, becomes=becomes, **more)


def _record(row: Row) -> dict[str, Value]:
    return {name: row[name] for name in _RECORD}
