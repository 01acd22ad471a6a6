"""Find the stored patient reports that each encryption key protects (rule 112).

An encrypted ``ReportCopy`` of every report is kept as it was sent.
"""

from collections import Counter
from collections.abc import AsyncIterator
from datetime import datetime

from store.contract import Transaction, format_db_timestamp
from store.fields import build_from_row
from store.history.requests import ReportCopy
from store.paging import SortColumn, iter_page_totals, paged

_PAGE = 100


async def reports(tx: Transaction) -> dict[str, int]:
    """Return the number of stored reports for each key ID."""
    counts = Counter[str]()
    async for total in iter_page_totals(tx, "key_uses.reports"):
        if total["key_id"]:
            counts[total["key_id"]] += total["number"]
    return dict(counts)


async def oldest_reports(tx: Transaction, key_id: str, *, limit: int) -> list[ReportCopy]:
    """Return the oldest stored reports of a key."""
    return [
        build_from_row(ReportCopy, row) for row in await tx.rows("key_uses.oldest_reports", key_id=key_id, limit=limit)
    ]


async def every_report(tx: Transaction, *, kept_since: datetime) -> AsyncIterator[ReportCopy]:
    """Yield the stored reports. Erased ones are left out if they are older than ``kept_since``."""
    sort_key = {"after": SortColumn("no", starts_after=0)}
    oldest_kept_at = format_db_timestamp(kept_since)
    async for page in paged(tx, "key_uses.every_report", page=_PAGE, after=sort_key):
        for row in page:
            if row["key_id"] or row["made_at"] >= oldest_kept_at:
                yield build_from_row(ReportCopy, row)
