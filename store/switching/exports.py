"""Read whole tables for ``pmp export``. Each page can have a transaction of its own, so none lasts for hours."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from store.contract import Row, Transaction, Value


@dataclass(frozen=True, slots=True)
class Query:
    """A statement that pages like those of ``store.paging``. ``first`` has the columns of its key, with the least values."""

    statement: str
    first: Mapping[str, Value]
    page: int = 500

    async def rows(self, tx: Transaction, last: Row | None, period: tuple[date, date]) -> Sequence[Row]:
        """Return the page behind a row, or the first page. The period counts only for fills."""
        values = dict(self.first) if last is None else {column: last[column] for column in self.first}
        if self.statement == FILLS.statement:
            values |= {"from_on": period[0].isoformat(), "to_on": period[1].isoformat()}
        return await tx.rows(self.statement, **values, most=self.page)


DISPENSERS: Final = Query("exports.dispensers", {"dispenser": ""})
LICENSES: Final = Query("exports.licenses", {"number_key": ""})
ACCOUNTS: Final = Query("exports.accounts", {"no": 0})
DELEGATES: Final = Query("exports.delegates", {"no": 0})
FILLS: Final = Query(
    "exports.fills",
    {"dispenser": "", "prescription_number": "", "filled_on": "", "fill_number": 0, "quantity": "", "partial_fill": 0},
    page=2000,
)
REVIEWS: Final = Query("exports.reviews", {"patient_key": "", "reviewed_on": "", "no": 0})
RELEASES: Final = Query("exports.releases", {"patient_id": "", "seq": 0})
QUERIES: Final = Query("exports.queries", {"patient_key": "", "asked_at": "", "no": 0})
MERGES: Final = Query("exports.merges", {"no": 0})


async def numbers_of(tx: Transaction, account_id: str) -> Mapping[str, str]:
    """Return the present number of each credential of an account, normalised."""
    return {row["credential"]: row["number_key"] for row in await tx.rows("exports.numbers", account_id=account_id)}


async def suspension_of(tx: Transaction, account_id: str) -> tuple[str | None, str | None]:
    """Return the cause and the last day of an account's suspension, if it has one."""
    row = await tx.row("exports.suspension", account_id=account_id)
    return (None, None) if row is None else (row["cause"], row["until_on"])


async def documents_of(tx: Transaction, account_id: str) -> Mapping[str, Row]:
    """Return the newest accepted document of each type."""
    return {row["document"]: row for row in await tx.rows("exports.documents", account_id=account_id)}
