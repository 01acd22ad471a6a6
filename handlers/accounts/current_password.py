"""Check the current password that a user enters to change their password, email address or MFA device (rules 37, 38).

The password is optional, because some portals verify it with their own login. Hashing is slow, so the check has three
steps: read the stored hash, compare the password outside the transaction, and act on the result inside the transaction.
"""

from datetime import datetime
from typing import NamedTuple

from handlers.accounts.lockout import check_not_locked, count_login_failure, lockout_refusal
from handlers.accounts.passwords import CheckedPassword, check_password
from handlers.context import Context, PrepareContext
from handlers.outcomes import Refuse
from messages.account import FromUser
from store.accounts import accounts, logins
from store.accounts.accounts import Account
from store.contract import Conflict, Transaction

_WRONG_PASSWORD = Refuse("wrong", "The current password is incorrect.", field="current_password")


class PasswordState(NamedTuple):
    """The current password hash and lockout of an email address."""

    password_hash: str | None
    locked_until: datetime | None


async def read_password_state(tx: Transaction, message: FromUser) -> PasswordState:
    """Return the account's password hash and lockout. As a ``read_first`` hook, its result becomes ``context.snapshot``."""
    account = await accounts.get(tx, message.account_id)
    if account is None:
        return PasswordState(None, None)
    return PasswordState(account.password_hash, await logins.locked_until(tx, account.email))


def compare_current_password(sealed: str | None, context: PrepareContext) -> CheckedPassword | None:
    """Compare the password with the hash that was read first. Return None if the message has no password."""
    return None if sealed is None else compare_unless_locked(sealed, context, field="current_password")


def compare_unless_locked(sealed: str, context: PrepareContext, *, field: str) -> CheckedPassword:
    """Compare a password with the ``PasswordState`` that was read first. Refuse a locked address at once.

    ``field`` is the message field that a refusal points to.
    """
    state: PasswordState = context.snapshot
    if state.locked_until is not None and state.locked_until > context.now:
        raise lockout_refusal(state.locked_until)
    return check_password(sealed, state.password_hash, context, field=field)


async def check_current_password(context: Context, account: Account, checked: CheckedPassword | None) -> None:
    """Refuse the message if it has a wrong password, and count that like a failed login."""
    if checked is None:
        return
    # ``compared_with`` is the hash that was read before the transaction. ``Conflict`` makes the worker retry the message.
    if checked.compared_with != account.password_hash:
        raise Conflict("The password was changed while it was being verified.")
    await check_not_locked(context, account.email)
    if not checked.is_right:
        # This returns the refusal to raise: the one that is passed, or a lockout after too many failures.
        raise await count_login_failure(context, account.email, account, _WRONG_PASSWORD)
