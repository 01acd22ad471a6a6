"""Store the database's side of the journal, which is the RabbitMQ stream from which lost commits are recovered.

Triggers capture each changed row. A *change record* packs the captured changes, and stays here until the journal has it. The
schema calls a change record a "note", and its encrypted bytes a "box".

A recovery restores the records that the database lacks, applies single messages again, and stores *findings* about the rest.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime
from typing import NamedTuple, cast

from store.contract import (
    Row,
    Transaction,
    Value,
    parse_optional_timestamp,
)


@dataclass(frozen=True, slots=True)
class JournalHead:
    """The database's newest change record."""

    note_no: int = 0
    """The record's number."""
    note_id: str = ""
    """Its random ID. It is empty if the next record starts a new chain."""
    noted_at: datetime | None = None
    format: int = 0
    """The number of migrations at the time when the capture triggers were created, or 0 if there are none."""
    migrations: int = 0
    """The number of migrations that the database has now. If it differs from ``format``, the triggers are out of date."""


class KeptRecord(NamedTuple):
    """A change record that the journal may not have yet."""

    number: int
    encrypted: bytes


@dataclass(frozen=True, slots=True)
class RecoveryFinding:
    """Something that a recovery could not restore. The text has no personal data."""

    code: str
    text: str


# The newest change record


async def head(tx: Transaction, *, lock: bool = False) -> JournalHead:
    """Return the newest change record. A backup of release 0.1.0 has none."""
    # Such a backup lacks the table itself, so a plain read looks for the table first.
    if not lock and await tx.row("age.has_table", name="journal_head") is None:
        return JournalHead()
    (row,) = await tx.rows("journal.lock_head" if lock else "journal.head")
    return _read_head(row)


async def try_lock_head(tx: Transaction, *, server: str | None = None) -> JournalHead | None:
    """Lock and return the newest change record, or return None at once if another transaction has locked it.

    ``server`` is the database server that the caller expects. If a restart or failover has replaced it, the result is None too.
    """
    row = await tx.row("journal.free_head")
    if row is None:
        return None
    is_other_server = server is not None and server != row["server"]
    return None if is_other_server else _read_head(row)


def _read_head(row: Row) -> JournalHead:
    noted_at = parse_optional_timestamp(row["noted_at"])
    return JournalHead(row["note_no"], row["note_id"], noted_at, format=row["format"], migrations=row["migrations"])


async def move_head(tx: Transaction, to: JournalHead) -> None:
    """Store which change record is the newest."""
    await tx.run("journal.move_head", note_no=to.note_no, note_id=to.note_id, noted_at=to.noted_at, format=to.format)


# Change records that await publishing


async def has_work(tx: Transaction, confirmed: int, *, after: int = 0) -> bool:
    """Return whether anything remains to be packed or published.

    ``confirmed`` is the last change record that the journal has, and ``after`` the last captured change that is packed.
    """
    return await tx.row("journal.has_work", confirmed=confirmed, after=after) is not None


async def add_record(tx: Transaction, number: int, box: bytes) -> None:
    """Keep an encrypted change record until the journal has it."""
    await tx.run("journal.add_note", no=number, box=box)


async def list_records(tx: Transaction) -> list[KeptRecord]:
    """Return the kept change records, oldest first."""
    return [KeptRecord(row["no"], row["box"]) for row in await tx.rows("journal.notes")]


async def delete_records(tx: Transaction, confirmed: int) -> None:
    """Delete the change records up to the last one that the journal has confirmed."""
    await tx.run("journal.forget_notes", confirmed=confirmed)


# Findings of a recovery


async def add_finding(tx: Transaction, finding: RecoveryFinding, now: datetime) -> None:
    """Store a finding for the operators."""
    await tx.run("journal.add_finding", code=finding.code, text=finding.text, found_at=now)


async def open_findings(tx: Transaction) -> list[RecoveryFinding]:
    """Return the findings that no operator has checked."""
    return [RecoveryFinding(row["code"], row["text"]) for row in await tx.rows("journal.open_findings")]


async def acknowledge_findings(tx: Transaction, now: datetime) -> int:
    """Store that an operator has dealt with all findings. Return how many were open."""
    return await tx.run("journal.check_findings", checked_at=now)


async def last_finding_at(tx: Transaction) -> datetime | None:
    """Return when a recovery last found something missing."""
    (row,) = await tx.rows("journal.last_finding")
    return parse_optional_timestamp(row["found_at"])


async def record_idle_branch(tx: Transaction, ended_at: datetime) -> None:
    """Store that a recovery has left out only idle branches, the last of which ended at this time.

    When two copies of the database both write change records, each makes a *branch*. It is idle if another branch has all of
    its messages and audit entries, and more. Nothing is lost then, so this finding is stored as already acknowledged.
    """
    await tx.run("journal.add_idle_branch", ended_at=ended_at)


async def find_idle_branch_end(tx: Transaction) -> datetime | None:
    """Return the latest time that ``record_idle_branch`` has stored."""
    (row,) = await tx.rows("journal.idle_branch_end")
    return parse_optional_timestamp(row["ended_at"])


# Applying a lost message again


async def hold_mails_of(tx: Transaction, sender: str, message_id: str) -> int:
    """Hold the emails of a message that was processed again, because they may have been sent. Return how many."""
    return await tx.run("journal.hold_mails_of", sender=sender, message_id=message_id)


async def find_awaited(tx: Transaction, sender: str, message_id: str) -> str | None:
    """Return the prerequisite that a message is waiting for, if any."""
    row = await tx.row("journal.awaited", sender=sender, message_id=message_id)
    return None if row is None else cast("str | None", row["waits_for"])


async def list_other_ids(tx: Transaction, record_id: str) -> list[str]:
    """Return what else identifies the account, registration or dispenser with this ID: its email addresses or numbers."""
    return [other_id for (other_id,) in await tx.rows("journal.other_ids", record_id=record_id)]


async def is_suspended_until(tx: Transaction, account_id: str, until_on: date | None) -> bool:
    """Return whether an administrator's suspension of the account is in force and has this end."""
    row = await tx.row("journal.suspension", account_id=account_id)
    return row is not None and row["until_on"] == (until_on.isoformat() if until_on else None)


async def has_credential_status(tx: Transaction, credential: Mapping[str, Value]) -> bool:
    """Return whether the status in this row of the table ``credentials`` is stored."""
    values = {column: credential[column] for column in ("credential", "number_key", "status", "as_of")}
    return await tx.row("journal.has_credential_status", **values) is not None


async def replace_first_contact(tx: Transaction, dispenser: str, address_key: str, new_address: str) -> None:
    """Replace the first contact of a dispenser, if it has this address."""
    await tx.run("journal.replace_first_contact", dispenser=dispenser, address_key=address_key, address=new_address)
