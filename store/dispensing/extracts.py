"""Give imported fills a time that sorts before everything that pharmacies send (rule 49).

An extract is a file of fills exported from the state's previous system. Each version of a record has a time, ``reported_at``,
which decides which version wins. Whatever a pharmacy sends here is newer than every extract, and a later extract is newer
than an earlier one. So an imported row gets the time of its extract, moved back by 1,600 years: 2026-12-17 becomes
0426-12-17. Comparing two versions then needs no additional column.
"""

from datetime import datetime
from typing import Final

from store.contract import format_db_timestamp

IMPORTED: Final = "imported"
"""The flag of a record whose content came with an extract."""
_YEARS_BACK: Final = 1600  # Leap years repeat every 400 years, so the result is a valid date.


def backdate_extract_time(extracted_at: datetime) -> str:
    """Return the ``reported_at`` of the rows of an extract."""
    text = format_db_timestamp(extracted_at)
    return f"{int(text[:4]) - _YEARS_BACK:04}{text[4:]}"


def is_imported(reported_at: str) -> bool:
    """Return whether a version came with an extract."""
    return reported_at.startswith("0")


def restore_real_time(reported_at: str) -> str:
    """Return the actual time of a transaction or an extract, given its ``reported_at``."""
    return f"{int(reported_at[:4]) + _YEARS_BACK}{reported_at[4:]}" if is_imported(reported_at) else reported_at
