"""Find every credential number that an account has, had or was reported with (rule 21).

A number that administrators have corrected on the form is not among them, because it never was the user's.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, get_args

from messages.registration import Applicant
from store.accounts.credentials import HeldCredential, Kind, build_stored_kind, match_key
from store.accounts.license_scopes import SHARED_SCOPE, build_scope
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
    scope: str = SHARED_SCOPE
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
    for account_id, number in _iter_by_importance(held_rows, change_rows):
        numbers[account_id].setdefault((number.kind, number.key), number)
    return {account_id: list(by_key.values()) for account_id, by_key in numbers.items()}


def _iter_by_importance(held_rows: Sequence[Row], change_rows: Sequence[Row]) -> Iterator[tuple[str, KnownNumber]]:
    """Yield the main numbers, then the additional ones, and then those of the history, each with its account's ID."""
    for row in held_rows:
        if row["is_main"]:
            kind, key = row["credential"], match_key(row["credential"], row["number_key"])
            yield row["account_id"], KnownNumber(kind, key, is_main=True, scope=row["scope"])
    for row in held_rows:
        if not row["is_main"]:  # Only DEA numbers can be additional.
            yield row["account_id"], KnownNumber("dea", match_key("dea", row["number_key"]), is_additional=True)
    for row in change_rows:
        # The change may have replaced a number that is still on the form.
        for kind, spelling in (*_iter_form_numbers(row["applicant"]), *_iter_history_numbers(row)):
            yield row["account_id"], KnownNumber(kind, match_key(kind, spelling))


def _iter_form_numbers(form_json: str) -> Iterator[tuple[Kind, str]]:
    form = Applicant.model_validate_json(form_json)
    for kind in get_args(Kind):
        if number := getattr(form, f"{kind}_number"):
            yield kind, number


def _iter_history_numbers(entry: Row) -> Iterator[tuple[Kind, str]]:
    """Yield the numbers in an entry of an account's history.

    A report of the licensing system has a ``ground`` such as ``credential:dea``, and the number as its ``reason``. An approved
    role has a ``reason`` that begins with "Role: ", and lines such as "License number: 222 (was 111)".
    """
    reason = entry["reason"] or ""
    if entry["what"] in ("number", "other_number"):
        yield entry["ground"].removeprefix("credential:"), reason
    elif reason.startswith("Role: "):
        for label, former_number in _REPLACED_NUMBER.findall(reason):
            yield label.lower(), former_number


async def is_noted(tx: Transaction, account_id: str, kind: Kind, number: str) -> bool:
    """Return whether this is one of an account's numbers."""
    return any((known.kind, known.key) == (kind, match_key(kind, number)) for known in await load(tx, account_id))


async def get_status(tx: Transaction, account_id: str, number: KnownNumber) -> tuple[str, HeldCredential | None]:
    """Return the scope of the status that a number has for this account, and that status if one was reported."""
    rows = await tx.rows("known_numbers.statuses", match_key=number.key)
    row_by_stored_kind = {row["credential"]: row for row in rows}
    personal_scope = number.scope or build_scope(account_id)
    for scope in (personal_scope, SHARED_SCOPE):
        row = row_by_stored_kind.get(build_stored_kind(number.kind, scope))
        if row is not None:
            return scope, build_from_row(HeldCredential, row, account_id=account_id, kind=number.kind)
    return SHARED_SCOPE, None


async def count_roles_with_prefix(tx: Transaction, prefix: str) -> dict[str, int]:
    """Count the accounts of each role whose license number has this prefix."""
    return {row["role"]: row["number"] for row in await tx.rows("known_numbers.roles_with_prefix", prefix=prefix)}
