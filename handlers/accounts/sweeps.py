"""Daily scheduled jobs ("sweeps") for accounts: send expiration warnings, start and end suspensions, and delete old data."""

from collections.abc import AsyncIterator
from datetime import time, timedelta
from functools import partial

from handlers.accounts._credential_lapses import end_unneeded_suspensions, judge_pending_rows, suspend_for_lapses
from handlers.accounts._credential_warnings import warn_of_coming_expirations
from handlers.accounts.mfa import encrypt_to_newest_key
from handlers.accounts.passwords import warn_of_expiring_password
from handlers.accounts.rosters import follow_up_rosters
from handlers.accounts.suspensions import CALENDAR_ACTOR, end_suspension
from handlers.context import Context
from handlers.program.schedule import DAILY_TIMES
from handlers.sweeps import CleanupSweep, change, scheduled
from store.accounts import accounts, entry_links, logins, reset_links, sessions, suspensions


@scheduled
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
            dedup_key = f"{user.account_id}:{expired_on}"
            context.notify(
                "account.password_expired", user.email, template_vars, dedup_key=dedup_key, is_per_address=False
            )
        yield


@scheduled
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


@scheduled
async def credential_expiry(context: Context) -> AsyncIterator[None]:
    """Warn users whose credentials will expire soon, and suspend accounts with an expired credential (rule 21)."""
    # Suspensions end last, so that an account whose role needs another credential instead is not reinstated in between.
    for step in (warn_of_coming_expirations, suspend_for_lapses, judge_pending_rows, end_unneeded_suspensions):
        async for _ in step(context):
            yield


@scheduled
async def license_lists(context: Context) -> AsyncIterator[None]:
    """Apply or hold the suspensions of a license list that arrived as messages, or whose import was interrupted (rule 21)."""
    async for _ in judge_pending_rows(context):
        yield


@scheduled
async def delegate_roster(context: Context) -> AsyncIterator[None]:
    """Ask supervisors to confirm their delegates every 180 days, and list those who ignore three reminders (rule 23)."""
    async for _ in follow_up_rosters(context):
        yield


@scheduled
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
LOGIN_TRACES = CleanupSweep(
    "login_traces",
    time.fromisoformat(DAILY_TIMES["login_traces"]),
    (_old_failures, _old_links, _old_entry_links, _old_sessions),
)
