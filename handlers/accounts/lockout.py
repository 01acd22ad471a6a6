"""Count wrong passwords and MFA codes, and lock an email address after too many (rule 37).

Each lock of an address lasts twice as long as the previous one, until a login succeeds or a new password is set. An
attacker therefore gets fewer than 100 guesses before a password expires (NIST 800-63B, 5.2.2). The refusals here have
``is_kept=True``, which commits the transaction although the message is refused, so that the failure is counted.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from handlers.context import Context
from handlers.outcomes import Refuse
from store.accounts import logins
from store.accounts.accounts import Account
from store.contract import format_db_timestamp


def lockout_refusal(until: datetime) -> Refuse:
    """Return the refusal for a locked address."""
    return Refuse(
        "locked",
        "There have been too many failed sign-in attempts (rule 37).",
        is_kept=True,
        result={"locked_until": format_db_timestamp(until)},
    )


async def check_not_locked(context: Context, address: str) -> None:
    """Refuse the message while the address is locked. No other transaction can count a failure until this one ends."""
    failures = await logins.get_for_update(context.tx, address)
    if failures.locked_until is not None and failures.locked_until > context.now:
        raise lockout_refusal(failures.locked_until)


async def count_login_failure(context: Context, address: str, account: Account | None, refusal: Refuse) -> Refuse:
    """Count a failed attempt, and return the refusal to raise: ``refusal``, or a lockout if the address is now locked."""
    policy = context.policy
    counts_from = context.now - timedelta(minutes=policy.login_window_minutes)
    failures = await logins.count_failure(context.tx, address, now=context.now, counts_from=counts_from)
    if failures.locked_until is not None and failures.locked_until > context.now:
        return lockout_refusal(failures.locked_until)
    if failures.number < policy.login_failures_max:
        return replace(refusal, is_kept=True)
    minutes = policy.lock_minutes * 2**failures.locks  # doubled for each earlier lock
    until = context.now + timedelta(minutes=minutes)
    await logins.lock(context.tx, address, until=until)
    if account is not None:
        context.notify("account.locked", account.email, {"name": account.name, "minutes": minutes})
    context.publish("account.locked", {"account_id": account.account_id if account is not None else None})
    return lockout_refusal(until)
