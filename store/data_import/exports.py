"""Read whole tables for ``pmp export``. Each page can have a transaction of its own, so none lasts for hours."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from store.contract import Row, Transaction, Value


@dataclass(frozen=True, slots=True)
class Query:
    """A query that reads a table page by page, with keyset pagination."""

    statement: str
    """The name of the SQL statement."""
    first: Mapping[str, Value]
    """The columns of the sort key, each with a value that sorts before all rows."""
    page: int = 500
    """The number of rows in a page."""

    async def rows(self, tx: Transaction, last: Row | None, period: tuple[date, date]) -> Sequence[Row]:
        """Return the page after the row ``last``, or the first page. The period applies only to fills."""
        values = dict(self.first) if last is None else {column: last[column] for column in self.first}
        if self.statement == FILLS.statement:
            from_on, to_on = period
            values |= {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
        return await tx.rows(self.statement, **values, limit=self.page)


DISPENSERS: Final = Query("exports.dispensers", {"dispenser": ""})
PROTECTED_NUMBERS: Final = Query("exports.protected_numbers", {"number": ""})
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
VIEWS: Final = Query("exports.views", {"patient_key": "0", "viewed_at": "", "no": 0})
"""This begins after the views of a typed name, which have an empty key."""
MERGES: Final = Query("exports.merges", {"no": 0})


async def load_credential_numbers(tx: Transaction, account_id: str) -> Mapping[str, str]:
    """Return the current, normalized number of each of an account's credentials, by type of credential."""
    return {row["credential"]: row["number_key"] for row in await tx.rows("exports.numbers", account_id=account_id)}


async def load_suspension(tx: Transaction, account_id: str) -> tuple[str | None, str | None]:
    """Return the cause and the last day of an account's suspension, if it has one."""
    row = await tx.row("exports.suspension", account_id=account_id)
    return (None, None) if row is None else (row["cause"], row["until_on"])


async def load_documents(tx: Transaction, account_id: str) -> Mapping[str, Row]:
    """Return an account's newest accepted document of each type."""
    return {row["document"]: row for row in await tx.rows("exports.documents", account_id=account_id)}
