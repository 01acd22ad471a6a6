"""Store how far the records of earlier releases were given their present patient keys, and move them."""

from __future__ import annotations

from collections.abc import Sequence

from store.contract import Row, Transaction, Value
from store.fill_rows import FillKey
from store.reviews.spans import Span
from store.reviews.treatments import month_of


async def passed(tx: Transaction) -> int | None:
    """Return the last message whose records have their present keys; None if all have."""
    row = await tx.row("rekeying.passed")
    return None if row is None else int(row["passed_seq"])


async def has_former_names(tx: Transaction) -> bool:
    """Return whether records may stand under the keys that release 0.1.0 made of their names."""
    return await tx.row("rekeying.has_former_names") is not None


async def pass_to(tx: Transaction, upto: int, *, is_last: bool) -> None:
    """Store that the records up to this message have their present keys."""
    await tx.run("rekeying.pass_to", upto=upto)
    if is_last:
        await tx.run("rekeying.finish")


async def records_in(tx: Transaction, span: Span) -> Sequence[Row]:
    """Return the records that a span brought or replaced."""
    return await tx.rows("rekeying.records", **span.parameters)


async def note_species(tx: Transaction, row: Row, *, species: str, marks: str) -> bool:
    """Store another species of a record. Return False if the record has changed since it was read."""
    return await tx.run("rekeying.note_species", **_record(row), seq=row["seq"], species=species, marks=marks) == 1


async def move_with_duty(tx: Transaction, row: Row, *, was: str, becomes: str, has_duty: int) -> None:
    """Move a record like ``move``, and replace its duty."""
    month = month_of(row["filled_on"])
    await tx.run("rekeying.move_with_duty", **_record(row), was=was, becomes=becomes, month=month, has_duty=has_duty)


async def move(tx: Transaction, row: Row, *, was: str, becomes: str, is_animal: bool) -> None:
    """Put a record under another patient key, if the projection has it."""
    more = {"month": month_of(row["filled_on"]), "is_person": int(not is_animal)}
    await tx.run("rekeying.move", **_record(row), was=was, becomes=becomes, **more)


def _record(row: Row) -> dict[str, Value]:
    return {name: row[name] for name in FillKey._fields}
