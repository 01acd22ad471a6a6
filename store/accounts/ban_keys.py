"""Tell which bans are new, quickly enough for a page, by comparing short keys instead of loading the bans."""

from collections.abc import Iterable
from typing import NamedTuple

from store.contract import Transaction


class BanKeys(NamedTuple):
    """The bans that are in effect at one moment. The keys are texts, because the last check is stored as JSON."""

    decisions: frozenset[str] = frozenset()
    """When an administrator barred an account, a space, and the account's ID."""
    sanctions: frozenset[str] = frozenset()
    """A credential's row number, a space, and its status."""

    def list_new_decisions(self, earlier: BanKeys) -> list[str]:
        """Return the IDs of the accounts that administrators have barred since, the latest first."""
        return [_read_account_id(key) for key in sorted(self.decisions - earlier.decisions, reverse=True)]

    def list_new_sanctions(self, earlier: BanKeys) -> list[int]:
        """Return the row numbers of the credentials that have been sanctioned since."""
        return [_read_credential_no(key) for key in self.sanctions - earlier.sanctions]


def _read_account_id(decision_key: str) -> str:
    *_barred_at, account_id = decision_key.split()
    return account_id


def _read_credential_no(sanction_key: str) -> int:
    credential_no, _status = sanction_key.split()
    return int(credential_no)


async def load(tx: Transaction) -> BanKeys:
    """Return the keys of all bans."""
    (row,) = await tx.rows("ban_keys.all")
    return BanKeys(decisions=_split_keys(row["decisions"]), sanctions=_split_keys(row["sanctions"]))


def _split_keys(joined_keys: str | None) -> frozenset[str]:
    return frozenset(joined_keys.split(",") if joined_keys else ())


async def list_holders(tx: Transaction, credential_nos: Iterable[int]) -> set[str]:
    """Return the accounts that have one of these credentials as a main number."""
    return {row["account_id"] for no in credential_nos for row in await tx.rows("ban_keys.holders", no=no)}
