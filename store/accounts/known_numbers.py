"""Find every credential number that an account has, had or was reported with (rule 21).

A number that administrators have corrected on the form is not among them, because it never was the user's.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, get_args

from messages.registration import Applicant
from store.accounts.credentials import HeldCredential, Kind, match_key
from store.accounts.license_scopes import build_scope
from store.contract import Row, Transaction
from store.fields import build_from_row

_REPLACED_NUMBER: Final = re.compile(r"^(License|CSP) number: .* \(was (.+)\)$", re.MULTILINE)
"""The approval of a new role replaces the form, so only this line in the account's history has the former number."""


@dataclass(frozen=True, slots=True)
class KnownNumber:
    """One number of an account."""

    kind: Kind
    key: str
    """Its ``credentials.match_key``."""
    is_main: bool = False
    is_additional: bool = False
    scope: str = ""
    """Whose status a main number has, as ``license_scopes`` explains."""


async def load(tx: Transaction, account_id: str) -> list[KnownNumber]:
    """Return the numbers of one account."""
    held_rows = await tx.rows("known_numbers.held", account_id=account_id)
    change_rows = await tx.rows("known_numbers.changes", account_id=account_id)
    return _read_numbers(held_rows, change_rows).get(account_id, [])


async def load_all(tx: Transaction) -> dict[str, list[KnownNumber]]:
    """Return the numbers of all accounts, by account ID."""
    return _read_numbers(await tx.rows("known_numbers.all_held"), await tx.rows("known_numbers.all_changes"))


def _read_numbers(held_rows: Sequence[Row], change_rows: Sequence[Row]) -> dict[str, list[KnownNumber]]:
    """Return each number of an account once, in its most important use."""
    numbers = defaultdict[str, dict[tuple[Kind, str], KnownNumber]](dict)
    for row in sorted(held_rows, key=lambda row: not row["is_main"]):
        kind, is_main = row["credential"], bool(row["is_main"])
        number = KnownNumber(kind, match_key(kind, row["number_key"]), is_main, not is_main, row["scope"])
        numbers[row["account_id"]].setdefault((kind, number.key), number)
    for row in change_rows:
        for kind, spelling in _read_change(row):
            number = KnownNumber(kind, match_key(kind, spelling))
            numbers[row["account_id"]].setdefault((kind, number.key), number)
    return {account_id: list(by_key.values()) for account_id, by_key in numbers.items()}


def _read_change(row: Row) -> Iterator[tuple[Kind, str]]:
    """Yield the numbers in an entry of the history, and those on the form, which the change may have replaced."""
    form = Applicant.model_validate_json(row["applicant"])
    for kind in get_args(Kind):
        if number := getattr(form, f"{kind}_number"):
            yield kind, number
    text = row["reason"] or ""
    if row["what"] != "change_approved":
        yield row["ground"].removeprefix("credential:"), text
    elif text.startswith("Role: "):
        for label, number in _REPLACED_NUMBER.findall(text):
            yield label.lower(), number


async def is_noted(tx: Transaction, account_id: str, kind: Kind, number: str) -> bool:
    """Return whether this is one of an account's numbers."""
    return any((known.kind, known.key) == (kind, match_key(kind, number)) for known in await load(tx, account_id))


async def get_status(tx: Transaction, account_id: str, number: KnownNumber) -> tuple[str, HeldCredential | None]:
    """Return the scope of the status that a number has for this account, and that status if one was reported."""
    rows = {row["credential"]: row for row in await tx.rows("known_numbers.statuses", match_key=number.key)}
    scope = number.scope or build_scope(account_id)
    if number.kind + scope not in rows:
        scope = ""
    row = rows.get(number.kind + scope)
    return scope, None if row is None else build_from_row(HeldCredential, row, account_id=account_id, kind=number.kind)


async def count_roles_with_prefix(tx: Transaction, prefix: str) -> dict[str, int]:
    """Count the accounts of each role whose license number has this prefix."""
    return {row["role"]: row["number"] for row in await tx.rows("known_numbers.roles_with_prefix", prefix=prefix)}
