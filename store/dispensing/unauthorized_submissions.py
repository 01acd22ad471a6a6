"""Store which senders have submitted for a dispenser for which they may not report (rule 61).

Nothing about the records is stored, because a mistyped number would attach them to another pharmacy.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Final

from store.contract import Transaction
from store.fields import build_from_row, run_with_attribute_parameters

_OPEN_FOR: Final = timedelta(days=30)
"""A sender that has not tried again for this long has most likely only mistyped a number."""


@dataclass(frozen=True, slots=True, order=True)
class UnauthorizedSubmission:
    """A rejected submission of one sender for one dispenser."""

    dispenser: str
    """The key of the dispenser."""
    sender: str
    rejected_on: date


async def put_all(tx: Transaction, rejections: Iterable[UnauthorizedSubmission]) -> None:
    """Store these rejections. Only the latest of each sender and dispenser is kept."""
    # Concurrent transactions lock the rows in the same order, so they cannot deadlock.
    for rejection in sorted(set(rejections)):
        await run_with_attribute_parameters(tx, "unauthorized_submissions.put", rejection)


async def list_open(tx: Transaction, today: date) -> list[UnauthorizedSubmission]:
    """Return the recent rejections of senders that are still not authorized, oldest first."""
    rows = await tx.rows("unauthorized_submissions.since", since=today - _OPEN_FOR)
    return [build_from_row(UnauthorizedSubmission, row) for row in rows]
