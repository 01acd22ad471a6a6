"""Store the alerts that users post about patients (rule 28). ``alerts.py`` has those that the records cause."""

from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.patient import PatientAlertPosted
from store.contract import Row, Transaction
from store.fields import build_from_row, read_one, run_with_attribute_parameters
from store.operations.audit import Change, Operator, record_operator_action
from store.paging import SortColumn, paged
from store.patients import patients


@dataclass(frozen=True, slots=True)
class PostedAlert:
    """An alert that a user has posted, without its text."""

    alert_id: str
    author_id: str
    concern: str
    state: Literal["posted", "withdrawn"]


async def post(
    tx: Transaction, message: PatientAlertPosted, *, patient_key: str, part: str, now: datetime, seq: int
) -> bool:
    """Store an alert with its author. Return False if it exists already."""
    columns = {"patient_key": patient_key, "part": part, "author_id": message.author, "posted_at": now, "seq": seq}
    return await run_with_attribute_parameters(tx, "alerts.post", message, **columns) == 1


async def get(tx: Transaction, alert_id: str) -> PostedAlert | None:
    """Return a posted alert, or None."""
    return await read_one(tx, PostedAlert, "alerts.one", alert_id=alert_id)


async def withdraw(tx: Transaction, alert_id: str, *, by: str, now: datetime) -> bool:
    """Withdraw an alert. The store keeps it. Return False if it is already withdrawn."""
    return await tx.run("alerts.withdraw", alert_id=alert_id, withdrawn_at=now, withdrawn_by=by) == 1


async def load_page(tx: Transaction, *, state: str, before: int, limit: int) -> Sequence[Row]:
    """Return a page of posted alerts without patient and text, newest first. An empty ``state`` selects all."""
    return await tx.rows("alerts.listed", state=state, before=before, limit=limit)


async def list_patient_ids(tx: Transaction, alert_id: str) -> list[str]:
    """Return the ID under which an alert's patient was posted, or an empty list if there is no such alert."""
    return [row["patient_key"] + row["part"] for row in await tx.rows("alerts.whole", alert_id=alert_id)]


async def reveal_alert(
    tx: Transaction, alert_id: str, *, operator: Operator, reason: str, now: datetime, changes: Sequence[Change] = ()
) -> tuple[Row, str] | None:
    """Return an alert with its text, and the patient's current ID. Return None if there is no such alert.

    The audit trail records that the operator saw it (rule 60).
    """
    row = await tx.row("alerts.whole", alert_id=alert_id)
    if row is None:
        return None
    await record_operator_action(
        tx, "alert revealed", f"alert {alert_id}", operator=operator, reason=reason, now=now, changes=changes
    )
    _is_shared, patient_id = await patients.resolve(tx, row["patient_key"], row["part"])
    return row, patient_id


async def page_posted(
    tx: Transaction, *, from_at: datetime, to_at: datetime, page: int = 1000
) -> AsyncIterator[Sequence[PostedAlert]]:
    """Yield the alerts that were posted in a period and are not withdrawn, page by page."""
    period = {"from_at": from_at, "to_at": to_at}
    async for rows in paged(
        tx, "alerts.posted", page=page, after={"after": SortColumn("no", starts_after=0)}, **period
    ):
        yield [build_from_row(PostedAlert, row) for row in rows]


async def load_parted(tx: Transaction) -> Sequence[Row]:
    """Return the alerts whose patient has since become two, by a separation or an undone merge."""
    pages = paged(tx, "alerts.parted", page=1000, after={"after": SortColumn("no", starts_after=0)})
    return [row async for rows in pages for row in rows if row["parted_at"]]


async def load_by_patient_keys(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the alerts about patients with these keys, with their texts. Withdrawn ones are left out."""
    return await tx.rows("alerts.of_keys", keys=sorted(keys))
