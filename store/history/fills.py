"""Read the dispensed supplies of a patient, also those that the projection has not read yet (rules 88 to 90)."""

from __future__ import annotations

import json
import sys
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import date, datetime

from store.contract import Row, Transaction, as_moment
from store.reviews.treatments import month_of, months

UNREAD_MAX = 5000
"""So many new records are searched by birth date for each report. This takes about ten milliseconds."""


@dataclass(frozen=True, slots=True)
class Found:
    """Some records. If there were too many new ones to search, those that came after ``complete_to`` are missing."""

    rows: Sequence[Row]
    complete_to: datetime | None


async def of_keys(tx: Transaction, keys: Collection[str], *, from_on: date, to_on: date, most: int) -> Sequence[Row]:
    """Return the active records under these patient keys that were filled between two days."""
    return await tx.rows(
        "fills.of_keys",
        keys=json.dumps(sorted(keys)),
        from_month=month_of(from_on.isoformat()),
        to_month=month_of(to_on.isoformat()),
        from_on=from_on.isoformat(),
        to_on=to_on.isoformat(),
        most=most,
    )


async def all_of_keys(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the active records of all times under these patient keys."""
    return await of_keys(tx, keys, from_on=date.min, to_on=date.max, most=sys.maxsize)


async def newest(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the newest active record of each written form under these patient keys."""
    return await tx.rows("fills.newest", keys=json.dumps(sorted(keys)))


async def of_prescriber(tx: Transaction, numbers: Collection[str], *, from_on: date, to_on: date, most: int) -> Found:
    """Return the active records under these numbers of a prescriber, the newest months first, until there are ``most``.

    The projection's index finds them. A record that was corrected to another prescriber is still in it for a while.
    """
    span = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
    new = await unread(tx, (), from_on=from_on, to_on=to_on)
    found = {tuple(row)[:6]: row for row in new.rows if _prescriber(row) in numbers}
    for month in reversed(await months(tx)):
        if month_of(span["from_on"]) <= month <= month_of(span["to_on"]) and len(found) < most:
            rows = await tx.rows("fills.of_prescriber", month=month, numbers=json.dumps(sorted(numbers)), **span)
            found |= {tuple(row)[:6]: row for row in rows if _prescriber(row) in numbers}
    return Found(sorted(found.values(), key=lambda row: str(row["filled_on"]), reverse=True), new.complete_to)


def _prescriber(row: Row) -> str:
    return str(row["prescriber_dea"].strip().upper() or row["prescriber_npi"].strip())


async def of_dispenser(tx: Transaction, dispenser: str, *, from_on: date, to_on: date, most: int) -> Found:
    """Return the newest active records of a pharmacy that were filled between two days."""
    span = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
    return Found(await tx.rows("fills.of_dispenser", dispenser=dispenser, **span, most=most), None)


async def is_complete(tx: Transaction) -> bool:
    """Return whether a search covers all records. After a large file, some people may be missing for a while."""
    *_, missing = await _unread_messages(tx)
    return missing is None


async def unread(tx: Transaction, born_on: Collection[str], *, from_on: date, to_on: date) -> Found:
    """Return the active records that the projection has not read yet, of people who were born on one of these days.

    Without a day, it returns the records of all.

    Call this before you read the tables of the projection. On PostgreSQL it may move on meanwhile, and both would lack a record.
    """
    passed, upto, missing = await _unread_messages(tx)
    message = await tx.row("fills.received_at", seq=missing) if missing else None
    complete_to = as_moment(message["received_at"]) if message else None
    rows = await tx.rows(
        "fills.unread",
        after=passed,
        upto=upto,
        born_on=json.dumps(sorted(born_on)),
        from_on=from_on.isoformat(),
        to_on=to_on.isoformat(),
    )
    return Found(rows, complete_to)


async def _unread_messages(tx: Transaction) -> tuple[int, int, int | None]:
    """Return the messages after which and up to which a search reads, and the first message that it leaves out."""
    state = await tx.row("fills.unread_messages")
    assert state is not None, "the migration makes the row"
    passed, upto, missing = state
    if beyond := await tx.row("stream.page_end", after=passed, upto=upto, most=UNREAD_MAX):
        upto, missing = beyond["seq"] - 1, missing or beyond["seq"]
    return passed, upto, missing
