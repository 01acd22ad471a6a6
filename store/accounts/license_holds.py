"""Store which rows of license lists have not taken effect, and which sanctions a list has ended (rule 21).

A ``key`` is the ``credentials.match_key`` of a CSP number.
"""

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Final, Literal

from store.contract import Transaction
from store.fields import build_from_row, read_count, run_with_attribute_parameters
from store.paging import SortColumn, paged

Hold = Literal["pending", "held"]
"""Why a row has not taken effect.

A ``pending`` row waits for the rest of its list. A ``held`` row belongs to a list that looks wrong, and waits for an operator's
confirmation or for another list.
"""
_NO_HOLD: Final = ""
"""The stored hold of a row that is in effect."""


@dataclass(frozen=True, slots=True)
class PendingRows:
    """A summary of the rows that are pending."""

    listed_on: date | None
    """The earliest date of their lists, or None if one is undated."""
    hold_at: datetime
    """When the last of them arrived."""


@dataclass(frozen=True, slots=True)
class EndedSanction:
    """A sanction of an open account that a list has ended."""

    account_id: str
    ended_sanction: str
    sanction_ended_at: datetime


async def put_on_hold(tx: Transaction, key: str, hold: Hold, *, ended_sanction: str, now: datetime) -> None:
    """Keep a row from taking effect. If it ends a sanction, that sanction remains in force."""
    await run_with_attribute_parameters(
        tx, "license_holds.put", match_key=key, hold=hold, ended_sanction=ended_sanction, hold_at=now
    )


async def get_pending(tx: Transaction) -> PendingRows | None:
    """Return a summary of the pending rows, or None if there are none."""
    (row,) = await tx.rows("license_holds.pending")
    return build_from_row(PendingRows, row) if row["hold_at"] else None


async def hold_pending(tx: Transaction, pending: PendingRows) -> None:
    """Change the pending rows to ``held``, except those that have arrived since the summary was read."""
    await run_with_attribute_parameters(tx, "license_holds.hold_pending", pending)


async def count_accounts(tx: Transaction, *, listed_since: date | None = None) -> Counter[Hold]:
    """Count the accounts that pending rows would suspend or reinstate, and those that held rows would."""
    rows = await tx.rows("license_holds.count_accounts", since=listed_since.isoformat() if listed_since else "")
    return Counter({row["hold"]: row["number"] for row in rows})


async def count_pending_ends(tx: Transaction) -> int:
    """Count the sanctions that pending rows would end."""
    return await read_count(tx, "license_holds.count_pending_ends")


async def iter_keys(tx: Transaction, hold: Hold, *, page: int) -> AsyncIterator[Sequence[str]]:
    """Yield the keys of the pending rows or of the held ones, page by page."""
    after = {"after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "license_holds.keys", page=page, after=after, hold=hold):
        yield [row["match_key"] for row in rows]


async def list_first_keys(tx: Transaction, hold: Hold, *, limit: int) -> list[str]:
    """Return the first page of ``iter_keys``."""
    return [row["match_key"] for row in await tx.rows("license_holds.keys", hold=hold, after_no=0, limit=limit)]


async def move(tx: Transaction, key: str, hold: Hold, *, to: Hold | None, arrived_by: datetime | None) -> bool:
    """Change one row's hold ``to`` another, or end it if that is None.

    Return False if the row no longer has ``hold``, or if a list has replaced it after ``arrived_by``.
    """
    latest_arrival = arrived_by or date.max
    changed = await run_with_attribute_parameters(
        tx, "license_holds.move", match_key=key, hold=hold, new_hold=to or _NO_HOLD, hold_at=latest_arrival
    )
    return changed == 1


async def list_open_accounts(tx: Transaction, key: str) -> list[str]:
    """Return the IDs of the active and suspended accounts that have a CSP number."""
    return [row["account_id"] for row in await tx.rows("license_holds.open_accounts", match_key=key)]


async def record_ended_sanction(tx: Transaction, key: str, sanction: str, now: datetime) -> None:
    """Store that a list's row has replaced a sanction."""
    await run_with_attribute_parameters(
        tx, "license_holds.end_sanction", match_key=key, ended_sanction=sanction, sanction_ended_at=now
    )


async def list_ended_sanctions(tx: Transaction, since: datetime) -> list[EndedSanction]:
    """Return the sanctions that lists have ended since a time, oldest first, unless a message has confirmed the end."""
    rows = await tx.rows("license_holds.ended_sanctions", since=since)
    return [build_from_row(EndedSanction, row) for row in rows]
