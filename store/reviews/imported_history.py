"""Queue the patients of an import for a recount, so that the projection can work on it without holding up today's fills.

A *batch* is a message of ``pmp import`` that stores or voids fills, or stores reviews. The projection does not recount a batch's
patients at once. It queues each with the first day to recount, and takes up that queue after the patients with new fills. A
queued patient who gets a new fill joins those.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import date

from store.contract import Row, Transaction
from store.reviews.treatments import RecountMark

_NO_MARKS = 0
"""Each new fill adds a mark to its patient, and patients with marks are recounted first."""


async def load_batch_seqs(tx: Transaction, *, after: int, limit: int) -> list[int]:
    """Return the sequence numbers of the next batches."""
    return [row["seq"] for row in await tx.rows("imported_history.batches", after=after, limit=limit)]


async def find_next_submission(tx: Transaction, *, first: int, upto: int) -> int | None:
    """Return the sequence number of the first message from ``first`` to ``upto`` that may have a pharmacy's records."""
    row = await tx.row("imported_history.next_submission", first=first, upto=upto)
    return None if row is None else int(row["seq"])


async def load_by_birth_dates(tx: Transaction, days: Collection[str], *, after: int, upto: int) -> Sequence[Row]:
    """Return the records that the batches in a range changed for people born on these days, as a ``Page`` has them."""
    return await tx.rows("imported_history.born_on", born_on_days=sorted(days), after=after, upto=upto)


async def queue_patients(tx: Transaction, days: Mapping[str, str]) -> None:
    """Queue patient keys, each with the first day to recount. Only the projection may call this, between two of its recounts."""
    # Without marks, an empty day would list the patient for the catch-up, which comes last.
    rows = [(key, _NO_MARKS, first_day or date.min.isoformat()) for key, first_day in sorted(days.items())]
    await tx.insert_all("imported_history.queue_patient", rows)


async def load_queued(tx: Transaction, *, limit: int) -> list[RecountMark]:
    """Return some of the patients whom an import has queued."""
    return [RecountMark._make(row) for row in await tx.rows("imported_history.queued", limit=limit)]


async def load_queued_days(tx: Transaction, keys: Collection[str]) -> dict[str, str]:
    """Return the first day to recount for each of these patient keys that is queued."""
    rows = await tx.rows("imported_history.queued_among", keys=sorted(keys)) if keys else ()
    return {row["patient_key"]: row["since_on"] for row in rows}
