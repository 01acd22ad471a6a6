"""Check the current password that a user gives with a change of password, address or second factor (rules 37, 38).

It is optional, because some portals check it with a login of their own.
"""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple

from handlers.accounts.lockout import check_not_locked, count_failure, locked
from handlers.accounts.passwords import CheckedPassword, check_password
from handlers.context import Context, PrepareContext
from handlers.outcomes import Refuse
from messages.account import FromUser
from store.accounts import accounts, logins
from store.accounts.accounts import Account
from store.contract import Conflict, Transaction

_WRONG = Refuse("wrong", "The current password is wrong.", field="current_password")


class AddressState(NamedTuple):
    """The present password and lock of an address."""

    password_hash: str | None
    locked_until: datetime | None


async def read_current(tx: Transaction, message: FromUser) -> AddressState:
    """Return the present password and lock of the account. This is a ``read_first`` function."""
    account = await accounts.get(tx, message.account_id)
    if account is None:
        return AddressState(None, None)
    return AddressState(account.password_hash, await logins.locked_until(tx, account.email))


def compare_current(sealed: str | None, context: PrepareContext) -> CheckedPassword | None:
    """Compare the password with what ``read_current`` found. Return None if the message has none."""
    return None if sealed is None else compare_unless_locked(sealed, context, field="current_password")


def compare_unless_locked(sealed: str, context: PrepareContext, *, field: str) -> CheckedPassword:
    """Compare a password with the ``AddressState`` that was read first. Refuse a locked address at once."""
    state: AddressState = context.snapshot
    if state.locked_until is not None and state.locked_until > context.now:
        raise locked(state.locked_until)
    return check_password(sealed, state.password_hash, context, field=field)


async def check_current(context: Context, account: Account, checked: CheckedPassword | None) -> None:
    """Refuse the message if it has a wrong password, and count that like a failed login."""
    if checked is None:
        return
    if checked.compared_with != account.password_hash:
        raise Conflict("The password changed while it was checked.")
    await check_not_locked(context, account.email)
    if not checked.is_right:
        raise await count_failure(context, account.email, account, _WRONG)
