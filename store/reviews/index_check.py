"""Compare the dispensation records with their index by patient, in pages, and return the few that need a closer look."""

from collections.abc import AsyncIterator, Sequence
from typing import NamedTuple

from store.contract import Row, Transaction
from store.fill_rows import FillKey
from store.paging import SortColumn, count_rows, paged
from store.reviews import spans
from store.reviews.spans import Position
from store.reviews.treatments import PatientRecord

_PAGE_RECORDS = 2000
"""Comparing so many takes about 40 milliseconds."""
_FIRST_MESSAGE = Position(seq=1)
_ENTRY_ORDER = {
    "month": SortColumn("month", starts_after=-1),
    "patient_key": SortColumn("patient_key", starts_after=""),
    "dispenser": SortColumn("dispenser", starts_after=""),
    "prescription_number": SortColumn("prescription_number", starts_after=""),
    "filled_on": SortColumn("filled_on", starts_after=""),
    "fill_number": SortColumn("fill_number", starts_after=-1),
    "quantity": SortColumn("quantity", starts_after=""),
    "partial_fill": SortColumn("partial_fill", starts_after=-1),
}


class ComparedFills(NamedTuple):
    """One page of active records."""

    indexed_count: int
    """How many of them the index has under the patient key that is stored for their spelling of the name."""
    doubtful: Sequence[Row]
    """The others. SQL cannot compute a patient key, so one with an unusual spelling may still be in the index."""


async def compare_fills(tx: Transaction, *, upto: int) -> AsyncIterator[ComparedFills]:
    """Look up the active records of the messages up to ``upto`` in the index."""
    position = _FIRST_MESSAGE
    while position.seq <= upto:
        span = await spans.next_span(tx, position, upto=upto, limit=_PAGE_RECORDS)
        doubtful = await tx.rows("index_check.doubtful_fills", **span.parameters)
        (active,) = await tx.rows("index_check.active_fills", **span.parameters)
        yield ComparedFills(indexed_count=active["number"] - len(doubtful), doubtful=doubtful)
        position = span.end


async def count_entries(tx: Transaction) -> int:
    """Return the number of entries in the index."""
    return await count_rows(tx, "patient_records", page=_PAGE_RECORDS)


async def iter_doubtful_entries(tx: Transaction) -> AsyncIterator[Row]:
    """Yield the fill key and ``patient_key`` of each entry of the index that may have no active record of that patient."""
    async for page in paged(tx, "index_check.entries", page=_PAGE_RECORDS, after=_ENTRY_ORDER):
        for row in page:
            if not row["is_confirmed"]:
                yield row


async def load_entry(tx: Transaction, record: PatientRecord) -> PatientRecord | None:
    """Return what a search for the patient of a record finds in the index under the record's key."""
    key = FillKey._make(record.key)
    row = await tx.row("index_check.entry", month=record.month, patient_key=record.patient_key, **key._asdict())
    return None if row is None else PatientRecord._make(row)


async def load_fill(tx: Transaction, key: FillKey) -> Row | None:
    """Return a dispensation record with its ``state``."""
    return await tx.row("index_check.fill", **key._asdict())


async def has_unread_change(tx: Transaction, key: FillKey) -> bool:
    """Return whether the projection has yet to read a message that stored or changed this record."""
    return await tx.row("index_check.unread_change", **key._asdict()) is not None
