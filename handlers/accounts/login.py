"""Logins, and the terms of use that a user must accept (rules 26, 34–37).

The answer is accepted, or refused as wrong, locked, expired or not_active. Only someone who knows the password gets the last two.
Unknown addresses are counted and locked like known ones, so an answer does not tell who has an account.

Each lock of an address lasts twice as long as the one before, until a login succeeds or a new password is set. So an attacker
has fewer than 100 guesses before a password expires (NIST 800-63B, 5.2.2).
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import NamedTuple

from pydantic import JsonValue

from handlers.accounts.access import ACCOUNT_UNKNOWN
from handlers.accounts.passwords import CheckedPassword, check_password, warn_of_expiring_password
from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.registry import handles
from messages.account import (
    AccountLoginAttempted,
    AccountLoginFailed,
    AccountLoginSucceeded,
    AccountTermsAccepted,
    AccountTermsPublished,
)
from store.accounts import accounts, logins, terms
from store.accounts.accounts import Account
from store.contract import Conflict, Transaction, as_text


class AddressState(NamedTuple):
    """The present password and lock of an address."""

    password_hash: str | None
    locked_until: datetime | None


async def read_address(tx: Transaction, message: AccountLoginAttempted) -> AddressState:
    """Return the present password and lock of the address."""
    locked_until = await logins.locked_until(tx, message.address)
    account = await accounts.by_address(tx, message.address)
    return AddressState(account.password_hash if account is not None else None, locked_until)


def compare_password(message: AccountLoginAttempted, context: PrepareContext) -> CheckedPassword:
    """Compare the password with the stored hash. This takes as long if the address is unknown (rule 36).

    Refuse a login at a locked address at once. That the address is locked is no secret.
    """
    address: AddressState = context.snapshot
    if address.locked_until is not None and address.locked_until > context.now:
        raise _locked(address.locked_until)
    return check_password(message.password, address.password_hash, context)


@handles(AccountLoginAttempted, prepare=compare_password, read_first=read_address)
async def log_in(context: HandlerContext[AccountLoginAttempted, CheckedPassword]) -> Done:
    """Accept or refuse a login. The fourth wrong password locks the address for some time (rules 34, 35, 37)."""
    account = await accounts.by_address(context.tx, context.message.address)
    if context.prepared.compared_with != (account.password_hash if account is not None else None):
        raise Conflict("The password changed while it was checked.")
    return await _decide(context, account, is_right=context.prepared.is_right)


@handles(AccountLoginSucceeded)
async def accept_portal_login(context: HandlerContext[AccountLoginSucceeded]) -> Done:
    """Accept a login that a portal has checked, unless the address is locked or the password expired (rules 34, 37)."""
    account = await accounts.by_address(context.tx, context.message.address)
    return await _decide(context, account, is_right=account is not None)


@handles(AccountLoginFailed)
async def count_portal_failure(context: HandlerContext[AccountLoginFailed]) -> Done:
    """Count a failed login that a portal has checked. The fourth one locks the address (rule 37)."""
    account = await accounts.by_address(context.tx, context.message.address)
    return await _decide(context, account, is_right=False)


async def _decide(context: AnyContext, account: Account | None, *, is_right: bool) -> Done:
    before = await logins.get_for_update(context.tx, context.message.address)
    if before.locked_until is not None and before.locked_until > context.now:
        raise _locked(before.locked_until)
    if account is None or not is_right:
        raise await _count_failure(context, account)
    if account.state != "active":
        raise Refuse("not_active", "The account is not active (rule 20).", is_kept=True)
    if context.today >= account.password_expires_on:
        text = "The password has expired; a reset gives a new one (rule 35)."
        raise Refuse("expired", text, is_kept=True, result={"expired_on": account.password_expires_on.isoformat()})
    return await _accept(context, account)


async def _count_failure(context: AnyContext, account: Account | None) -> Refuse:
    policy, address = context.policy, context.message.address
    counts_from = context.now - timedelta(minutes=policy.login_window_minutes)
    failures = await logins.count_failure(context.tx, address, now=context.now, counts_from=counts_from)
    if failures.locked_until is not None and failures.locked_until > context.now:
        return _locked(failures.locked_until)
    if failures.number < policy.login_failures_max:
        return Refuse("wrong", "Address and password do not belong together.", is_kept=True)
    minutes = policy.lock_minutes * 2**failures.locks
    until = context.now + timedelta(minutes=minutes)
    await logins.lock(context.tx, address, until=until)
    if account is not None:
        context.notify("account.locked", account.email, {"name": account.name, "minutes": minutes})
    context.publish("account.locked", {"account_id": account.account_id if account is not None else None})
    return _locked(until)


def _locked(until: datetime) -> Refuse:
    return Refuse("locked", "Too many failed logins (rule 37).", is_kept=True, result={"locked_until": as_text(until)})


async def _accept(context: AnyContext, account: Account) -> Done:
    await logins.forget(context.tx, context.message.address)
    expires_on = account.password_expires_on
    days_left = (expires_on - context.today).days
    must_remind = days_left <= context.policy.password_warning_days
    if must_remind:
        warn_of_expiring_password(context, account.account_id, account.email, account.name, expires_on)
    result: dict[str, JsonValue] = {
        "account_id": account.account_id,
        "role": account.role,
        "password_expires_on": expires_on.isoformat(),
        "days_left": days_left,
        "remind": must_remind,
        "terms_to_accept": await _new_terms(context, account),
    }
    return Done(result)


async def _new_terms(context: AnyContext, account: Account) -> str | None:
    """Return the version of the terms that the user must accept, or None. Send one e-mail for each version (rule 26)."""
    present = await terms.in_force(context.tx, context.today)
    if present is None or await terms.accepted_at(context.tx, account.account_id, present.version) is not None:
        return None
    context.notify(
        "account.terms_updated",
        account.email,
        {"name": account.name, "version": present.version, "effective_on": present.effective_on.isoformat()},
        occasion=f"{account.account_id}:{present.version}",
    )
    return present.version


@handles(AccountTermsPublished)
async def publish_terms(context: HandlerContext[AccountTermsPublished]) -> Done:
    """Store new terms of use. Users get an e-mail at the first login after they take effect (rule 26)."""
    message = context.message
    if not await terms.publish(
        context.tx, message.version, message.effective_on, by=message.administrator, now=context.now
    ):
        raise Refuse("version_exists", "Terms of this version are published already.", field="version")
    context.publish("account.terms_published", {"version": message.version})
    return Done(brings=(f"terms:{message.version}",))


@handles(AccountTermsAccepted)
async def accept_terms(context: HandlerContext[AccountTermsAccepted]) -> Done:
    """Store when a user accepted a version of the terms. Only the first time counts (rule 26)."""
    message = context.message
    if await accounts.get(context.tx, message.account_id) is None:
        raise ACCOUNT_UNKNOWN
    if await terms.get(context.tx, message.version) is None:
        raise Defer("terms_unknown", "No terms of this version are published.", waits_for=f"terms:{message.version}")
    accepted_at = min(message.accepted_at, context.now)
    await terms.accept(context.tx, message.account_id, message.version, accepted_at=accepted_at, now=context.now)
    return DONE
