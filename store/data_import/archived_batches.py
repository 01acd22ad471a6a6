"""Order the batches of archived ASAP files that are imported with one extract time (rule 49)."""

from collections.abc import Collection
from dataclasses import dataclass

from store.contract import Transaction


@dataclass(frozen=True, slots=True)
class ArchivedBatch:
    """A batch whose file was created at another time than its extract."""

    seq: int
    extracted_at: str
    """The ``reported_at`` of its rows."""
    created_at: str
    """The time in its file's header."""


async def insert(tx: Transaction, batch: ArchivedBatch) -> None:
    """Store a batch."""
    await tx.run("archived_batches.insert", seq=batch.seq, extracted_at=batch.extracted_at, created_at=batch.created_at)


async def is_overtaken(tx: Transaction, batch: ArchivedBatch) -> bool:
    """Return whether a later file of the same extract has been imported already."""
    return (
        await tx.row("archived_batches.next", extracted_at=batch.extracted_at, created_at=batch.created_at) is not None
    )


async def select_later(tx: Transaction, batch: ArchivedBatch, seqs: Collection[int]) -> set[int]:
    """Return those of these messages that contained a later file of the same extract."""
    rows = await tx.rows("archived_batches.times", seqs=sorted(seqs))
    return {
        row["seq"] for row in rows if row["extracted_at"] == batch.extracted_at and row["created_at"] > batch.created_at
    }
