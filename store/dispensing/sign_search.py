"""Store the progress of the one search for signs of a treatment program in the records from before the drug table (rule 98).

The search begins when there is a drug table, and reads the records in the order in which they were stored.
"""

import json
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NamedTuple

from store.contract import Row, Transaction, parse_timestamp
from store.reviews import spans
from store.reviews.spans import Position

_PAGE_RECORDS: Final = 1000
"""So many records are read at once, with their original text."""
_LAST_SEQ: Final = sys.maxsize - 1
"""No message has a higher number, and the next one still fits into a BIGINT."""


@dataclass(frozen=True, slots=True)
class SignSearch:
    """A search that is not finished."""

    position: Position
    is_repair: bool
    """Whether an earlier release loaded the drug table."""
    loaded_at: datetime
    """The time of the drug table's oldest entry. The first load was no later."""


class SearchedPage(NamedTuple):
    """Some records, and the position after them, which is None after the last record."""

    rows: Sequence[Row]
    end: Position | None


async def find_search(tx: Transaction) -> SignSearch | None:
    """Return the search, or None if it is finished or there is no drug table yet."""
    progress = await tx.row("sign_search.progress")
    if progress is not None and progress["is_finished"]:
        return None
    (first_load,) = await tx.rows("sign_search.first_load")
    if first_load["loaded_at"] is None:
        return None
    loaded_at = parse_timestamp(first_load["loaded_at"])
    if progress is None:
        return SignSearch(Position(0), is_repair=False, loaded_at=loaded_at)
    return SignSearch(Position(*json.loads(progress["resumes_at"])), bool(progress["is_repair"]), loaded_at)


async def load_page(tx: Transaction, start: Position) -> SearchedPage:
    """Return the next records from a position on, including voided ones."""
    span = await spans.next_span(tx, start, upto=_LAST_SEQ, limit=_PAGE_RECORDS)
    rows = await tx.rows("sign_search.records", **span.parameters)
    return SearchedPage(rows, span.end if span.upto < _LAST_SEQ else None)


async def advance(tx: Transaction, position: Position | None) -> None:
    """Store where the search resumes. None means that it is finished."""
    await tx.run("sign_search.advance", resumes_at=json.dumps(position), is_finished=int(position is None))
