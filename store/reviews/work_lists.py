"""Look up one patient on a prescriber's lists of due reviews and clinical alerts (rules 29, 55, 105)."""

from __future__ import annotations

from collections.abc import Collection
from datetime import date, datetime

from store.contract import Transaction


async def has_open_review(tx: Transaction, patient_id: str, prescriber: str, *, today: date, due_to: date) -> bool:
    """Return whether a review of this patient is overdue or due by ``due_to``, and was not made today."""
    row = await tx.row(
        "lists.reviews_due",
        owner=prescriber,
        today=today,
        due_to=due_to,
        after="",
        only=patient_id,
        state="open",
        limit=1,
    )
    return row is not None


async def list_alert_periods(
    tx: Transaction, patient_id: str, numbers: Collection[str], *, since: date
) -> list[tuple[str, str]]:
    """Return when each recent alert of one prescriber about this patient was raised, and when a fill last continued it."""
    rows = await tx.rows("work_lists.alerted", patient_id=patient_id, since=since)
    own_rows = (row for row in rows if row["prescriber"] in numbers)
    return [(row["raised_on"], max(row["raised_on"], row["continued_on"])) for row in own_rows]


async def list_prescribers_with_unviewed_alerts(tx: Transaction, patient_id: str) -> set[str]:
    """Return the numbers of the prescribers who have not seen the report behind one of this patient's clinical alerts."""
    return {row["prescriber"] for row in await tx.rows("work_lists.unviewed", patient_id=patient_id)}


async def mark_alerts_viewed(tx: Transaction, patient_id: str, prescriber: str, *, today: date) -> None:
    """Store that the prescriber has seen the report behind each of the patient's clinical alerts."""
    await tx.run("work_lists.view_alerts", patient_id=patient_id, prescriber=prescriber, today=today)


async def had_required_report(tx: Transaction, patient_id: str, account_id: str, *, since: datetime) -> bool:
    """Return whether this prescriber, or a delegate, has opened the patient's report as required work since a time."""
    row = await tx.row("work_lists.was_required", patient_id=patient_id, account_id=account_id, since=since)
    return row is not None
