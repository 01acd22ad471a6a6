"""Count wrong passwords and MFA codes, and lock an email address after too many (rule 37).

Each lock of an address lasts twice as long as the previous one, until a login succeeds or a new password is set. With
the default settings, an attacker therefore gets fewer than 100 guesses before a password expires (NIST 800-63B, 5.2.2).
A shorter ``login_window_minutes`` or a longer ``password_days`` allows more, and so does each sign-in of the owner, which
clears the count.

The refusals here have ``keeps_writes=True``, which commits the transaction although the message is refused, so that the
failure is counted.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from handlers.context import Context
from handlers.outcomes import Refuse
from store.accounts import logins
from store.accounts.accounts import Account
from store.contract import format_db_timestamp
from store.registration.registrations import Registration


def lockout_refusal(until: datetime) -> Refuse:
    """Return the refusal for a locked address."""
    return Refuse(
        "locked",
        "There have been too many failed sign-in attempts (rule 37).",
        keeps_writes=True,
        result={"locked_until": format_db_timestamp(until)},
    )


async def check_not_locked(context: Context, address: str) -> None:
    """Refuse the message while the address is locked. No other transaction can count a failure until this one ends."""
    failures = await logins.get_for_update(context.tx, address)
    if failures.locked_until is not None and failures.locked_until > context.now:
        raise lockout_refusal(failures.locked_until)


async def count_login_failure(
    context: Context, address: str, account: Account | Registration | None, refusal: Refuse
) -> Refuse:
    """Count a failed attempt, and return the refusal to raise: ``refusal``, or a lockout if the address is now locked.

    ``account`` is the open account or pending registration whose owner is told of a lockout.
    """
    policy = context.policy
    counts_from = context.now - timedelta(minutes=policy.login_window_minutes)
    failures = await logins.count_failure(context.tx, address, now=context.now, counts_from=counts_from)
    if failures.locked_until is not None and failures.locked_until > context.now:
        return lockout_refusal(failures.locked_until)
    if failures.number < policy.login_failures_max:
        return replace(refusal, keeps_writes=True)
    minutes = policy.lock_minutes * 2**failures.locks  # doubled for each earlier lock
    until = context.now + timedelta(minutes=minutes)
    await logins.lock(context.tx, address, until=until)
    if account is not None:
        context.notify("account.locked", account.email, {"name": account.name, "minutes": minutes})
    context.publish("account.locked", {"account_id": account.account_id if isinstance(account, Account) else None})
    return lockout_refusal(until)
