"""Daily scheduled jobs ("sweeps") for accounts: send expiration warnings, start and end suspensions, and delete old data.

A job reads one page of rows at a time, outside the write transaction. ``change`` queues a function to run in the next
write transaction, and ``yield`` lets the scheduler commit. An email's ``occasion`` is its deduplication key, and
``is_per_address=False`` means that it is not sent again after the user's address changes. A job with ``catches_up``
also covers the days on which it did not run. Emails that are due at ``context.reminders_due_at`` are combined for each person.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import date, time, timedelta
from functools import partial

from handlers.accounts.mfa import encrypt_to_newest_key
from handlers.accounts.passwords import warn_of_expiring_password
from handlers.accounts.states import CREDENTIAL_NAMES
from handlers.accounts.suspensions import CALENDAR_ACTOR, end_suspension, update_credential_suspensions
from handlers.context import Context
from handlers.program.schedule import DAILY_TIMES
from handlers.sweeps import ChoreSweep, change, daily
from store.accounts import accounts, credentials, delegates, entry_links, logins, reset_links, sessions, suspensions
from store.accounts.credentials import CredentialHolder, HeldCredential
from store.accounts.delegates import Roster
from store.operations import sweep_runs


@daily(DAILY_TIMES["suspensions_ended"])
async def suspensions_ended(context: Context) -> AsyncIterator[None]:
    """Lift temporary suspensions that have reached their end date (rule 20)."""
    queued_ids = set[str]()
    async for page in suspensions.expired(context.tx, context.today):
        for suspension in page:
            if suspension.account_id not in queued_ids:
                queued_ids.add(suspension.account_id)
                await change(context, partial(_end_expired_suspensions, account_id=suspension.account_id))
        yield


async def _end_expired_suspensions(context: Context, account_id: str) -> None:
    account = await accounts.get_for_update(context.tx, account_id)
    assert account is not None  # accounts are never deleted
    for cause in await suspensions.expired_causes(context.tx, account_id, context.today):
        await end_suspension(context, account, cause, "Your temporary suspension has ended.", actor=CALENDAR_ACTOR)


@daily(DAILY_TIMES["credential_expiry"], catches_up=True)
async def credential_expiry(context: Context) -> AsyncIterator[None]:
    """Warn users whose credentials will expire soon, and suspend accounts with an expired credential (rule 21)."""
    # These are the dates since the last run, including today, so that the warnings of missed days are sent as well.
    days_to_cover = await sweep_runs.days_since_last_run(context.tx, "credential_expiry", context.today)
    expiry_dates = {
        day + timedelta(days=days_left) for day in days_to_cover for days_left in context.policy.credential_warning_days
    }
    for lapses_on in sorted(day for day in expiry_dates if day > context.today):
        async for holders in credentials.iter_holders_lapsing(context.tx, lapses_on):
            for holder in holders:
                # A role's ``credentials`` are the kinds that it needs, such as a DEA registration or a state license.
                if holder.kind in context.programme.roles.named(holder.role).credentials:
                    _warn_of_expiry(context, holder, lapses_on)
            yield
    # This also finds credentials that expired during a downtime, or before the account was opened.
    async for lapsed in credentials.lapsed_without_suspension(context.tx, context.today):
        for credential in lapsed:
            await change(context, partial(_suspend_unless_renewed, lapsed=credential))
        yield


async def _suspend_unless_renewed(context: Context, lapsed: HeldCredential) -> None:
    await accounts.get_for_update(context.tx, lapsed.account_id)  # first, because a renewal takes this lock too
    current_credentials = await credentials.list_for_account(context.tx, lapsed.account_id)
    still_lapsed = [
        credential
        for credential in current_credentials
        if credential.kind == lapsed.kind and credential.lapses_on <= context.today
    ]
    await update_credential_suspensions(context, still_lapsed)


def _warn_of_expiry(context: Context, holder: CredentialHolder, lapses_on: date) -> None:
    context.notify(
        "credential.expiring",
        holder.email,
        {
            "name": holder.name,
            "credential": CREDENTIAL_NAMES[holder.kind],
            "renewal_page": f"renew_{holder.kind}",
            "expires_on": lapses_on.isoformat(),
            "days_left": (lapses_on - context.today).days,
        },
        occasion=f"{holder.account_id}:{holder.kind}:{context.occasion}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


@daily(DAILY_TIMES["delegate_roster"])
async def delegate_roster(context: Context) -> AsyncIterator[None]:
    """Ask supervisors to confirm their delegates every 180 days, and remind them monthly until they do (rule 23)."""
    policy = context.policy
    # A roster is due if it was last confirmed on a day at least ``roster_days`` ago.
    before = policy.day_begins(context.today - timedelta(days=policy.roster_days - 1))
    async for page in delegates.rosters_unconfirmed(context.tx, before=before):
        for roster in page:
            _ask_to_confirm(context, roster)
        yield


def _ask_to_confirm(context: Context, roster: Roster) -> None:
    today = context.today
    policy = context.policy
    # A roster is a supervisor's list of delegates. ``since`` is when its current confirmation period began.
    first_reminder_on = policy.local_date(roster.since) + timedelta(days=policy.roster_days)
    interval = timedelta(days=policy.roster_reminder_days)
    # The deduplication key has the date of the latest reminder that is due, so a missed one is sent late but never twice.
    elapsed_intervals = (today - first_reminder_on) // interval
    due_on = first_reminder_on + elapsed_intervals * interval
    context.notify(
        "delegate.roster_due",
        roster.email,
        # The deadline that the email states is the date of the next reminder.
        {"name": roster.name, "due_on": (due_on + interval).isoformat(), "delegates": roster.delegates},
        occasion=f"{roster.supervisor_id}:{due_on.isoformat()}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


@daily(DAILY_TIMES["password_expiry"])
async def password_expiry(context: Context) -> AsyncIterator[None]:
    """Remind users daily before their password expires, and notify them once after it has expired (rules 33, 35)."""
    today = context.today
    tomorrow = today + timedelta(days=1)
    warning_horizon = today + timedelta(days=context.policy.password_warning_days)
    async for page in accounts.passwords_expiring(context.tx, expires_from=tomorrow, expires_to=warning_horizon):
        for user in page:
            warn_of_expiring_password(context, user.account_id, user.email, user.name, user.expires_on)
        yield
    # The deduplication key has the expiration date, so the email is sent once, even after a downtime of up to 30 days.
    since = today - timedelta(days=30)
    async for page in accounts.passwords_expiring(context.tx, expires_from=since, expires_to=today):
        for user in page:
            expired_on = user.expires_on.isoformat()
            template_vars = {"name": user.name, "expired_on": expired_on}
            occasion = f"{user.account_id}:{expired_on}"
            context.notify(
                "account.password_expired", user.email, template_vars, occasion=occasion, is_per_address=False
            )
        yield


@daily(DAILY_TIMES["factor_seeds"])
async def factor_seeds(context: Context) -> AsyncIterator[None]:
    """Re-encrypt MFA secrets with the newest sealing key (rule 122)."""
    async for _ in encrypt_to_newest_key(context):
        yield


_DELETE_BATCH_SIZE = 500
_RETENTION = timedelta(days=7)  # This is long enough to answer questions about the past week.


async def _old_failures(context: Context) -> int:
    """Delete failed sign-in attempts after a week (rule 37)."""
    # Each lockout lasts twice as long as the previous one, so lockouts are remembered for the lifetime of a password.
    locked_before = context.now - timedelta(days=context.policy.password_days)
    return await logins.delete_old(
        context.tx, context.now - _RETENTION, locked_before=locked_before, page=_DELETE_BATCH_SIZE
    )


async def _old_links(context: Context) -> int:
    """Delete password reset links after a week (rule 36)."""
    return await reset_links.delete_old(context.tx, context.now - _RETENTION, page=_DELETE_BATCH_SIZE)


async def _old_entry_links(context: Context) -> int:
    """Delete one-time links after a week (rule 121)."""
    return await entry_links.delete_old(context.tx, context.now - _RETENTION, page=_DELETE_BATCH_SIZE)


async def _old_sessions(context: Context) -> int:
    """Delete expired sessions (rule 120)."""
    return await sessions.delete_expired(context.tx, context.now, page=_DELETE_BATCH_SIZE)


# This daily job calls each function until it has nothing left to delete.
LOGIN_TRACES = ChoreSweep(
    "login_traces",
    time.fromisoformat(DAILY_TIMES["login_traces"]),
    (_old_failures, _old_links, _old_entry_links, _old_sessions),
)
