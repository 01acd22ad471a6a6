"""Find out in one statement which background work is due. Work that the statement omits waits for up to a minute."""

from datetime import datetime, timedelta
from typing import Final, Literal

from store.contract import Transaction, format_db_timestamp
from store.messaging.mail_failures import RETRY_DELAYS

WorkKind = Literal["outbox", "deferred", "backlog", "projection", "journal"]

_TAKEOVER_TIME: Final = timedelta(seconds=5)
"""Another process's lease on the projection counts for this long after its end, because that process may have died."""


async def load_kinds(
    tx: Transaction, *, now: datetime, machine: str, seen_note_no: int, taken_to: int, confirmed_number: int
) -> list[WorkKind]:
    """Return the kinds of due work. The last three arguments are this process's position in the journal."""
    first_at, second_at, third_at = (format_db_timestamp(now - delay) for delay in RETRY_DELAYS)
    rows = await tx.rows(
        "due_work.kinds",
        now=now,
        first_at=first_at,
        second_at=second_at,
        third_at=third_at,
        machine=machine,
        recently=now - _TAKEOVER_TIME,
        seen_note_no=seen_note_no,
        taken_to=taken_to,
        confirmed=confirmed_number,
    )
    return [row["kind"] for row in rows]
