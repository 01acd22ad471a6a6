"""Keep separate statuses for the holders of one license number, because different boards issue the same numbers (rule 21).

A status's *scope* says whom it applies to. It is empty if all holders of the number share the status, and ``:a17`` if the
status was reported for the account or registration ``a17``. The column ``credential`` has the kind followed by the scope, as in
``license:a17``. A ``key`` is the ``credentials.match_key`` of a license number.
"""

from dataclasses import dataclass
from typing import Final

from store.contract import Transaction
from store.fields import build_from_row

SHARED_SCOPE: Final = ""
UNASSIGNED_SCOPE: Final = ":?"
"""The scope of a sanction that may be any of several people's. No account can have this ID, so the sanction suspends nobody."""


@dataclass(frozen=True, slots=True)
class LicenseHolder:
    """An account that has a license number, in any state."""

    account_id: str
    state: str
    scope: str


def build_scope(account_id: str) -> str:
    """Return the scope of an account's own status."""
    return f":{account_id}"


def get_owner_id(scope: str) -> str:
    """Return the ID of the account or registration for which a status was reported."""
    return scope.removeprefix(":")


def read_scope(credential: str) -> str:
    """Return the scope in a value of the column ``credential``."""
    _kind, colon, owner_id = credential.partition(":")
    return colon + owner_id


async def load_statuses(tx: Transaction, key: str) -> dict[str, str]:
    """Return the statuses that were reported for single holders of a number, by scope and the newest first."""
    rows = await tx.rows("license_scopes.list", match_key=key)
    return {read_scope(row["credential"]): row["status"] for row in rows}


async def list_holders(tx: Transaction, key: str) -> list[LicenseHolder]:
    """Return the accounts that have a license number."""
    return [build_from_row(LicenseHolder, row) for row in await tx.rows("license_scopes.holders", match_key=key)]


async def follow(tx: Transaction, account_id: str, scope: str) -> None:
    """Make an account use the status in this scope instead of the shared one. Do nothing if its number has none there."""
    await tx.run("license_scopes.follow", account_id=account_id, scope=scope)
