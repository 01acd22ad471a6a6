"""Place the extracts of another system in the order of transactions (rule 49).

Whatever a pharmacy sends here is newer than every extract, and a later extract is newer than an earlier one. So the ``said_at``
of an imported row is the time of its extract, moved back to before all times that a message can name. Every comparison of two
versions then needs no further column.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from store.contract import as_text

IMPORTED: Final = "imported"
"""The mark of a record whose content came with an extract."""
_YEARS_BACK: Final = 1600  # leap years repeat after 400 years, so the result is a real day


def said_at_of(extracted_at: datetime) -> str:
    """Return the ``said_at`` of the rows of an extract."""
    text = as_text(extracted_at)
    return f"{int(text[:4]) - _YEARS_BACK:04}{text[4:]}"


def is_imported(said_at: str) -> bool:
    """Return whether a version came with an extract."""
    return said_at.startswith("0")


def real_time_of(said_at: str) -> str:
    """Return when a transaction or an extract was made."""
    return f"{int(said_at[:4]) + _YEARS_BACK}{said_at[4:]}" if is_imported(said_at) else said_at
