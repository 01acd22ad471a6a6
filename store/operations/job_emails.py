"""Find the emails that a scheduled job has queued. Only the audit trail, with their hashed keys, names the job."""

from __future__ import annotations

import json
from collections.abc import Container
from dataclasses import dataclass
from datetime import date, datetime, timedelta

from store.contract import Transaction, format_db_timestamp
from store.fields import build_from_row
from store.operations import audit
from store.operations.audit import AuditKeys, keyed_hash


@dataclass(frozen=True, slots=True)
class JobEmail:
    """An email of a job. See ``OutgoingMessage`` for the fields."""

    name: str
    destination: str
    key: str
    facts_json: str
    state: str | None
    """Its state in the outbox, or None if it has not been queued."""


async def list_queued(
    tx: Transaction, job: str, on: date, *, since: datetime, keys: AuditKeys, including: Container[str]
) -> list[JobEmail]:
    """Return the emails that a job has queued for a date, which begins at ``since``.

    That day's emails with a deduplication key in ``including`` count too, because a handler may have queued them first.
    """
    # A job that runs every minute makes at most 1,440 entries a day, and a daily one makes one for each step.
    entries = await audit.list_for_record(tx, on.isoformat(), actor=f"sweep:{job}", limit=100_000)
    changes = [change for entry in entries for change in json.loads(entry["changes"] or "[]")]
    hashes = {values["key"] for statement, values in changes if statement == "outbox.stage"}
    until = max([format_db_timestamp(since + timedelta(days=1)), *(entry["acted_at"] for entry in entries)])
    rows = await tx.rows("job_emails.queued_between", since=format_db_timestamp(since), until=until)
    return [
        build_from_row(JobEmail, row)
        for row in rows
        if row["key"] in including or any(keyed_hash(row["key"], key) in hashes for key in keys.by_id.values())
    ]
