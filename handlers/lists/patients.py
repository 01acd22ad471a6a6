"""Lists with patients: reviews that are due, and alerts (rules 28, 29, 55)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.history.permission import match_prescriber_names
from handlers.lists import owners
from handlers.lists.reading import newest_first, oldest_first, shown
from handlers.patients.names import repair_encoding
from handlers.patients.persons import load_record_set
from handlers.reviews.projection import read_patient_record
from handlers.rights.users import actor_of
from messages.list import DueReview, ListedPatient, PostedAlert, RaisedAlert
from store.contract import Row
from store.history import fills
from store.patients import patients

_YEAR: Final = timedelta(days=366)
_FILLS_MAX: Final = 500


@oldest_first(owners.prescriber, page=25, states=("open",))
async def reviews_due(context: AnyContext, rows: Sequence[Row]) -> Sequence[DueReview]:
    """Reviews that are due soon or overdue. A review is not overdue if the last supply ended before its due date."""
    found = []
    for row in rows:
        filled_on = date.fromisoformat(row["last_filled_on"])
        found.append(shown(DueReview, row, patient=await _patient(context, row["patient_id"], filled_on, filled_on)))
    return found


@newest_first(owners.prescriber, page=25, by_day=True)
async def alerts(context: AnyContext, rows: Sequence[Row]) -> Sequence[RaisedAlert]:
    """Clinical alerts about one's own patients."""
    return [shown(RaisedAlert, row, patient=await _recent_patient(context, row["patient_id"])) for row in rows]


@newest_first(
    owners.administrator, page=25, query=lambda asked: "lists.posted_alert" if asked.only else "lists.posted_alerts"
)
async def posted_alerts(context: AnyContext, rows: Sequence[Row]) -> Sequence[PostedAlert]:
    """Alerts that users posted about patients."""
    found = []
    for row in rows:
        _, patient_id = await patients.resolve(context.tx, row["patient_key"], row["part"])
        found.append(shown(PostedAlert, row, patient=await _recent_patient(context, patient_id)))
    return found


@newest_first(owners.account, page=25)
async def own_alerts(context: AnyContext, rows: Sequence[Row]) -> Sequence[PostedAlert]:
    """One's own alerts about patients, also withdrawn ones."""
    found = []
    for row in rows:
        patient = ListedPatient(patient_id=row["patient_key"] + row["part"])
        if row["reports"]:  # otherwise an alert would turn any id into a name
            _, patient_id = await patients.resolve(context.tx, row["patient_key"], row["part"])
            patient = await _recent_patient(context, patient_id)
        found.append(shown(PostedAlert, row, patient=patient))
    return found


async def _recent_patient(context: AnyContext, patient_id: str) -> ListedPatient:
    return await _patient(context, patient_id, context.today - _YEAR, context.today)


async def _patient(context: AnyContext, patient_id: str, from_on: date, to_on: date) -> ListedPatient:
    """Return the patient as the newest fill between two days describes them. Without a fill, only the id is known.

    A prescriber needs a fill with their own name, because anybody can write a public number on a form.
    """
    owned = await load_record_set(context.tx, [patient_id])
    found = await fills.of_keys(context.tx, owned.keys, from_on=from_on, to_on=to_on, most=_FILLS_MAX)
    if context.message.list in ("reviews_due", "alerts"):
        actor = await actor_of(context, context.message.reader, context.message.on_behalf_of, field="reader")
        if not any(await match_prescriber_names(context.tx, actor.acts_for, found)):
            found = ()
    for row in sorted(found, key=lambda row: str(row["filled_on"]), reverse=True):
        if owned.has(read_patient_record(row)):
            return ListedPatient(
                patient_id=patient_id,
                last_name=repair_encoding(row["patient_last_name"]),
                first_name=repair_encoding(row["patient_first_name"]),
                date_of_birth=date.fromisoformat(row["patient_born_on"]),
            )
    return ListedPatient(patient_id=patient_id)
