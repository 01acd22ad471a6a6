"""Daily scheduled jobs ("sweeps") for accounts: send expiration warnings, start and end suspensions, and delete old data."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from datetime import date, datetime, time, timedelta
from functools import partial

from handlers.accounts import holds
from handlers.accounts.mfa import encrypt_to_newest_key
from handlers.accounts.passwords import warn_of_expiring_password
from handlers.accounts.rosters import follow_up_rosters
from handlers.accounts.states import CREDENTIAL_NAMES
from handlers.accounts.suspensions import (
    CALENDAR_ACTOR,
    ROLES_ACTOR,
    end_suspension,
    end_unneeded_suspension,
    list_unneeded_causes,
    update_credential_suspensions,
)
from handlers.accounts.validity import (
    assess_validity,
    compute_day_after,
    compute_expiration_date,
    describe_license_list,
)
from handlers.context import Context
from handlers.program.expiration_limits import is_implausible
from handlers.program.schedule import DAILY_TIMES, INTERVAL_MINUTES
from handlers.sweeps import ChoreSweep, change, daily, every, get_gate, skipping_failure
from messages.credential import SANCTIONS
from store.accounts import accounts, credentials, entry_links, license_holds, logins, reset_links, sessions, suspensions
from store.accounts.credentials import UNDATED, CredentialHolder, HeldCredential, Kind
from store.operations import sweep_runs

_LIST_COMPLETE_AFTER = timedelta(minutes=10)
"""A state's list takes a few minutes to load. Only `pmp import licenses` says when it has sent the last row."""
_PAGE_ROWS = 500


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
    async for _ in _warn_of_coming_expirations(context):
        yield
    # This also finds credentials that expired during a downtime, or before the account was opened.
    listed_expirations = []
    async for lapsed in credentials.lapsed_without_suspension(context.tx, context.today):
        for credential in lapsed:
            with skipping_failure(context):
                if assess_validity(context, credential) != "lapsed" or _postpone_suspension(context, credential):
                    continue
                if not holds.is_listed_expiration(context, credential):
                    await change(context, partial(_suspend_unless_renewed, lapsed=credential))
                elif await holds.is_required(context, credential):
                    listed_expirations.append(credential)
        yield
    async for _ in _suspend_or_hold(context, listed_expirations):
        yield
    async for _ in _judge_pending_rows(context):
        yield
    # This comes last, so that an account whose role needs another credential instead is not reinstated in between.
    async for _ in _end_unneeded_suspensions(context):
        yield


def _postpone_suspension(context: Context, lapsed: HeldCredential) -> bool:
    """Return whether a timely renewal may still be in a queue. A sanction never waits."""
    return lapsed.status not in SANCTIONS and get_gate(context).postpone(context.policy.day_begins(lapsed.lapses_on))


async def _warn_of_coming_expirations(context: Context) -> AsyncIterator[None]:
    expiry_dates = await _find_expiry_dates_to_warn_of(context)
    for lapses_on in sorted({*expiry_dates, *map(compute_day_after, expiry_dates)}):
        async for holders in credentials.iter_holders_lapsing(context.tx, lapses_on):
            for holder in holders:
                with skipping_failure(context):
                    expires_on = compute_expiration_date(lapses_on, holder.source)
                    # A role's ``credentials`` are the kinds that it needs, such as a DEA registration or a state license.
                    is_required = holder.kind in context.programme.roles.named(holder.role).credentials
                    if is_required and expires_on in expiry_dates:
                        _warn_of_expiry(context, holder, expires_on)
            yield


async def _find_expiry_dates_to_warn_of(context: Context) -> set[date]:
    """Return the future expiration dates for which a warning is due."""
    # These are the dates since the last run, including today, so that the warnings of missed days are sent as well.
    days_to_cover = await sweep_runs.days_since_last_run(context.tx, "credential_expiry", context.today)
    expiry_dates = {
        day + timedelta(days=days_left) for day in days_to_cover for days_left in context.policy.credential_warning_days
    }
    return {day for day in expiry_dates if day > context.today}


