"""Describe a request for a delegate link as a wait, with its reminders and its expiration (rules 7, 12, 23).

An approved delegate's request expires by itself. The request of an applicant, or of a user who has asked for a delegate's
role, ends with that application instead, whose reminders also tell the applicant when a supervisor cannot respond.
"""

from __future__ import annotations

from datetime import date
from functools import partial
from typing import Final

from handlers.accounts.delegates import can_respond
from handlers.context import Context
from handlers.registration.change_requests import load_role_change_expiry
from handlers.registration.transitions import load_registration_expiry, load_with_new_state
from handlers.registration.waits import Reminder, Wait, list_reminder_days, restart_wait
from store.accounts import accounts, delegates
from store.accounts.accounts import Account
from store.accounts.delegates import LinkRequest
from store.registration import registrations, waits
from store.registration.registrations import Registration

_EXPIRED_REASON: Final = "The request expired without a response."


async def has_delegate_left(context: Context, request: LinkRequest) -> bool:
    """Return whether the account that made a request is closed."""
    delegate = await accounts.get(context.tx, request.delegate_id)
    return delegate is not None and delegate.state in ("revoked", "deactivated")


async def end_if_delegate_left(context: Context, request: LinkRequest) -> None:
    """End the request of a closed account, so that the supervisor is not asked to decide it."""
    if await has_delegate_left(context, request):
        await _end_request(context, request, reason=None)


async def is_link_paused(context: Context, request: LinkRequest) -> bool:
    """Return whether a request that would expire by itself is that of a suspended delegate."""
    delegate = await accounts.get(context.tx, request.delegate_id)
    if delegate is None or delegate.state != "suspended":
        return False
    return context.programme.roles.named(delegate.role).is_delegate


async def restart_link_wait(context: Context, request: LinkRequest) -> None:
    """Keep the days of a suspension from counting against a request."""
    await restart_wait(context, _name_wait(request))


async def load_link_wait(context: Context, delegate_id: str, supervisor_id: str) -> Wait | None:
    """Return the wait of a link request, or None if the supervisor's decision is not needed now."""
    request = await delegates.get_request(context.tx, delegate_id, supervisor_id)
    registration = await registrations.get(context.tx, delegate_id)
    supervisor = await accounts.get(context.tx, supervisor_id)
    if request is None or registration is None or supervisor is None:
        return None
    is_stranded = not can_respond(context, supervisor)
    record = await waits.get(context.tx, _name_wait(request))
    start_times = (request.asked_at, registration.verified_at, record.since if record else None)
    build_wait = partial(
        Wait,
        key=_name_wait(request),
        since=max(filter(None, start_times)),
        requester_id=delegate_id,
        requester_email=registration.email,
        reminder_days=list_reminder_days(context.policy),
        is_stranded=is_stranded,
        is_for_supervisor=not is_stranded,
    )
    delegate = await accounts.get(context.tx, delegate_id)
    if delegate is not None and delegate.state != "active":  # A suspended delegate could neither search nor ask again.
        return None
    if delegate is not None and context.programme.roles.named(delegate.role).is_delegate:
        remind = _tell_delegate if is_stranded else _remind_supervisor
        return build_wait(
            requester_email=delegate.email,
            remind=partial(remind, request, delegate, supervisor),
            expire=partial(_expire, request, delegate, supervisor),
        )
    expires_on = await _load_application_expiry(context, registration, delegate)
    if expires_on is None:
        return None
    remind_of_application = partial(_remind_of_application, request, delegate or registration, supervisor, expires_on)
    return build_wait(remind=remind_of_application, expire=None)


async def _load_application_expiry(
    context: Context, registration: Registration, account: Account | None
) -> date | None:
    """Return when the registration or role change behind a request expires, or None if it does not wait for a supervisor."""
    links = await delegates.list_supervisors(context.tx, registration.registration_id)
    if any(link.is_in_force for link in links):  # One approval is enough.
        return None
    if account is not None:
        return await load_role_change_expiry(context, account.account_id)
    if registration.verified_at is None:  # An unverified applicant causes no email to anyone else (rule 13).
        return None
    # The stored state is outdated on the morning after the supervisor who had approved has left.
    refreshed = await load_with_new_state(context, registration.registration_id)
    return await load_registration_expiry(context, refreshed or registration)


def _name_link(request: LinkRequest) -> str:
    return f"{request.delegate_id} {request.supervisor_id}"  # An ID contains no spaces.


def _name_wait(request: LinkRequest) -> str:
    return f"link {_name_link(request)}"


def _build_daily_key(context: Context, request: LinkRequest) -> str:
    return f"{_name_link(request)}:{context.today.isoformat()}"


async def _remind_of_application(
    request: LinkRequest,
    applicant: Account | Registration,
    supervisor: Account,
    expires_on: date,
    context: Context,
    _reminder: Reminder,
) -> None:
    if can_respond(context, supervisor):
        _ask_again(context, request, applicant, supervisor, expires_on)


async def _remind_supervisor(
    request: LinkRequest, delegate: Account, supervisor: Account, context: Context, reminder: Reminder
) -> None:
    _ask_again(context, request, delegate, supervisor, reminder.expires_on)


def _ask_again(
    context: Context, request: LinkRequest, delegate: Account | Registration, supervisor: Account, expires_on: date
) -> None:
    template_vars = {"name": supervisor.name, "delegate_name": delegate.name, "expires_on": expires_on.isoformat()}
    key = _build_daily_key(context, request)
    if isinstance(delegate, Registration):
        template_vars["reference"] = delegate.registration_id
        context.notify(
            "registration.supervisor_asked", supervisor.email, template_vars, occasion=key, is_per_address=False
        )
    else:
        context.notify("delegate.link_asked", supervisor.email, template_vars, occasion=key, is_per_address=False)


async def _tell_delegate(
    request: LinkRequest, delegate: Account, supervisor: Account, context: Context, reminder: Reminder
) -> None:
    """Say that the supervisor cannot respond, but not why (rule 20)."""
    context.notify(
        "delegate.link_pending",
        delegate.email,
        {"name": delegate.name, "supervisor_name": supervisor.name, "expires_on": reminder.expires_on.isoformat()},
        occasion=_build_daily_key(context, request),
        is_per_address=False,
    )


async def _expire(request: LinkRequest, delegate: Account, supervisor: Account, context: Context) -> None:
    if await _end_request(context, request, reason=_EXPIRED_REASON):
        template_vars = {"name": delegate.name, "supervisor_name": supervisor.name, "decision": "expired"}
        context.notify(
            "delegate.link_decided", delegate.email, template_vars, occasion=_build_daily_key(context, request)
        )


async def _end_request(context: Context, request: LinkRequest, *, reason: str | None) -> bool:
    """End a request, and return False if the supervisor has just decided it."""
    if not await delegates.end_request(context.tx, request, now=context.now, reason=reason):
        return False
    ids = {"delegate_id": request.delegate_id, "supervisor_id": request.supervisor_id}
    context.publish("delegate.unlinked", ids | {"state": "ended"})
    return True
