"""Store the open errors of files that were rejected as a whole (rule 47 in docs/rules.md).

An open error is a problem that a pharmacy still has to correct. For a failed file, it lists the records that could be read
from the file, so that it can be closed when they have all arrived in later files.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import NamedTuple

from store.contract import Row, Transaction
from store.fields import build_from_row, run_with_attribute_parameters


class AwaitedRecord(NamedTuple):
    """A record of a failed file. A zero report has an empty prescription number, and the last day of its period."""

    prescription_number: str
    filled_on: str


@dataclass(frozen=True, slots=True)
class FailedFile:
    """The open error of one pharmacy in a failed file."""

    no: int
    """The row number of the open error."""
    sender: str
    """The broker user that sent the file."""
    contact: str
    """The person who uploaded it through a portal, if any."""
    transaction_control: str
    """The sender's number for the transaction (from the file's header), or an empty text if it could not be read."""
    number: str
    """The pharmacy's DEA number or, without one, its NPI or its pharmacy ID (NCPDP number).

    It is empty if the file names no pharmacy for which the sender may report.
    """
    reported_on: date
    """The day on which the file first failed."""
    checks: str
    """The ids of the checks that failed it, separated by spaces."""
    file_digest: str
    """A hash of the file's content."""
    awaited_records: frozenset[AwaitedRecord]
    """The records that could be read from the file and have not arrived since."""


async def insert(
    tx: Transaction,
    *,
    seq: int,
    sender: str,
    number: str,
    checks: str,
    reported_on: date,
    file_digest: str,
    awaited_records: Collection[AwaitedRecord],
) -> None:
    """Open an error for the pharmacy with this number in the failed file that message ``seq`` contained.

    ``FailedFile`` describes the other arguments.
    """
    await tx.run(
        "failed_files.insert",
        seq=seq,
        sender=sender,
        number=number,
        checks=checks,
        reported_on=reported_on.isoformat(),
        file_digest=file_digest,
        awaited_records=json.dumps(sorted(awaited_records)),
    )


async def load_open(tx: Transaction, numbers: Collection[str], senders: Collection[str]) -> Sequence[FailedFile]:
    """Return the open errors of these pharmacies, and those of these senders that name no pharmacy."""
    rows = await tx.rows(
        "failed_files.open", numbers=json.dumps(sorted({*numbers, ""})), senders=json.dumps(sorted(senders))
    )
    return [_read_failed_file(row) for row in rows]


async def load_open_under_number(
    tx: Transaction, sender: str, transaction_control: str, contact: str
) -> Sequence[FailedFile]:
    """Return the open errors of a sender's failed files that have this transaction control number."""
    rows = await tx.rows(
        "failed_files.open_under_number", sender=sender, transaction_control=transaction_control, contact=contact
    )
    return [_read_failed_file(row) for row in rows]


async def set_awaited(tx: Transaction, failed_file: FailedFile, records: Collection[AwaitedRecord]) -> None:
    """Store which records of a failed file have still not arrived."""
    await tx.run("failed_files.set_awaited", no=failed_file.no, awaited_records=json.dumps(sorted(records)))


async def close(tx: Transaction, failed_file: FailedFile, *, now: datetime) -> None:
    """Close the open error of a failed file."""
    await run_with_attribute_parameters(tx, "failed_files.close", no=failed_file.no, corrected_at=now)


def _read_failed_file(row: Row) -> FailedFile:
    records = frozenset(AwaitedRecord(*record) for record in json.loads(row["awaited_records"]))
    return build_from_row(FailedFile, row, awaited_records=records)
