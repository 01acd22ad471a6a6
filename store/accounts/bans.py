"""Find the bans that are in effect: the licensing offices' sanctions, and administrators' suspensions and revocations."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import date, datetime

from store.accounts.credentials import Kind
from store.accounts.license_scopes import read_scope
from store.contract import Row, Transaction, parse_optional_timestamp, parse_timestamp
from store.fields import build_from_row


@dataclass(frozen=True, slots=True)
class Sanction:
    """A credential that is suspended, surrendered or revoked, whether or not an account has its number."""

    kind: Kind
    key: str
    """The number in the form in which it is compared (``credentials.match_key``)."""
    scope: str
    """Empty if the sanction applies to all holders of the number. Otherwise it names one (``license_scopes.build_scope``)."""
    status: str
    lapses_on: date
    """The first day on which the credential is not valid."""
    message_at: datetime | None
    """The time of the last message about the number. Unlike a list's date, it does not change every week."""


async def list_sanctions(tx: Transaction) -> list[Sanction]:
    """Return all sanctions on file."""
    return [_read_sanction(row) for row in await tx.rows("bans.sanctions")]


def _read_sanction(row: Row) -> Sanction:
    scope = read_scope(row["credential"])
    return build_from_row(Sanction, row, kind=row["credential"].removesuffix(scope), key=row["match_key"], scope=scope)


async def list_barred_accounts(tx: Transaction) -> set[str]:
    """Return the accounts that an administrator has revoked or suspended."""
    return {row["account_id"] for row in await tx.rows("bans.barred")}


async def get_barred_at(tx: Transaction, account_id: str) -> datetime | None:
    """Return when an administrator last revoked or suspended an account."""
    (row,) = await tx.rows("bans.barred_at", account_id=account_id)
    return parse_optional_timestamp(row["changed_at"])


async def load_suspension_starts(tx: Transaction, account_id: str) -> dict[str, datetime]:
    """Return when each open suspension of an account began, by its cause."""
    rows = await tx.rows("bans.suspension_starts", account_id=account_id)
    return {row["cause"]: parse_timestamp(row["since_at"]) for row in rows}


async def list_changed(tx: Transaction, account_ids: Collection[str], *, since: datetime) -> set[str]:
    """Return those of the accounts that have an entry in their history since this time."""
    rows = await tx.rows("bans.changed", account_ids=sorted(account_ids), since=since)
    return {row["account_id"] for row in rows}
