"""Find open law enforcement cases across accounts, and close one for a user who no longer has access (rules 24, 104)."""

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from store.contract import Row, Transaction
from store.fields import run_with_attribute_parameters


class Case(NamedTuple):
    """One user's case. Colleagues who work on the same investigation each have their own."""

    account_id: str
    case_number: str


async def list_open(tx: Transaction, case_number: str) -> list[Case]:
    """Return everybody's open cases with this number, in uppercase or lowercase letters."""
    rows = await tx.rows("cases.open_with_number", case_number=case_number)
    return [Case(row["account_id"], row["case_number"]) for row in rows]


async def close_for_user(tx: Transaction, case: Case, *, closed_on: date, closed_by: str, closing_reason: str) -> bool:
    """Close a case with an administrator's address and reason. Return False if it is not open."""
    closing = {"closed_on": closed_on, "closed_by": closed_by, "closing_reason": closing_reason}
    return await run_with_attribute_parameters(tx, "cases.close_for_user", case, **closing) == 1


async def list_for_administrators(tx: Transaction, account_id: str, *, limit: int) -> Sequence[Row]:
    """Return an account's open cases, and then those that an administrator closed, each group newest first."""
    return await tx.rows("cases.for_administrators", account_id=account_id, limit=limit)
