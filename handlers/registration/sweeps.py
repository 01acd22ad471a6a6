"""Daily work on registrations: reminders, expiry, and invitations to register (rules 5, 12)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import datetime, time, timedelta
from functools import partial

from pydantic import JsonValue

from handlers.context import Context
from handlers.registration.states import PENDING, STEPS, expires_on, state_of, wanted_of_applicant
from handlers.registration.transitions import facts_of
from handlers.sweeps import change, daily
from store.accounts import credentials, delegates
from store.accounts.credentials import UnregisteredHolder
from store.registration import registrations
from store.registration.registrations import Registration


@daily("05:00")
async def registration_ageing(context: Context) -> AsyncIterator[None]:
    """Remind applicants of what is missing. After 30 days without it, their registrations expire (rule 12)."""
    policy = context.policy
    context.now = datetime.combine(context.today, time(5), tzinfo=policy.zone)
    async for waiting in registrations.waiting_on_programme(context.tx):
        for registration in waiting:
            await change(context, partial(_load_current, registration_id=registration.registration_id))
        yield
    # Look at all of them, because other changes affect their state. For example, a supervisor may be active again (rule 7).
    tomorrow = policy.day_begins(context.today + timedelta(days=1))
    async for page in registrations.waiting_on_applicants(context.tx, before=tomorrow):
        for one in page:
            await change(context, partial(_remind_or_expire, registration_id=one))
        yield


async def _load_current(context: Context, registration_id: str) -> Registration | None:
    """Return an open registration. If its state is out of date, store the new state and return None."""
    registration = await registrations.get(context.tx, registration_id)
    if registration is None or registration.state not in PENDING:
        return None
    role = context.programme.roles.named(registration.role)
    state = state_of(await facts_of(context.tx, registration), role)
    if state == registration.state:
        return registration
    await registrations.save(context.tx, replace(registration, state=state, state_since=context.now))
    return None


async def _remind_or_expire(context: Context, registration_id: str) -> None:
    registration = await _load_current(context, registration_id)
    if registration is None or STEPS["time_is_up"][registration.state] != "possible":
        return
    policy = context.policy
    # Nobody is reminded before the first day of duty, so that time does not count.
    since = max(policy.local_date(registration.state_since), policy.first_day)
    days = (context.today - since).days
    role = context.programme.roles.named(registration.role)
    wanted = wanted_of_applicant(await facts_of(context.tx, registration), role)
    if days >= policy.registration_expiry_days:
        why = f"This did not reach us within {policy.registration_expiry_days} days: {'; '.join(wanted)}."
        await _expire(context, registration, why)
    elif reached := [after for after in policy.registration_reminder_days if after <= days]:
        _remind(context, registration, wanted, number=max(reached))


async def _expire(context: Context, registration: Registration, why: str) -> None:
    registration_id = registration.registration_id
    if not await registrations.decide(context.tx, registration, "expired", now=context.now, by="sweep", reason=why):
        return  # the registration changed while the sweep ran
    await delegates.end_all(context.tx, registration_id, now=context.now)
    facts = {"name": registration.verified_name, "reference": registration_id, "why": why}
    context.notify("registration.expired", registration.email, facts, occasion=registration_id, is_per_address=False)
    context.publish("registration.expired", {"registration_id": registration_id})


def _remind(context: Context, registration: Registration, wanted: list[str], *, number: int) -> None:
    missing: list[JsonValue] = [*wanted]
    context.notify(
        "registration.reminder",
        registration.email,
        {
            "name": registration.verified_name,
            "reference": registration.registration_id,
            "missing": missing,
            "expires_on": expires_on(registration.state_since, context.policy).isoformat(),
        },
        occasion=f"{registration.registration_id}:{registration.state_since.isoformat()}:{number}",
        is_per_address=False,
    )


@daily("06:30")
async def unregistered_prescribers(context: Context) -> AsyncIterator[None]:
    """Remind holders of a CSP registration to register, if the program wants this (rule 5)."""
    today = context.today
    if not context.policy.invite_unregistered or today < context.policy.first_day:
        return
    long_ago = today - timedelta(days=context.policy.invitation_days)
    async for page in credentials.unregistered_holders(context.tx, today):
        for one in page:
            if one.email and (one.invited_on is None or one.invited_on <= long_ago):
                await change(context, partial(_invite, holder=one))
        yield


async def _invite(context: Context, holder: UnregisteredHolder) -> None:
    await credentials.record_invitations(context.tx, [holder.number], context.today)
    occasion = f"{holder.number}:{context.occasion}"
    context.notify("registration.invited", holder.email, {"name": holder.name}, occasion=occasion, is_per_address=False)
