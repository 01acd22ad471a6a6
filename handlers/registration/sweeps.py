"""Daily scheduled jobs ("sweeps") for registrations: reminders, expiration, and invitations to register (rules 5, 12)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import datetime, time, timedelta
from functools import partial

from pydantic import JsonValue

from handlers.context import Context
from handlers.program.schedule import DAILY_TIMES
from handlers.registration.states import (
    PENDING_STATES,
    STEP_VERDICTS,
    compute_pending_state,
    compute_registration_expiry,
    list_applicant_tasks,
)
from handlers.registration.transitions import load_progress
from handlers.sweeps import change, daily
from store.accounts import credentials, delegates
from store.accounts.credentials import UnregisteredHolder
from store.registration import registrations
from store.registration.registrations import Registration

_INVITATIONS_MAX = 3
"""After these, a prescriber without an account is only on the administrators' list."""


@daily(DAILY_TIMES["registration_ageing"])
async def registration_ageing(context: Context) -> AsyncIterator[None]:
    """Remind applicants of missing items, and expire registrations that are still incomplete after 30 days (rule 12)."""
    policy = context.policy
    # A daily job starts with the clock at midnight. Its changes are dated at the scheduled time instead.
    context.now = datetime.combine(context.today, time(5), tzinfo=policy.zone)
    # These registrations await the program's staff. They do not expire, so only their state is brought up to date.
    async for awaiting_staff in registrations.waiting_on_programme(context.tx):
        for registration in awaiting_staff:
            await change(context, partial(_load_or_refresh, registration_id=registration.registration_id))
        yield
    # The cutoff ``tomorrow`` selects every registration that awaits its applicant, and not only the old ones, because outside
    # changes affect their state. For example, a supervisor may be active again (rule 7).
    tomorrow = policy.day_begins(context.today + timedelta(days=1))
    async for page in registrations.waiting_on_applicants(context.tx, before=tomorrow):
        for registration_id in page:
            await change(context, partial(_remind_or_expire, registration_id=registration_id))
        yield


async def _load_or_refresh(context: Context, registration_id: str) -> Registration | None:
    """Return an open registration. If its state is out of date, store the new state and return None."""
    registration = await registrations.get(context.tx, registration_id)
    if registration is None or registration.state not in PENDING_STATES:
        return None
    role = context.programme.roles.named(registration.role)
    state = compute_pending_state(await load_progress(context.tx, registration), role)
    if state == registration.state:
        return registration
    await registrations.save(context.tx, replace(registration, state=state, state_since=context.now))
    return None


async def _remind_or_expire(context: Context, registration_id: str) -> None:
    registration = await _load_or_refresh(context, registration_id)
    if registration is None or STEP_VERDICTS["time_is_up"][registration.state] != "possible":
        return
    policy = context.policy
    # Nobody is reminded before the cutover from the previous system (``first_day``), so that time does not count.
    since = max(policy.local_date(registration.state_since), policy.first_day)
    days_waiting = (context.today - since).days
    role = context.programme.roles.named(registration.role)
    missing_texts = list_applicant_tasks(await load_progress(context.tx, registration), role)
    if days_waiting >= policy.registration_expiry_days:
        missing = "".join(f"\n- {text}" for text in missing_texts)
        reason = f"The following items were still outstanding after {policy.registration_expiry_days} days:{missing}"
        await _expire(context, registration, reason)
        return
    reached_days = [reminder_day for reminder_day in policy.registration_reminder_days if reminder_day <= days_waiting]
    if reached_days:
        _remind(context, registration, missing_texts, number=max(reached_days))


async def _expire(context: Context, registration: Registration, reason: str) -> None:
    registration_id = registration.registration_id
    if not await registrations.decide(context.tx, registration, "expired", now=context.now, by="sweep", reason=reason):
        return  # the registration changed while the sweep ran
    await delegates.end_all(context.tx, registration_id, now=context.now)
    template_vars = {"name": registration.verified_name, "reference": registration_id, "why": reason}
    context.notify(
        "registration.expired", registration.email, template_vars, occasion=registration_id, is_per_address=False
    )
    context.publish("registration.expired", {"registration_id": registration_id})


def _remind(context: Context, registration: Registration, missing_texts: list[str], *, number: int) -> None:
    """Send the reminder that is due after ``number`` days of waiting. The deduplication key makes sure that it is sent once."""
    missing: list[JsonValue] = [*missing_texts]
    context.notify(
        "registration.reminder",
        registration.email,
        {
            "name": registration.verified_name,
            "reference": registration.registration_id,
            "missing": missing,
            "expires_on": compute_registration_expiry(registration.state_since, context.policy).isoformat(),
        },
        occasion=f"{registration.registration_id}:{registration.state_since.isoformat()}:{number}",
        is_per_address=False,
    )


@daily(DAILY_TIMES["unregistered_prescribers"])
async def unregistered_prescribers(context: Context) -> AsyncIterator[None]:
    """Remind prescribers who have a CSP registration but no account to register, up to three times, if enabled (rule 5)."""
    today = context.today
    if not context.policy.invite_unregistered or today < context.policy.first_day:
        return
    reinvite_cutoff = today - timedelta(days=context.policy.invitation_days)
    async for page in credentials.unregistered_holders(context.tx, today):
        for holder in page:
            is_due = holder.invited_on is None or holder.invited_on <= reinvite_cutoff
            if holder.email and is_due and holder.invitation_count < _INVITATIONS_MAX:
                await change(context, partial(_invite, holder=holder))
        yield


async def _invite(context: Context, holder: UnregisteredHolder) -> None:
    await credentials.record_invitations(context.tx, [holder.number], context.today)
    occasion = f"{holder.number}:{context.occasion}"
    context.notify("registration.invited", holder.email, {"name": holder.name}, occasion=occasion, is_per_address=False)
