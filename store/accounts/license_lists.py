"""Find out how current the state's license list is, and which accounts depend on a newer one (rule 21)."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import date

from store.contract import Transaction, Value
from store.fields import build_from_row, read_count, read_one


@dataclass(frozen=True, slots=True)
class LicenseList:
    """A license list that was loaded."""

    listed_on: date | None
    """The date of the list, or None if it is undated."""


@dataclass(frozen=True, slots=True)
class AwaitingAccount:
    """An active account of which only a newer list can tell whether its CSP registration was renewed."""

    account_id: str
    lapses_on: date


@dataclass(frozen=True, slots=True)
class AwaitingFilter:
    """Selects the accounts of some roles whose registration lapses by one date, according to a list from before another."""

    roles: tuple[str, ...]
    lapses_by: date
    listed_before: date


async def get_newest(tx: Transaction) -> LicenseList | None:
    """Return the list with the latest date, or None if no list was loaded."""
    return await read_one(tx, LicenseList, "license_lists.newest")


async def count_awaiting(tx: Transaction, selection: AwaitingFilter, *, limit: int) -> int:
    """Count the selected accounts, up to a limit."""
    return await read_count(tx, "license_lists.count_awaiting", **_build_parameters(selection), most=limit)


async def load_awaiting(
    tx: Transaction, selection: AwaitingFilter, *, offset: int, limit: int
) -> list[AwaitingAccount]:
    """Return a page of the selected accounts, with the earliest expiration first."""
    rows = await tx.rows("license_lists.awaiting", **_build_parameters(selection), most=limit, skipped=offset)
    return [build_from_row(AwaitingAccount, row) for row in rows]


def _build_parameters(selection: AwaitingFilter) -> dict[str, Value]:
    return {
        "roles": json.dumps(selection.roles),
        "lapses_by": selection.lapses_by.isoformat(),
        "listed_before": selection.listed_before.isoformat(),
    }
