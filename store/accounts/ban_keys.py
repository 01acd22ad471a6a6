"""Tell which bans are new, quickly enough for a page, by comparing short keys instead of loading the bans."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from store.contract import Transaction


class BanKeys(NamedTuple):
    """The bans that are in effect at one moment."""

    decisions: frozenset[str] = frozenset()
    """When an administrator barred an account, a space, and the account's ID."""
    sanctions: frozenset[str] = frozenset()
    """A credential's row number, a space, and its status."""

    def list_new_decisions(self, earlier: BanKeys) -> list[str]:
        """Return the IDs of the accounts that administrators have barred since, the latest first."""
        return [key.split()[-1] for key in sorted(self.decisions - earlier.decisions, reverse=True)]

    def list_new_sanctions(self, earlier: BanKeys) -> list[int]:
        """Return the row numbers of the credentials that have been sanctioned since."""
        return [int(key.split()[0]) for key in self.sanctions - earlier.sanctions]


async def load(tx: Transaction) -> BanKeys:
    """Return the keys of all bans."""
    (row,) = await tx.rows("ban_keys.all")
    return BanKeys(*(frozenset(row[name].split(",") if row[name] else ()) for name in BanKeys._fields))


async def list_holders(tx: Transaction, credential_nos: Iterable[int]) -> set[str]:
    """Return the accounts that have one of these credentials as a main number."""
    return {row["account_id"] for no in credential_nos for row in await tx.rows("ban_keys.holders", no=no)}
