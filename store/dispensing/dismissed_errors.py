"""Close the open error of a rejected record whose prescription was never dispensed (rule 47).

A rejected record leaves an open error until the pharmacy corrects it. If there is nothing to correct, one of the pharmacy's
contacts can dismiss the error instead.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import Final

from store.contract import Transaction
from store.dispensing import error_subjects
from store.fields import read_one

NOT_DISPENSED: Final = "The pharmacy confirmed that the prescription was not dispensed."


@dataclass(frozen=True, slots=True)
class RejectedRecord:
    """A record with an open error."""

    error_id: int
    """The ID of the error."""
    seq: int
    """The message in which the record arrived."""
    dispenser: str
    """The pharmacy's number as the file had it. It is empty if it was itself invalid."""


async def load_rejected_record(tx: Transaction, error_id: int) -> RejectedRecord | None:
    """Return the record of an error, or None if that error is not open."""
    return await read_one(tx, RejectedRecord, "dismissed_errors.open_error", error_id=error_id)


async def close_error(
    tx: Transaction, record: RejectedRecord, *, pharmacy_number: str, contact: str, now: datetime
) -> bool:
    """Close a record's error, and store which contact did so. Return False if another transaction closed it first."""
    if not await tx.run("dismissed_errors.close", error_id=record.error_id, closed_at=now):
        return False
    await error_subjects.delete_of_errors(tx, [record.error_id])
    await tx.run(
        "submissions.insert_closing",
        seq=record.seq,
        dispenser=pharmacy_number,
        errors=1,
        administrator=contact,
        reason=NOT_DISPENSED,
        closed_at=now,
    )
    return True
