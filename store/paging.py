"""Read long query results page by page, with keyset pagination."""

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import NamedTuple

from store.contract import Parameter, Row, Transaction, Value
from store.statements import statements

_SUMMARIZED_ROWS = 10_000
"""The database summarizes so many rows in a few milliseconds."""


class SortColumn(NamedTuple):
    """A column by which a paged query sorts, and the value after which the first page starts."""

    name: str
    starts_after: Value


type PageKey = Mapping[str, tuple[str, Value]]
"""The sort key of a paged query. It maps each parameter to a column, and to the parameter's value for the first page.

For example, ``{"after": SortColumn("no", starts_after=0)}`` passes ``after=0`` first, and then the column ``no`` of each
page's last row.
"""


async def paged(
    tx: Transaction, statement: str, *, page: int, after: PageKey, **values: Parameter
) -> AsyncIterator[Sequence[Row]]:
    """Yield the rows of a query page by page. Empty pages are left out.

    The query sorts by a unique key and returns only the rows after the previous page. It ends with ``LIMIT :limit``. Every
    page is therefore equally fast, and rows that are added or deleted in the meantime cause no gap and no repetition.

    Args:
        tx: The transaction.
        statement: The name of the query.
        page: The largest number of rows in a page.
        after: The parameters and columns of the key by which the query sorts.
        values: The other parameters of the query.
    """
    cursor = {parameter: first_value for parameter, (_, first_value) in after.items()}
    while rows := await tx.rows(statement, **values, **cursor, limit=page):
        yield rows
        if len(rows) < page:
            return
        cursor = {parameter: rows[-1][column] for parameter, (column, _) in after.items()}


async def iter_page_totals(tx: Transaction, statement: str) -> AsyncIterator[Row]:
    """Yield the rows of a query that summarizes one page of a table, for all pages. The caller adds them up.

    The query reads ``:limit`` rows whose numbers are above ``:after``, and returns the highest of each group as ``last_no``.
    """
    after = 0
    while totals := await tx.rows(statement, after=after, limit=_SUMMARIZED_ROWS):
        for total in totals:
            yield total
        after = max(total["last_no"] for total in totals)


async def iter_table(tx: Transaction, table: str, *, page: int) -> AsyncIterator[Sequence[Row]]:
    """Yield all rows of any table page by page, in the order of its key."""
    rows = await tx.rows(f"first_page.{table}", limit=page)
    while rows:
        yield rows
        if len(rows) < page:
            return
        rows = await tx.rows(f"next_page.{table}", **_read_key(table, rows[-1]), limit=page)


async def count_rows(tx: Transaction, table: str, *, page: int) -> int:
    """Count the rows of any table page by page, so that no statement gets slower as the table grows."""
    last_counted = await tx.row(f"first_page.{table}", limit=1)
    if last_counted is None:
        return 0
    count = 1
    while page_end := await tx.row(f"later_key.{table}", **_read_key(table, last_counted), skipped=page - 1):
        last_counted = page_end
        count += page
    return count + len(await tx.rows(f"next_page.{table}", **_read_key(table, last_counted), limit=page))


def _read_key(table: str, row: Row) -> dict[str, Value]:
    parameters = statements("sqlite")[f"next_page.{table}"].parameters
    return {column: row[column] for column in parameters if column != "limit"}
