"""Store the change records that await publishing to the journal, the newest record's ID, and the findings of recoveries.

The journal is a RabbitMQ stream from which a restored backup is brought up to date. A change record (a note) holds the
rows that were changed since the previous record. A box is an encrypted record.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from store.contract import Row, Transaction, as_text, moment_or_none, text_or_none


@dataclass(frozen=True, slots=True)
class Head:
    """The database's newest change record."""

    note_no: int = 0
    note_id: str = ""
    """Its random ID. It is empty if the next record starts a new chain."""
    noted_at: datetime | None = None
    format: int = 0
    """The number of migrations at the time when the capture triggers were created, or 0 if there are none."""
    migrations: int = 0
    """The number of migrations that the database has now. If it differs from ``format``, the triggers are out of date."""


@dataclass(frozen=True, slots=True)
class Finding:
    """Something that a recovery could not restore. The text has no personal data."""

    code: str
    text: str


async def head(tx: Transaction, *, lock: bool = False) -> Head:
    """Return the newest change record. A backup of release 0.1.0 has none."""
    if not lock and await tx.row("age.has_table", name="journal_head") is None:
        return Head()
    (row,) = await tx.rows("journal.lock_head" if lock else "journal.head")
    return _read_head(row)


async def free_head(tx: Transaction) -> Head | None:
    """Lock and return the newest change record. Return None at once if another transaction is making change records."""
    row = await tx.row("journal.free_head")
    return None if row is None else _read_head(row)


def _read_head(row: Row) -> Head:
    note_no, note_id, noted_at, format_, migrations = row
    return Head(note_no, note_id, moment_or_none(noted_at), format_, migrations)


async def move_head(tx: Transaction, to: Head) -> None:
    """Store which change record is the newest."""
    noted_at = text_or_none(to.noted_at)
    await tx.run("journal.move_head", note_no=to.note_no, note_id=to.note_id, noted_at=noted_at, format=to.format)


async def has_work(tx: Transaction, confirmed: int) -> bool:
    """Return whether there are captured changes that are in no record yet, or records after the number ``confirmed``."""
    return await tx.row("journal.has_work", confirmed=confirmed) is not None


async def add_note(tx: Transaction, no: int, box: bytes) -> None:
    """Keep a change record until the journal has it."""
    await tx.run("journal.add_note", no=no, box=box)


async def notes(tx: Transaction) -> list[tuple[int, bytes]]:
    """Return the kept change records with their numbers, oldest first."""
    return [(row["no"], row["box"]) for row in await tx.rows("journal.notes")]


async def forget_notes(tx: Transaction, confirmed: int) -> None:
    """Delete the change records up to this number."""
    await tx.run("journal.forget_notes", confirmed=confirmed)


async def add_finding(tx: Transaction, finding: Finding, now: datetime) -> None:
    """Store a finding for the operators."""
    await tx.run("journal.add_finding", code=finding.code, text=finding.text, found_at=as_text(now))


async def open_findings(tx: Transaction) -> list[Finding]:
    """Return the findings that no operator has checked."""
    return [Finding(*row) for row in await tx.rows("journal.open_findings")]


async def check_findings(tx: Transaction, now: datetime) -> int:
    """Store that an operator has dealt with all findings. Return how many were open."""
    return await tx.run("journal.check_findings", checked_at=as_text(now))


async def last_finding_at(tx: Transaction) -> datetime | None:
    """Return when a recovery last found something missing."""
    return moment_or_none((await tx.rows("journal.last_finding"))[0]["found_at"])
