"""Give the records of earlier releases their current patient keys, and store how far that job has come.

Earlier releases normalized names and species differently, so after an upgrade a background job reads the records in the
order of their messages. It moves them in the projection, the derived table that lists records by patient key and month.
In the functions below, ``was`` and ``becomes`` are the old and the new patient key.
"""

from collections.abc import Sequence

from store.contract import Row, Transaction, Value
from store.fill_rows import FillKey
from store.reviews.spans import Span
from store.reviews.treatments import to_month_number


async def has_former_names(tx: Transaction) -> bool:
    """Return whether records may still be stored under the keys that release 0.1.0 computed from their names."""
    return await tx.row("rekeying.has_former_names") is not None


async def save_progress(tx: Transaction, upto: int, *, is_last: bool) -> None:
    """Store that the records up to message ``upto`` have their current keys. With ``is_last``, the job is done."""
    await tx.run("rekeying.pass_to", upto=upto)
    if is_last:
        await tx.run("rekeying.finish")


async def load_rekeying_records(tx: Transaction, span: Span) -> Sequence[Row]:
    """Return the records that the messages in a range added or replaced, each with its patient and original text."""
    return await tx.rows("rekeying.records", **span.parameters)


async def update_species(tx: Transaction, row: Row, *, species: str, marks: str) -> bool:
    """Store a record's corrected species and flags (``marks``). Return False if it has changed since it was read."""
    return await tx.run("rekeying.note_species", **_record(row), seq=row["seq"], species=species, marks=marks) == 1


async def move_with_duty(tx: Transaction, row: Row, *, was: str, becomes: str, has_duty: int) -> None:
    """Move a record to another patient key, and set whether it obliges its prescriber to review the patient's history."""
    month = to_month_number(row["filled_on"])
    await tx.run("rekeying.move_with_duty", **_record(row), was=was, becomes=becomes, month=month, has_duty=has_duty)


async def move(tx: Transaction, row: Row, *, was: str, becomes: str, is_animal: bool) -> None:
    """Move a record to another patient key, if the projection has it. An animal's record loses its duty to review."""
    columns = {"month": to_month_number(row["filled_on"]), "is_person": int(not is_animal)}
    await tx.run("rekeying.move", **_record(row), was=was, becomes=becomes, **columns)


def _record(row: Row) -> dict[str, Value]:
    """Return the key of the fill in a row, as statement parameters."""
    return {name: row[name] for name in FillKey._fields}
