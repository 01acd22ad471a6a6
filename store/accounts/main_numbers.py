"""Store when each of an account's main credential numbers was last confirmed (rule 21)."""

from dataclasses import dataclass
from datetime import datetime

from store.accounts.credentials import Kind
from store.contract import Transaction
from store.fields import read_one, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class MainNumber:
    """The number on which an account's access depends, for one kind of credential."""

    match_key: str
    """The number in the form in which it is compared (``credentials.match_key``)."""
    scope: str
    """Empty if the account has the status that all holders of the number share. Otherwise it says whose, as in ``:a17``."""
    confirmed_as_of: datetime | None
    """When a message or an approval last said that this is the account's number."""


async def get(tx: Transaction, account_id: str, kind: Kind) -> MainNumber | None:
    """Return an account's main number of this kind, or None."""
    return await read_one(tx, MainNumber, "credentials.held_number", account_id=account_id, credential=kind)


async def confirm(tx: Transaction, account_id: str, kind: Kind, *, as_of: datetime) -> None:
    """Store that the account's current number was the right one at this time, unless a later time is stored."""
    await run_with_attribute_parameters(
        tx, "credentials.confirm_number", account_id=account_id, credential=kind, as_of=as_of
    )
