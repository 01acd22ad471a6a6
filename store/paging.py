"""Read long query results page by page, with keyset pagination."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import NamedTuple

from store.contract import Row, Transaction, Value
from store.statements import statements

_SUMMARIZED_ROWS = 10_000
"""The database summarizes so many rows in a few milliseconds."""


class SortColumn(NamedTuple):
    """A column by which a paged query sorts, and the value after which the first page starts."""

    name: str
    starts_after: Value


PageKey = Mapping[str, tuple[str, Value]]
"""The sort key of a paged query. It maps each parameter to a column, and to the parameter's value for the first page.

For example, ``{"after": SortColumn("no", starts_after=0)}`` passes ``after=0`` first, and then the column ``no`` of each
page's last row.
"""


async def paged(
    tx: Transaction, statement: str, *, page: int, after: PageKey, **values: Value
) -> AsyncIterator[Sequence[Row]]:
    """Yield the rows of a query page by page. Empty pages are left out.

    The query sorts by a unique key and returns only the rows after the previous page. It ends with ``LIMIT :most``. Every
    page is therefore equally fast, and rows that are added or deleted in the meantime cause no gap and no repetition.

    Args:
        tx: The transaction.
        statement: The name of the query.
        page: The largest number of rows in a page.
        after: The parameters and columns of the key by which the query sorts.
        values: The other parameters of the query.
    """
    cursor = {parameter: first_value for parameter, (_, first_value) in after.items()}
    while rows := await tx.rows(statement, **values, **cursor, most=page):
        yield rows
        if len(rows) < page:
            return
        cursor = {parameter: rows[-1][column] for parameter, (column, _) in after.items()}


async def iter_page_totals(tx: Transaction, statement: str) -> AsyncIterator[Row]:
    """Yield the rows of a query that summarizes one page of a table, for all pages. The caller adds them up.

    The query reads ``:most`` rows whose numbers are above ``:after``, and returns the highest of each group as ``last_no``.
    """
    after = 0
    while totals := await tx.rows(statement, after=after, most=_SUMMARIZED_ROWS):
        for total in totals:
            yield total
        after = max(total["last_no"] for total in totals)


async def iter_table(tx: Transaction, table: str, *, page: int) -> AsyncIterator[Sequence[Row]]:
    """Yield all rows of any table page by page, in the order of its key."""
    next_page = f"next_page.{table}"
    key_columns = [name for name in statements("sqlite")[next_page].parameters if name != "most"]
    rows = await tx.rows(f"first_page.{table}", most=page)
    while rows:
        yield rows
        if len(rows) < page:
            return
        rows = await tx.rows(next_page, **{column: rows[-1][column] for column in key_columns}, most=page)
