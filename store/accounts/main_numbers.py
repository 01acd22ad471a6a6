"""Store how recent the information is that an account has its main credential numbers (rule 21)."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from store.accounts.credentials import Kind
from store.contract import Transaction
from store.fields import build_from_row, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class MainNumber:
    """The number on which an account's access depends, for one kind of credential."""

    match_key: str
    scope: str
    """Whose status it has, as ``license_scopes`` explains."""
    confirmed_as_of: datetime | None
    """When a message or an approval last said that this is the account's number."""


async def get(tx: Transaction, account_id: str, kind: Kind) -> MainNumber | None:
    """Return an account's main number of this kind, or None."""
    row = await tx.row("credentials.held_number", account_id=account_id, credential=kind)
    return None if row is None else build_from_row(MainNumber, row)


async def confirm(tx: Transaction, account_id: str, kind: Kind, *, as_of: datetime) -> None:
    """Store that the account's current number was the right one at this time, unless a later time is stored."""
    await run_with_attribute_parameters(
        tx, "credentials.confirm_number", account_id=account_id, credential=kind, as_of=as_of
    )
