"""Read how much has been sent since an email last failed."""

from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from store.contract import Transaction, parse_timestamp
from store.fields import build_from_row


class LastFailure(NamedTuple):
    """The newest bounce or rejection."""

    failed_at: datetime
    is_rejection: bool


@dataclass(frozen=True, slots=True)
class Probe:
    """The first email after the pause of an address that has failed repeatedly."""

    status: str
    """The status for which the address was suppressed."""
    sent_at: datetime
    restored_at: datetime | None


async def find_last_failure(tx: Transaction) -> LastFailure | None:
    """Return the newest failure of any email, or None if none has ever failed."""
    failures = []
    if row := await tx.row("bounce_silence.newest_failure"):
        failures.append(LastFailure(parse_timestamp(row["failed_at"]), bool(row["is_rejection"])))
    if row := await tx.row("bounce_silence.newest_forwarding_failure"):
        failures.append(LastFailure(parse_timestamp(row["failed_at"]), is_rejection=False))
    return max(failures, default=None)


async def find_sending_period(tx: Transaction, since: datetime, count: int) -> tuple[datetime, datetime] | None:
    """Return when a mail server accepted the first and the last of the next ``count`` emails, or None if it got fewer."""
    (row,) = await tx.rows("bounce_silence.sent", since=since, limit=count)
    return (parse_timestamp(row["first_at"]), parse_timestamp(row["last_at"])) if row["count"] == count else None


async def list_unbounced_probes(tx: Transaction, since: datetime) -> list[Probe]:
    """Return the probes since a time for which no failure is known."""
    rows = await tx.rows("bounce_silence.probes", since=since)
    return [build_from_row(Probe, row) for row in rows]
