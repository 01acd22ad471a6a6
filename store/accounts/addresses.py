"""Find the accounts that have or once had an email address, including closed accounts."""

from collections.abc import Sequence
from dataclasses import dataclass

from messages.message import normalize_address
from store.accounts.accounts import State
from store.contract import Transaction
from store.fields import build_from_row


@dataclass(frozen=True, slots=True)
class KnownAccount:
    """An account that has or once had a given email address."""

    account_id: str
    role: str
    state: State
    is_present: bool
    """Whether this is the one open (active or suspended) account that has the address now (rule 2)."""


async def list_accounts(tx: Transaction, address: str) -> Sequence[KnownAccount]:
    """Return the accounts that have this address or had it, the newest first."""
    email_key = normalize_address(address)
    accounts = []
    for row in await tx.rows("addresses.accounts", email_key=email_key):
        is_open = row["state"] in ("active", "suspended")
        accounts.append(build_from_row(KnownAccount, row, is_present=is_open and row["email_key"] == email_key))
    return accounts


async def list_by_role(tx: Transaction, role: str) -> Sequence[str]:
    """Return the addresses of the active accounts with this role, the oldest first."""
    return [row["email"] for row in await tx.rows("addresses.of_role", role=role)]


async def find_last_closed_id(tx: Transaction, address: str) -> str:
    """Return the ID of the newest closed account with this address, or an empty string."""
    row = await tx.row("addresses.last_closed", email_key=normalize_address(address))
    return "" if row is None else row["account_id"]
