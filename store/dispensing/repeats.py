"""Read the stored files and records that a pharmacy may be sending for a second time (rule 48)."""

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from store.contract import Transaction
from store.dispensing.order import MessageStamp
from store.fields import build_from_row, read_one
from store.fill_rows import RecordKey, read_fill_key


@dataclass(frozen=True, slots=True)
class FirstAttempt:
    """The message that first contained a transaction, and the creation time that was stored for it (rule 49)."""

    seq: int
    created_at: str


@dataclass(frozen=True, slots=True)
class Attempt:
    """A submission under some transaction number: a file with any verdict, or its void."""

    seq: int
    verdict: str
    created_at: str
    content_digest: str


class RecordVersion(NamedTuple):
    """When and how a record got its current content.

    Args:
        reported_at: The time of the transaction (rule 49).
        is_revision: Whether it was sent as a revision, and not as a new record.
        is_first: Whether its key had no earlier version. This orders the records of one transaction.
        is_unmatched: Whether its fill began as a revision, which may have corrected the number of another fill.
        may_have_begun_as_new: Whether a rejected record of unknown status came before that revision.
    """

    reported_at: str = ""
    is_revision: bool = False
    is_first: bool = True
    is_unmatched: bool = False
    may_have_begun_as_new: bool = False

    @property
    def order(self) -> tuple[str, bool, bool]:
        """The sort key, oldest first. In one transaction, a key's first version is oldest if new, and newest if a revision."""
        return self.reported_at, self.is_revision or not self.is_first, self.is_revision and self.is_first

    def revises(self, other: RecordVersion) -> bool:
        """Return whether this is a revision that was made after another record."""
        return self.is_revision and self.order > other.order


async def find_first_attempt(
    tx: Transaction, sender: str, transaction_control: str, *, content_digest: str, contact: str
) -> FirstAttempt | None:
    """Return a sender's first submission with this transaction control number and content hash, or None.

    ``contact`` is the person who uploaded the file, if any, and must be the same too.
    """
    return await read_one(
        tx,
        FirstAttempt,
        "repeats.first_attempt",
        sender=sender,
        transaction_control=transaction_control,
        content_digest=content_digest,
        contact=contact,
    )


async def load_attempts(tx: Transaction, sender: str, transaction_control: str, contact: str) -> list[Attempt]:
    """Return a sender's submissions with this transaction control number, oldest first."""
    rows = await tx.rows("repeats.attempts", sender=sender, transaction_control=transaction_control, contact=contact)
    return [build_from_row(Attempt, row) for row in rows]


async def load_emailed_warnings(tx: Transaction, seq: int) -> set[str]:
    """Return the warnings that were emailed when the submission in the message ``seq`` was sent again."""
    rows = await tx.rows("repeats.emailed_warnings", seq=seq)
    return {warning for row in rows for warning in json.loads(row["repeat_warnings"])}


async def put_emailed_warnings(tx: Transaction, seq: int, warnings: Collection[str]) -> None:
    """Replace the warnings that ``load_emailed_warnings`` returns."""
    await tx.run("repeats.put_emailed_warnings", seq=seq, warnings=sorted(warnings))


async def load_changed_records(
    tx: Transaction, prescriptions: Collection[tuple[str, str]], seq: int
) -> Mapping[RecordKey, str]:
    """Return the key and the time of each record of these prescriptions whose last version was first sent after message ``seq``.

    A prescription is a dispenser and a prescription number.
    """
    rows = await tx.rows("repeats.changed_since", prescriptions=list(prescriptions), seq=seq)
    return {read_fill_key(row): row["said_at"] for row in rows}


async def insert_rejected_new(tx: Transaction, keys: Collection[tuple[str, ...]], message: MessageStamp) -> None:
    """Store that the fills with these ``correction_key`` values were reported as new, although their records were rejected."""
    await tx.insert_all("repeats.insert_rejected_new", [(*key, *message) for key in sorted(keys)])


async def delete_rejected_new(tx: Transaction, seq: int, except_dispensers: Collection[str]) -> set[tuple[str, str]]:
    """Delete what ``insert_rejected_new`` has stored for a transaction. Return the dispensers and prescription numbers."""
    rows = await tx.rows("repeats.delete_rejected_new", seq=seq, but_of=sorted(except_dispensers))
    return {(row["dispenser"], row["prescription_number"]) for row in rows}
