"""Find the emails that a scheduled job has queued. Only the audit trail, with their hashed keys, names the job."""

import json
from collections.abc import Container, Iterable
from dataclasses import dataclass
from datetime import date, datetime, timedelta

from store.contract import Row, Transaction, format_db_timestamp
from store.fields import build_from_row
from store.operations import audit
from store.operations.audit import AuditKeys, keyed_hash

_ENTRIES_MAX = 100_000
"""A job that runs every minute makes at most 1,440 entries a day, and a daily one makes one for each step."""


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
    entries = await audit.list_for_record(tx, on.isoformat(), actor=f"sweep:{job}", limit=_ENTRIES_MAX)
    key_hashes = _collect_staged_key_hashes(entries)
    day_end = format_db_timestamp(since + timedelta(days=1))
    last_run_at = max((entry["acted_at"] for entry in entries), default=day_end)  # A late run may be on a later day.
    rows = await tx.rows("job_emails.queued_between", since=since, until=max(day_end, last_run_at))
    return [
        build_from_row(JobEmail, row)
        for row in rows
        if row["key"] in including or _is_among(row["key"], key_hashes, keys)
    ]


def _collect_staged_key_hashes(entries: Iterable[Row]) -> set[str | None]:
    """Return the hashed deduplication keys of the emails that these audit entries have queued."""
    changes = (change for entry in entries for change in json.loads(entry["changes"] or "[]"))
    return {hashes["key"] for statement, hashes in changes if statement == "outbox.stage"}


def _is_among(email_key: str, key_hashes: Container[str | None], audit_keys: AuditKeys) -> bool:
    """Return whether an email's key has one of these hashes under any audit key, which may have been replaced since."""
    return any(keyed_hash(email_key, audit_key) in key_hashes for audit_key in audit_keys.by_id.values())