async def _end_unneeded_suspensions(context: Context) -> AsyncIterator[None]:
    """End the suspensions for credentials that the roles file no longer requires."""
    async for page in credentials.iter_recent_suspensions(context.tx, since=UNDATED):
        for suspension in page:
            account = await accounts.get(context.tx, suspension.account_id)
            assert account is not None  # accounts are never deleted
            with skipping_failure(context):
                if kind := list_unneeded_causes(context, account).get(suspension.cause):
                    await change(context, partial(_end_if_unneeded, account_id=account.account_id, kind=kind))
        yield


async def _end_if_unneeded(context: Context, account_id: str, kind: Kind) -> None:
    account = await accounts.get_for_update(context.tx, account_id)
    if (
        account is not None and kind in list_unneeded_causes(context, account).values()
    ):  # It may have a new role by now.
        await end_unneeded_suspension(context, account, kind, actor=ROLES_ACTOR)


async def _suspend_or_hold(context: Context, expirations: Sequence[HeldCredential]) -> AsyncIterator[None]:
    """Judge the expiration dates from lists that have passed, as they do without a new list if renewals arrive as messages."""
    if not expirations:
        return
    held_count = (await license_holds.count_accounts(context.tx))["held"]  # An interrupted run has held some already.
    is_held = is_implausible(len(expirations) + held_count, await holds.count_prescribers(context))
    for credential in expirations:
        await change(context, partial(_suspend_unless_renewed, lapsed=credential, is_held=is_held))
        yield


@every(minutes=INTERVAL_MINUTES["license_lists"])
async def license_lists(context: Context) -> AsyncIterator[None]:
    """Apply or hold the suspensions of a license list that arrived as messages, or whose import was interrupted (rule 21)."""
    async for _ in _judge_pending_rows(context):
        yield


async def _judge_pending_rows(context: Context) -> AsyncIterator[None]:
    pending = await license_holds.get_pending(context.tx)
    if pending is None or context.now - pending.hold_at < _LIST_COMPLETE_AFTER:
        return
    is_held = await holds.must_hold(context, pending)
    settle_row = _hold_row if is_held else partial(holds.release, hold="pending")
    async for keys in license_holds.iter_keys(context.tx, "pending", page=_PAGE_ROWS):
        for key in keys:
            if is_held or not await _postpone_row(context, key):
                await change(context, partial(settle_row, key=key, arrived_by=pending.hold_at))
        yield


async def _postpone_row(context: Context, key: str) -> bool:
    """Return whether a pending row would begin a suspension that must wait. A reinstatement never does."""
    for account_id in await license_holds.list_open_accounts(context.tx, key):
        for credential in await credentials.list_for_account(context.tx, account_id):
            if credential.kind == "csp" and holds.is_listed_expiration(context, replace(credential, hold="")):
                return _postpone_suspension(context, credential)
    return False


async def _hold_row(context: Context, key: str, arrived_by: datetime) -> None:
    await license_holds.move(context.tx, key, "pending", to="held", arrived_by=arrived_by)


async def _suspend_unless_renewed(context: Context, lapsed: HeldCredential, *, is_held: bool = False) -> None:
    await accounts.get_for_update(context.tx, lapsed.account_id)  # first, because a renewal takes this lock too
    current_credentials = await credentials.list_for_account(context.tx, lapsed.account_id)
    still_lapsed = [
        credential
        for credential in current_credentials
        if credential.kind == lapsed.kind and assess_validity(context, credential) == "lapsed"
    ]
    for credential in still_lapsed:
        if is_held and holds.is_listed_expiration(context, credential):
            await holds.put_on_hold(context, credential, "held")
        else:
            await update_credential_suspensions(context, [credential])


def _warn_of_expiry(context: Context, holder: CredentialHolder, expires_on: date) -> None:
    context.notify(
        "credential.expiring",
        holder.email,
        {
            "name": holder.name,
            "credential": CREDENTIAL_NAMES[holder.kind],
            "renewal_page": f"renew_{holder.kind}",
            "expires_on": expires_on.isoformat(),
            "days_left": (expires_on - context.today).days,
            **describe_license_list(holder),
        },
        occasion=f"{holder.account_id}:{holder.kind}:{context.occasion}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


@daily(DAILY_TIMES["delegate_roster"])
async def delegate_roster(context: Context) -> AsyncIterator[None]:
    """Ask supervisors to confirm their delegates every 180 days, and list those who ignore three reminders (rule 23)."""
    async for _ in follow_up_rosters(context):
        yield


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
