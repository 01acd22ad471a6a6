"""Store each account's second factor for multi-factor authentication (rule 122).

A factor is the seed of an authenticator app (TOTP), with single-use recovery codes. The seed is encrypted with one of
the site's sealing keys. Lock the account with ``accounts.get_for_update`` before you change its factor.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from store.contract import Row, Transaction
from store.fields import build_from_row, run_with_attribute_parameters
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class Factor:
    """The encrypted seed of an authenticator app, and the hashes of the unused recovery codes."""

    account_id: str
    seed: str = field(repr=False)
    """The ID of the sealing key, a period, and the encrypted seed."""
    last_step: int
    """The TOTP time step of the last accepted code, so that no code works twice."""
    failures: int
    """The number of wrong codes since then."""
    recovery_hashes: tuple[str, ...] = field(repr=False)
    added_at: datetime

    @property
    def key_id(self) -> str:
        """Return the ID of the sealing key to which the seed is encrypted."""
        return self.seed.partition(".")[0]


async def get(tx: Transaction, account_id: str) -> Factor | None:
    """Return the second factor of an account, or None."""
    row = await tx.row("factors.one", account_id=account_id)
    return None if row is None else _read_factor(row)


async def put(tx: Transaction, factor: Factor) -> None:
    """Store a factor, replacing the account's current one."""
    await _write_factor(tx, "factors.put", factor)


async def save_usage(tx: Transaction, factor: Factor) -> None:
    """Store the last accepted time step, the remaining recovery codes and the number of wrong codes."""
    await _write_factor(tx, "factors.set_use", factor)


async def remove(tx: Transaction, account_id: str) -> bool:
    """Delete the factor of an account. Return False if it has none."""
    return await tx.run("factors.remove", account_id=account_id) == 1


async def count_by_key(tx: Transaction) -> dict[str, int]:
    """Return how many seeds each sealing key encrypts."""
    return {row["key_id"]: int(row["number"]) for row in await tx.rows("factors.per_key")}


async def iter_by_key(tx: Transaction, key_id: str, *, page: int = 500) -> AsyncIterator[Sequence[Factor]]:
    """Yield the factors whose seed this key encrypts, page by page."""
    async for rows in paged(
        tx, "factors.with_key", page=page, after={"after": SortColumn("account_id", starts_after="")}, key_id=key_id
    ):
        yield [_read_factor(row) for row in rows]


async def set_seed(tx: Transaction, factor: Factor, *, previous_seed: str) -> None:
    """Store a re-encrypted seed, provided that the stored seed is still ``previous_seed``."""
    await run_with_attribute_parameters(tx, "factors.set_seed", factor, was=previous_seed)


async def _write_factor(tx: Transaction, statement: str, factor: Factor) -> None:
    await run_with_attribute_parameters(tx, statement, factor, recovery_hashes=" ".join(factor.recovery_hashes))


def _read_factor(row: Row) -> Factor:
    return build_from_row(Factor, row, recovery_hashes=tuple(row["recovery_hashes"].split()))
