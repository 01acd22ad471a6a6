"""Count failed sign-ins for each email address, and lock addresses that have too many (rule 37).

Unknown addresses are counted too, so that nobody can learn who has an account (rule 36).
"""

from dataclasses import dataclass
from datetime import datetime

from messages.message import normalize_address
from store.contract import Row, Transaction, parse_optional_timestamp
from store.fields import build_from_row


@dataclass(frozen=True, slots=True)
class LoginFailures:
    """The failed sign-ins of one address."""

    number: int
    """The number of failures since the last lock."""
    locked_until: datetime | None
    """When the last lock ends or ended."""
    locks: int
    """How many times the address has been locked."""


async def locked_until(tx: Transaction, address: str) -> datetime | None:
    """Return until when the address is or was locked. This never waits for another transaction."""
    row = await tx.row("logins.locked_until", address_key=normalize_address(address))
    return None if row is None else parse_optional_timestamp(row["locked_until"] or None)


async def get_for_update(tx: Transaction, address: str) -> LoginFailures:
    """Return the failures of an address. No other transaction can count one until this one ends."""
    row = await tx.row("logins.of_address", address_key=normalize_address(address))
    return LoginFailures(number=0, locked_until=None, locks=0) if row is None else _read_failures(row)


async def count_failure(tx: Transaction, address: str, *, now: datetime, counts_from: datetime) -> LoginFailures:
    """Count one more failure and return all. Failures before ``counts_from`` no longer count."""
    (row,) = await tx.rows(
        "logins.failed",
        address_key=normalize_address(address),
        now=now,
        counts_from=counts_from,
    )
    return _read_failures(row)


async def lock(tx: Transaction, address: str, *, until: datetime) -> None:
    """Lock the address until the given time."""
    await tx.run("logins.lock", address_key=normalize_address(address), locked_until=until)


async def clear(tx: Transaction, address: str) -> None:
    """Delete all failures and locks of the address."""
    await tx.run("logins.forget", address_key=normalize_address(address))


async def delete_old(tx: Transaction, before: datetime, *, locked_before: datetime, page: int) -> int:
    """Delete up to ``page`` rows whose failures began before ``before``. Keep those whose lock ended after ``locked_before``.

    Returns:
        How many were deleted. If it is 0, none are left.
    """
    return await tx.run(
        "logins.forget_before",
        moment=before,
        locked_before=locked_before,
        limit=page,
    )


def _read_failures(row: Row) -> LoginFailures:
    return build_from_row(LoginFailures, row, number=row["failures"])
