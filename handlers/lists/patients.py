"""Define the lists that name patients: reviews that are due, and clinical alerts (rules 28, 29, 55)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.history.disclosure.permission import match_prescriber_names
from handlers.lists import owners
from handlers.lists.reading import newest_first, oldest_first, row_to_model
from handlers.patients.names import repair_encoding
from handlers.patients.persons import load_record_set
from handlers.reviews.projection import read_patient_record
from handlers.rights.users import resolve_actor
from messages.list import DueReview, ListedPatient, PostedAlert, RaisedAlert
from store.contract import Row
from store.history import fills
from store.patients import patients

_YEAR: Final = timedelta(days=366)
_FILLS_MAX: Final = 500


@oldest_first(owners.prescriber, page=25, states=("open",), counted_column="patient_id")
async def reviews_due(context: AnyContext, rows: Sequence[Row]) -> Sequence[DueReview]:
    """Reviews that are due soon or overdue (rule 55)."""
    items = []
    for row in rows:
        filled_on = date.fromisoformat(row["last_filled_on"])
        patient = await _describe_patient(context, row["patient_id"], from_on=filled_on, to_on=filled_on)
        items.append(row_to_model(DueReview, row, patient=patient, cursor=row["mark"]))
    return items


@newest_first(owners.prescriber, page=25, by_day=True, states=("open",), counted_column="patient_id")
async def alerts(context: AnyContext, rows: Sequence[Row]) -> Sequence[RaisedAlert]:
    """Clinical alerts about your patients. The state `open` selects those whose report has not been viewed."""
    return [
        row_to_model(
            RaisedAlert, row, patient=await _describe_recent_patient(context, row["patient_id"]), cursor=row["mark"]
        )
        for row in rows
    ]


@newest_first(
    owners.administrator, page=25, query=lambda request: "lists.posted_alert" if request.only else "lists.posted_alerts"
)
async def posted_alerts(context: AnyContext, rows: Sequence[Row]) -> Sequence[PostedAlert]:
    """Patient alerts that users have posted."""
    items = []
    for row in rows:
        _, patient_id = await patients.resolve(context.tx, row["patient_key"], row["part"])
        items.append(row_to_model(PostedAlert, row, patient=await _describe_recent_patient(context, patient_id)))
    return items


@newest_first(owners.account, page=25)
async def own_alerts(context: AnyContext, rows: Sequence[Row]) -> Sequence[PostedAlert]:
    """Patient alerts that you have posted, including withdrawn alerts."""
    items = []
    for row in rows:
        patient = ListedPatient(patient_id=row["patient_key"] + row["part"])
        # Show the name only if the user has had a report on this patient. Otherwise an alert would reveal the name behind any ID.
        if row["reports"]:
            _, patient_id = await patients.resolve(context.tx, row["patient_key"], row["part"])
            patient = await _describe_recent_patient(context, patient_id)
        items.append(row_to_model(PostedAlert, row, patient=patient))
    return items


async def _describe_recent_patient(context: AnyContext, patient_id: str) -> ListedPatient:
    return await _describe_patient(context, patient_id, context.today - _YEAR, context.today)


async def _describe_patient(context: AnyContext, patient_id: str, from_on: date, to_on: date) -> ListedPatient:
    """Return the patient's name and birth date from their newest fill in a period. Without a fill, only the ID is returned.

    In a prescriber's lists, some fill must also carry the prescriber's name, because anyone can put a public number on
    a form.
    """
    # The record set has all keys of this person, including those of merged patients, and knows which records are theirs.
    record_set = await load_record_set(context.tx, [patient_id])
    rows = await fills.load_by_patient_keys(context.tx, record_set.keys, from_on=from_on, to_on=to_on, limit=_FILLS_MAX)
    # A fill with the same key may belong to a namesake.
    fill_rows = [row for row in rows if record_set.has(read_patient_record(row))]
    if not fill_rows:
        return ListedPatient(patient_id=patient_id)
    if context.message.list in ("reviews_due", "alerts"):
        # ``acts_for`` is the prescriber's account: the reader's own, or the supervisor's if the reader is a delegate.
        actor = await resolve_actor(context, context.message.reader, context.message.on_behalf_of, field="reader")
        if not any(await match_prescriber_names(context.tx, actor.acts_for, fill_rows)):
            return ListedPatient(patient_id=patient_id)
    newest = max(fill_rows, key=lambda row: str(row["filled_on"]))
    return ListedPatient(
        patient_id=patient_id,
        # ``repair_encoding`` fixes accented letters that were stored with the wrong encoding.
        last_name=repair_encoding(newest["patient_last_name"]),
        first_name=repair_encoding(newest["patient_first_name"]),
        date_of_birth=date.fromisoformat(newest["patient_born_on"]),
    )
