"""Look up one patient on a prescriber's lists of due reviews and clinical alerts (rules 29, 55, 105)."""

from collections.abc import Collection
from datetime import date, datetime
from typing import NamedTuple

from store.contract import Transaction


class Alert(NamedTuple):
    """One prescriber's clinical alert about a patient ID, which namesakes may share."""

    patient_id: str
    rule: str
    raised_on: str
    prescriber: str
    fill: str
    """The fill that raised the alert. It is empty if an earlier release stored the alert."""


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


async def list_alerts(tx: Transaction, patient_id: str, numbers: Collection[str], *, since: date) -> list[Alert]:
    """Return one prescriber's alerts about this patient that were raised or continued since a day."""
    rows = await tx.rows("work_lists.alerted", patient_id=patient_id, since=since)
    return [Alert(*row) for row in rows if row["prescriber"] in numbers]


async def list_unviewed_alerts(tx: Transaction, patient_id: str, numbers: Collection[str]) -> list[Alert]:
    """Return one prescriber's alerts about this patient whose report the prescriber has not seen."""
    rows = await tx.rows("work_lists.unviewed", patient_id=patient_id)
    return [Alert(*row) for row in rows if row["prescriber"] in numbers]


async def mark_alert_viewed(tx: Transaction, alert: Alert, *, today: date) -> None:
    """Store that the prescriber has seen the report behind one alert."""
    await tx.run(
        "work_lists.view_alert",
        patient_id=alert.patient_id,
        rule=alert.rule,
        raised_on=alert.raised_on,
        prescriber=alert.prescriber,
        today=today,
    )


async def had_required_report(tx: Transaction, patient_id: str, account_id: str, *, since: datetime) -> bool:
    """Return whether this prescriber, or a delegate, has opened the patient's report as required work since a time."""
    row = await tx.row("work_lists.was_required", patient_id=patient_id, account_id=account_id, since=since)
    return row is not None
