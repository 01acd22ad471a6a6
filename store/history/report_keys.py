"""Find the stored patient reports that each encryption key protects (rule 112 in docs/rules.md).

An encrypted ``ReportCopy`` of every report is kept as it was sent.

A name such as "key_uses.reports" refers to an SQL statement in ``store/sql/key_uses.sql``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime

from store.contract import Transaction, format_db_timestamp
from store.fields import build_from_row
from store.history.requests import ReportCopy
from store.paging import SortColumn, paged

_PAGE = 100


async def reports(tx: Transaction) -> dict[str, int]:
    """Return the number of stored reports for each key ID."""
    return {row["key_id"]: int(row["number"]) for row in await tx.rows("key_uses.reports")}


async def oldest_report(tx: Transaction, key_id: str) -> ReportCopy | None:
    """Return the oldest stored report of a key."""
    return next(iter(await oldest_reports(tx, key_id, limit=1)), None)


async def oldest_reports(tx: Transaction, key_id: str, *, limit: int) -> list[ReportCopy]:
    """Return the oldest stored reports of a key."""
    return [
        build_from_row(ReportCopy, row) for row in await tx.rows("key_uses.oldest_reports", key_id=key_id, most=limit)
    ]


async def every_report(tx: Transaction, *, kept_since: datetime) -> AsyncIterator[ReportCopy]:
    """Yield the stored reports. Erased ones are left out if they are older than ``kept_since``."""
    sort_key = {"after": SortColumn("no", starts_after=0)}
    async for page in paged(
        tx, "key_uses.every_report", page=_PAGE, after=sort_key, kept_since=format_db_timestamp(kept_since)
    ):
        for row in page:
            yield build_from_row(ReportCopy, row)
