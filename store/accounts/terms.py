"""Store the versions of the terms of use, and who accepted them (rules 1 and 26)."""

from dataclasses import dataclass
from datetime import date, datetime

from store.contract import Transaction, parse_timestamp
from store.fields import collect_parameters, read_one


@dataclass(frozen=True, slots=True)
class Terms:
    """One version of the terms of use."""

    version: str
    effective_on: date


async def publish(
    tx: Transaction, version: str, effective_on: date, *, by: str, now: datetime, text: str | None = None
) -> bool:
    """Store a new version. Return False if it exists already."""
    values = collect_parameters(
        "terms.publish", version=version, effective_on=effective_on, published_at=now, published_by=by
    )
    if text is None:
        return await tx.run("terms.publish", **values) == 1
    return await tx.run("terms.publish_with_text", **values, text=text) == 1


async def cancel(tx: Transaction, version: str, *, now: datetime) -> None:
    """Store that a version never applies."""
    await tx.run("terms.cancel", version=version, canceled_at=now)


async def get(tx: Transaction, version: str) -> Terms | None:
    """Return a version, or None."""
    return await read_one(tx, Terms, "terms.one", version=version)


async def get_current(tx: Transaction, today: date) -> Terms | None:
    """Return the version that applies on a date. None if there is none yet."""
    return await read_one(tx, Terms, "terms.in_force", today=today)


async def accept(tx: Transaction, account_id: str, version: str, *, accepted_at: datetime, now: datetime) -> bool:
    """Store that a user accepted a version. Return False if this is already stored."""
    values = collect_parameters(
        "terms.accept", account_id=account_id, version=version, accepted_at=accepted_at, recorded_at=now
    )
    return await tx.run("terms.accept", **values) == 1


async def accept_at_registration(tx: Transaction, account_id: str) -> None:
    """Store the version that the user accepted at the registration."""
    await tx.run("terms.accept_at_registration", account_id=account_id)


async def accepted_at(tx: Transaction, account_id: str, version: str) -> datetime | None:
    """Return when a user accepted a version, or None."""
    row = await tx.row("terms.accepted", account_id=account_id, version=version)
    return parse_timestamp(row["accepted_at"]) if row is not None else None


async def has_accepted_any(tx: Transaction, account_id: str) -> bool:
    """Return whether a user has ever accepted a version. Only users who were imported may not have."""
    return await tx.row("terms.accepted_any", account_id=account_id) is not None
