"""Find out how current the state's license list is, and which accounts depend on a newer one (rule 21)."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta

from store.contract import Transaction, Value
from store.fields import build_from_row, read_count, read_one


@dataclass(frozen=True, slots=True)
class LicenseList:
    """A license list that was loaded."""

    listed_on: date | None
    """The date of the list, or None if it is undated."""


@dataclass(frozen=True, slots=True)
class AwaitingAccount:
    """An active account of which only a newer list can tell whether its CSP registration was renewed."""

    account_id: str
    lapses_on: date


@dataclass(frozen=True, slots=True)
class AwaitingFilter:
    """Selects the accounts of some roles whose registration lapses by one date, according to a list from before another."""

    roles: tuple[str, ...]
    lapses_by: date
    listed_before: date


@dataclass(frozen=True, slots=True)
class AccountRegistration:
    """An active account with the columns of its CSP registration. These are None if nobody has reported the number."""

    account_id: str
    role: str
    approved_at: datetime
    status: str | None
    lapses_on: date | None
    as_of: datetime | None
    source: str | None
    listed_on: date | None
    first_listed_on: date | None
    hold: str | None
    last_listed_on: date | None = None
    """The date of the last list that had the registration without its expiration date."""
    rejected_status: str | None = None
    """The status for which a list's row was rejected, unless another one was stored since."""


async def get_newest(tx: Transaction) -> LicenseList | None:
    """Return the list with the latest date, or None if no list was loaded."""
    return await read_one(tx, LicenseList, "license_lists.newest")


async def count_awaiting(tx: Transaction, selection: AwaitingFilter, *, limit: int) -> int:
    """Count the selected accounts, up to a limit."""
    return await read_count(tx, "license_lists.count_awaiting", **_build_parameters(selection), limit=limit)


async def load_awaiting(
    tx: Transaction, selection: AwaitingFilter, *, offset: int, limit: int
) -> list[AwaitingAccount]:
    """Return a page of the selected accounts, with the earliest expiration first."""
    rows = await tx.rows("license_lists.awaiting", **_build_parameters(selection), limit=limit, skipped=offset)
    return [build_from_row(AwaitingAccount, row) for row in rows]


async def count_suspended(tx: Transaction, *, lapses_after: date, lapses_by: date, limit: int) -> int:
    """Count the accounts that are suspended for an unconfirmed expiration between two dates, up to a limit."""
    return await read_count(
        tx, "license_lists.count_suspended", lapses_after=lapses_after, lapses_by=lapses_by, limit=limit
    )


async def count_active(tx: Transaction, roles: Collection[str], reported_since: date | None = None) -> int:
    """Count the active accounts of some roles, or only those whose registration was reported on or after a day."""
    rows = await tx.rows("license_lists.count_active", since=reported_since.isoformat() if reported_since else "")
    return sum(row["number"] for row in rows if row["role"] in roles)


async def list_doubtful(tx: Transaction, *, unreported_since: date | None) -> list[AccountRegistration]:
    """Return the registrations that are in renewal, held or rejected, and those that may not have been reported since a day."""
    # A message's time is in UTC, where the day can already be the next one.
    since = (unreported_since + timedelta(days=1)).isoformat() if unreported_since else ""
    return [build_from_row(AccountRegistration, row) for row in await tx.rows("license_lists.doubtful", since=since)]


async def list_for_accounts(tx: Transaction, account_ids: Sequence[str]) -> list[AccountRegistration]:
    """Return the registrations of those accounts that are active."""
    rows = await tx.rows("license_lists.of_accounts", account_ids=account_ids)
    return [build_from_row(AccountRegistration, row) for row in rows]


async def record_rejections(tx: Transaction, status_by_key: Mapping[str, str], seq: int) -> None:
    """Store the statuses for which rows were rejected, by ``credentials.match_key``. Only accounts' numbers are stored."""
    await tx.insert_all("license_lists.reject", [(status, seq, key) for key, status in status_by_key.items()])


def _build_parameters(selection: AwaitingFilter) -> dict[str, Value]:
    return {
        "roles": json.dumps(selection.roles),
        "lapses_by": selection.lapses_by.isoformat(),
        "listed_before": selection.listed_before.isoformat(),
    }
