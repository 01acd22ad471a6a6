"""Count and renew the clinical alerts whose patient report a prescriber has not viewed yet (rule 29)."""

from collections.abc import Iterable
from datetime import date

from store.contract import Transaction
from store.fields import build_from_row
from store.patients.alert_notices import EMAIL_PERIOD
from store.patients.alerts import CrossingCount


async def count(tx: Transaction, numbers: Iterable[str], *, raised_from: date, today: date) -> list[CrossingCount]:
    """Return how many unread alerts were found for these DEA numbers and NPIs on each day before today."""
    counts = []
    for number in numbers:
        rows = await tx.rows("unread_alerts.count", prescriber=number, raised_from=raised_from, today=today)
        counts += [build_from_row(CrossingCount, row) for row in rows]
    return counts


async def renew_unsent(tx: Transaction, numbers: Iterable[str], *, raised_from: date, today: date) -> None:
    """Have tomorrow's email announce the ongoing alerts that this prescriber could not be told of."""
    for number in numbers:
        await tx.run(
            "unread_alerts.renew_unsent",
            prescriber=number,
            raised_from=raised_from,
            noticed_by=today - EMAIL_PERIOD,
            today=today,
        )


async def has_viewed_any(tx: Transaction, numbers: Iterable[str], *, raised_from: date) -> bool:
    """Return whether the prescriber with these numbers has viewed the patient report of a recent alert."""
    for number in numbers:
        if await tx.row("unread_alerts.any_viewed", prescriber=number, raised_from=raised_from):
            return True
    return False
