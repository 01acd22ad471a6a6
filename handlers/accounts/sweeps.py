"""Daily work on accounts: warnings before something expires, and suspensions that begin or end."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import date, time, timedelta
from functools import partial

from handlers.accounts.mfa import encrypt_to_newest_key
from handlers.accounts.passwords import warn_of_expiring_password
from handlers.accounts.states import CREDENTIALS
from handlers.accounts.suspensions import CLOCK, apply_credentials, end_suspension
from handlers.context import Context
from handlers.sweeps import ChoreSweep, change, daily
from store.accounts import accounts, credentials, delegates, entry_links, logins, reset_links, sessions, suspensions
from store.accounts.credentials import CredentialHolder, HeldCredential
from store.accounts.delegates import Roster
from store.operations import sweep_runs


@daily("00:05")
async def suspensions_ended(context: Context) -> AsyncIterator[None]:
    """End temporary suspensions whose date has come (rule 20)."""
    seen = set[str]()
    async for page in suspensions.expired(context.tx, context.today):
        for one in page:
            if one.account_id not in seen:
                seen.add(one.account_id)
                await change(context, partial(_end_what_is_over, account_id=one.account_id))
        yield


async def _end_what_is_over(context: Context, account_id: str) -> None:
    account = await accounts.get_for_update(context.tx, account_id)
    assert account is not None  # accounts are never deleted
    for cause in await suspensions.expired_causes(context.tx, account_id, context.today):
        await end_suspension(context, account, cause, "Your suspension was temporary, and it has ended.", actor=CLOCK)


@daily("00:15", catches_up=True)
async def credential_expiry(context: Context) -> AsyncIterator[None]:
    """Warn of credentials that expire soon. Suspend accounts whose credential has expired (rule 21)."""
    days = await sweep_runs.days_since_last_run(context.tx, "credential_expiry", context.today)
    dates = {day + timedelta(days=left) for day in days for left in context.policy.credential_warning_days}
    for lapses_on in sorted(day for day in dates if day > context.today):
        async for holders in credentials.lapsing_on(context.tx, lapses_on):
            for one in holders:
                if one.kind in context.programme.roles.named(one.role).credentials:
                    _warn_of_expiry(context, one, lapses_on)
            yield
    # This also finds credentials that expired during a downtime, or before the account was opened.
    async for lapsed in credentials.lapsed_without_suspension(context.tx, context.today):
        for held in lapsed:
            await change(context, partial(_suspend_unless_renewed, lapsed=held))
        yield


async def _suspend_unless_renewed(context: Context, lapsed: HeldCredential) -> None:
    await accounts.get_for_update(context.tx, lapsed.account_id)  # first, because a renewal takes this lock too
    held = await credentials.of_account(context.tx, lapsed.account_id)
    await apply_credentials(
        context, [one for one in held if one.kind == lapsed.kind and one.lapses_on <= context.today]
    )


def _warn_of_expiry(context: Context, one: CredentialHolder, lapses_on: date) -> None:
    context.notify(
        "credential.expiring",
        one.email,
        {
            "name": one.name,
            "credential": CREDENTIALS[one.kind],
            "renewal_page": f"renew_{one.kind}",
            "expires_on": lapses_on.isoformat(),
            "days_left": (lapses_on - context.today).days,
        },
        occasion=f"{one.account_id}:{one.kind}:{context.occasion}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


@daily("05:30")
async def delegate_roster(context: Context) -> AsyncIterator[None]:
    """Ask supervisors every 180 days to confirm their list of delegates. Remind them every month (rule 23)."""
    policy = context.policy
    before = policy.day_begins(context.today - timedelta(days=policy.roster_days - 1))
    async for page in delegates.rosters_unconfirmed(context.tx, before=before):
        for one in page:
            _ask_to_confirm(context, one)
        yield


def _ask_to_confirm(context: Context, one: Roster) -> None:
    today, policy = context.today, context.policy
    first_on = policy.local_date(one.since) + timedelta(days=policy.roster_days)
    every = timedelta(days=policy.roster_reminder_days)
    # The occasion has the day of the last reminder that is due. So a missed one is sent later, and none is sent twice.
    due_on = first_on + (today - first_on) // every * every
    context.notify(
        "delegate.roster_due",
        one.email,
        {"name": one.name, "due_on": (due_on + every).isoformat(), "delegates": one.delegates},
        occasion=f"{one.supervisor_id}:{due_on.isoformat()}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


@daily("06:00")
async def password_expiry(context: Context) -> AsyncIterator[None]:
    """Warn every day of passwords that expire soon, and write once when a password has expired (rules 33, 35)."""
    today = context.today
    first, last = today + timedelta(days=1), today + timedelta(days=context.policy.password_warning_days)
    async for page in accounts.passwords_expiring(context.tx, expires_from=first, expires_to=last):
        for one in page:
            warn_of_expiring_password(context, one.account_id, one.email, one.name, one.expires_on)
        yield
    # The occasion has the date of expiry, so the e-mail is sent once, also after a downtime of up to 30 days.
    since = today - timedelta(days=30)
    async for page in accounts.passwords_expiring(context.tx, expires_from=since, expires_to=today):
        for one in page:
            expired_on = one.expires_on.isoformat()
            facts = {"name": one.name, "expired_on": expired_on}
            occasion = f"{one.account_id}:{expired_on}"
            context.notify("account.password_expired", one.email, facts, occasion=occasion, is_per_address=False)
        yield


@daily("03:45")
async def factor_seeds(context: Context) -> AsyncIterator[None]:
    """Encrypt the seeds of second factors to the newest sealing key (rule 122)."""
    async for _ in encrypt_to_newest_key(context):
        yield


_PAGE = 500
_KEPT = timedelta(days=7)  # for questions about last week


async def _old_failures(context: Context) -> int:
    """Delete failed logins after a week (rule 37)."""
    # Each lock lasts twice as long as the last one. So locks are kept for as long as a password is valid.
    locked_before = context.now - timedelta(days=context.policy.password_days)
    return await logins.forget_before(context.tx, context.now - _KEPT, locked_before=locked_before, page=_PAGE)


async def _old_links(context: Context) -> int:
    """Delete links for a new password after a week (rule 36)."""
    return await reset_links.forget_before(context.tx, context.now - _KEPT, page=_PAGE)


async def _old_entry_links(context: Context) -> int:
    """Delete one-time links after a week (rule 121)."""
    return await entry_links.forget_before(context.tx, context.now - _KEPT, page=_PAGE)


async def _old_sessions(context: Context) -> int:
    """Delete sessions whose time is over (rule 120)."""
    return await sessions.forget_before(context.tx, context.now, page=_PAGE)


LOGIN_TRACES = ChoreSweep("login_traces", time(3, 40), (_old_failures, _old_links, _old_entry_links, _old_sessions))
