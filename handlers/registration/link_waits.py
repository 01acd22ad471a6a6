"""Describe a request for a delegate link as a wait, with its reminders and its expiration (rules 7, 12, 23).

An approved delegate's request expires by itself. The request of an applicant, or of a user who has asked for a delegate's
role, ends with that application instead, whose reminders also tell the applicant when a supervisor cannot respond.
"""

from dataclasses import dataclass, replace
from datetime import date, datetime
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


@dataclass(frozen=True, slots=True)
class _PendingLink:
    """A request with its two people, and what its wait can do about it."""

    request: LinkRequest
    delegate: Account | Registration
    supervisor: Account
    since: datetime

    async def remind_supervisor(self, context: Context, reminder: Reminder) -> None:
        template_vars = {
            "name": self.supervisor.name,
            "delegate_name": self.delegate.name,
            "expires_on": reminder.expires_on.isoformat(),
        }
        address = self.supervisor.email
        key = _build_daily_key(context, self.request)
        if isinstance(self.delegate, Registration):
            template_vars["reference"] = self.delegate.registration_id
            context.notify("registration.supervisor_asked", address, template_vars, dedup_key=key, is_per_address=False)
        else:
            context.notify("delegate.link_asked", address, template_vars, dedup_key=key, is_per_address=False)

    async def tell_delegate(self, context: Context, reminder: Reminder) -> None:
        """Say that the supervisor cannot respond, but not why (rule 20)."""
        template_vars = {
            "name": self.delegate.name,
            "supervisor_name": self.supervisor.name,
            "expires_on": reminder.expires_on.isoformat(),
        }
        context.notify(
            "delegate.link_pending",
            self.delegate.email,
            template_vars,
            dedup_key=_build_daily_key(context, self.request),
            is_per_address=False,
        )

    async def expire(self, context: Context) -> None:
        if await _end_request(context, self.request, reason=_EXPIRED_REASON):
            template_vars = {"name": self.delegate.name, "supervisor_name": self.supervisor.name, "decision": "expired"}
            context.notify(
                "delegate.link_decided",
                self.delegate.email,
                template_vars,
                dedup_key=_build_daily_key(context, self.request),
            )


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
    since = await _load_start(context, request, registration)
    account = await accounts.get(context.tx, delegate_id)
    if account is not None and account.state != "active":  # A suspended delegate could neither search nor ask again.
        return None
    link = _PendingLink(request, delegate=account or registration, supervisor=supervisor, since=since)
    if account is not None and context.programme.roles.named(account.role).is_delegate:
        return _build_delegates_wait(context, link)
    expires_on = await _load_application_expiry(context, registration, account)
    if expires_on is None:
        return None
    return _build_applicants_wait(context, link, registration, expires_on)


async def _load_start(context: Context, request: LinkRequest, registration: Registration) -> datetime:
    """Return when the request was made, the applicant's address was verified or the wait was restarted, whichever is last."""
    record = await waits.get(context.tx, _name_wait(request))
    restarted_at = record.since if record else None
    return max(filter(None, (request.asked_at, registration.verified_at, restarted_at)))


def _build_delegates_wait(context: Context, link: _PendingLink) -> Wait:
    is_supervisor_available = can_respond(context, link.supervisor)
    return Wait(
        key=_name_wait(link.request),
        since=link.since,
        requester_id=link.request.delegate_id,
        requester_email=link.delegate.email,
        reminder_days=list_reminder_days(context.policy),
        is_stranded=not is_supervisor_available,
        is_for_supervisor=is_supervisor_available,
        remind=link.remind_supervisor if is_supervisor_available else link.tell_delegate,
        expire=link.expire,
    )


def _build_applicants_wait(context: Context, link: _PendingLink, registration: Registration, expires_on: date) -> Wait:
    """Return a delegate's wait that reminds only the supervisor, gives the application's date, and never expires by itself."""

    async def remind(writing: Context, reminder: Reminder) -> None:
        if can_respond(writing, link.supervisor):
            await link.remind_supervisor(writing, replace(reminder, expires_on=expires_on))

    return replace(_build_delegates_wait(context, link), requester_email=registration.email, remind=remind, expire=None)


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


async def _end_request(context: Context, request: LinkRequest, *, reason: str | None) -> bool:
    """End a request, and return False if the supervisor has just decided it."""
    if not await delegates.end_request(context.tx, request, now=context.now, reason=reason):
        return False
    ids = {"delegate_id": request.delegate_id, "supervisor_id": request.supervisor_id}
    context.publish("delegate.unlinked", ids | {"state": "ended"})
    return True
