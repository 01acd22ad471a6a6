"""Find the accounts that belong to an e-mail address, also closed ones and those that have another address now."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from messages.message import normalise_address
from store.accounts.accounts import State
from store.contract import Transaction
from store.fields import read


@dataclass(frozen=True, slots=True)
class KnownAccount:
    """An account that has or had an address. ``is_present``: it is the one open account that has it now (rule 2)."""

    account_id: str
    role: str
    state: State
    is_present: bool


async def accounts_of(tx: Transaction, address: str) -> Sequence[KnownAccount]:
    """Return the accounts that have this address or had it, the newest first."""
    key = normalise_address(address)
    return [
        read(KnownAccount, row, is_present=row["email_key"] == key and row["state"] in ("active", "suspended"))
        for row in await tx.rows("addresses.accounts", email_key=key)
    ]


async def of_role(tx: Transaction, role: str) -> Sequence[str]:
    """Return the addresses of the active accounts with this role, the oldest first."""
    return [row["email"] for row in await tx.rows("addresses.of_role", role=role)]


async def last_closed(tx: Transaction, address: str) -> str:
    """Return the id of the newest closed account with this address, or an empty one."""
    row = await tx.row("addresses.last_closed", email_key=normalise_address(address))
    return "" if row is None else row["account_id"]
