"""Store alerts of users about patients (rule 28), and clinical alerts that the records cause (rule 29)."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Literal, NamedTuple

from messages.patient import PatientAlertPosted
from store.contract import Row, Transaction, as_text
from store.fields import read, read_one, run_with
from store.operations.audit import Operator, record_act
from store.paging import paged
from store.patients import patients


@dataclass(frozen=True, slots=True)
class PostedAlert:
    """An alert without its text."""

    alert_id: str
    author_id: str
    concern: str
    state: Literal["posted", "withdrawn"]


class Crossing(NamedTuple):
    """A clinical alert for one prescriber: on this day, the patient's records exceeded the threshold of a rule."""

    patient_id: str
    rule: str
    raised_on: str
    prescriber: str


@dataclass(frozen=True, slots=True)
class CrossingCount:
    """The number of clinical alerts that were found for a prescriber on a day."""

    prescriber: str
    noticed_on: date
    alerts: int


async def post(
    tx: Transaction, message: PatientAlertPosted, *, patient_key: str, part: str, now: datetime, seq: int
) -> bool:
    """Store an alert with its author. Return False if it exists already."""
    more = {"patient_key": patient_key, "part": part, "author_id": message.author, "posted_at": now, "seq": seq}
    return await run_with(tx, "alerts.post", message, **more) == 1


async def get(tx: Transaction, alert_id: str) -> PostedAlert | None:
    """Return an alert, or None."""
    return await read_one(tx, PostedAlert, "alerts.one", alert_id=alert_id)


async def withdraw(tx: Transaction, alert_id: str, *, by: str, now: datetime) -> bool:
    """Withdraw an alert. The store keeps it. Return False if it is already withdrawn."""
    return await tx.run("alerts.withdraw", alert_id=alert_id, withdrawn_at=as_text(now), withdrawn_by=by) == 1


async def listed(tx: Transaction, *, state: str, before: int, most: int) -> Sequence[Row]:
    """Return alerts in a state without patient and text, newest first. An empty state selects all."""
    return await tx.rows("alerts.listed", state=state, before=before, most=most)


async def reveal(
    tx: Transaction, alert_id: str, *, operator: Operator, why: str, now: datetime
) -> tuple[Row, str] | None:
    """Return an alert with its text, and the patient's present id. Return None if there is no such alert.

    The audit trail notes that the operator saw it (rule 60).
    """
    row = await tx.row("alerts.whole", alert_id=alert_id)
    if row is None:
        return None
    await record_act(tx, "alert revealed", f"alert {alert_id}", operator=operator, why=why, now=now)
    return row, (await patients.resolve(tx, row["patient_key"], row["part"]))[1]


async def posted(
    tx: Transaction, *, from_at: datetime, to_at: datetime, page: int = 1000
) -> AsyncIterator[Sequence[PostedAlert]]:
    """Yield the alerts that were posted between two moments and are not withdrawn, page by page."""
    span = {"from_at": as_text(from_at), "to_at": as_text(to_at)}
    async for rows in paged(tx, "alerts.posted", page=page, after={"after": ("no", 0)}, **span):
        yield [read(PostedAlert, row) for row in rows]


async def of_keys(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the alerts about patients with these keys, with their texts. Withdrawn ones are left out."""
    return await tx.rows("alerts.of_keys", keys=json.dumps(sorted(keys)))


async def replace_crossings(
    tx: Transaction, since: Mapping[str, str], crossings: Sequence[Crossing], *, noticed_on: date
) -> None:
    """Replace the clinical alerts of patients. ``since`` names the first day for each patient.

    An alert that exists already keeps the day on which it was found.
    """
    rows = await tx.rows("alerts.clinical_of", patients=json.dumps(sorted(since)))
    old = {Crossing._make(row) for row in rows if row["raised_on"] >= since[row["patient_id"]]}
    new = set(crossings)
    for gone in sorted(old - new):
        await tx.run("alerts.drop_clinical", **gone._asdict())
    await tx.insert_all("alerts.raise_clinical", [(*one, noticed_on.isoformat()) for one in sorted(new - old)])


async def crossing_counts(
    tx: Transaction, *, from_on: date, today: date, raised_from: date, page: int = 1000
) -> AsyncIterator[Sequence[CrossingCount]]:
    """Yield how many clinical alerts were found for each prescriber on each day before today, page by page."""
    pages = paged(
        tx, "alerts.noticed", page=page,
        after={"after_prescriber": ("prescriber", ""), "after_on": ("noticed_on", "")},
        from_on=from_on.isoformat(), today=today.isoformat(), raised_from=raised_from.isoformat(),
    )  # fmt: skip
    async for rows in pages:
        yield [CrossingCount(row["prescriber"], date.fromisoformat(row["noticed_on"]), row["alerts"]) for row in rows]
