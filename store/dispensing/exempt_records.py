"""Find the stored records whose exemption may have changed, and change their marks (rule 43)."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Final

from store.contract import Row, Transaction
from store.fields import build_from_row
from store.fill_rows import FillKey

_PAGE_RECORDS: Final = 500
"""So many records are read at once, with their original text."""


@dataclass(frozen=True, slots=True)
class ShortenedExemption:
    """An exemption whose records have not been checked since its end was moved."""

    no: int
    number: str
    """A current number of its dispenser."""
    reason: str
    to_on: str


@dataclass(frozen=True, slots=True)
class ChangedExemption(ShortenedExemption):
    """An exemption whose records have not been checked since it was declared, or since its end was moved either way."""

    from_on: str
    is_shortened: bool
    is_repair: bool
    """Whether the check only repairs the marks that an earlier release left."""


async def load_changed_exemptions(tx: Transaction) -> Sequence[ChangedExemption]:
    """Return the exemptions whose records must be checked. A shortened one comes before any repair."""
    return [build_from_row(ChangedExemption, row) for row in await tx.rows("exempt_records.changed")]


async def finish_exemption(tx: Transaction, exemption: ShortenedExemption) -> None:
    """Store that an exemption's records were checked, unless its end was moved again meanwhile."""
    await tx.run("exempt_records.finish", no=exemption.no, to_on=exemption.to_on)


async def page_active(tx: Transaction, number: str) -> AsyncIterator[Sequence[Row]]:
    """Yield the active records under a number, page by page."""
    after = ""
    while upto := await _find_page_end(tx, number, after):
        yield await tx.rows("exempt_records.active", dispenser=number, after=after, upto=upto)
        after = upto


async def _find_page_end(tx: Transaction, number: str, after: str) -> str:
    (row,) = await tx.rows("exempt_records.page_end", dispenser=number, after=after, limit=_PAGE_RECORDS)
    return row["prescription_number"] or ""


async def set_marks(tx: Transaction, row: Row, marks: str) -> bool:
    """Replace the marks of a record. Return False if the record has changed since it was read."""
    key = {name: row[name] for name in FillKey._fields}
    return await tx.run("exempt_records.set_marks", **key, seq=row["seq"], was=row["marks"], marks=marks) == 1
