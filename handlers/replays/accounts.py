"""Declare what messages decide about an account."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import date
from typing import Final

from handlers.context import HandlerContext
from handlers.registration.amending import IDENTITY_FIELD_LABELS
from handlers.replays.declarations import ADDITION, WITHDRAWAL, Decision, decides, replacing, without
from messages.account import (
    AccountChangeWithdrawn,
    AccountCorrected,
    AccountDeactivated,
    AccountDeaNumberRequested,
    AccountEligibilityKept,
    AccountEmailChangeRequested,
    AccountEmailChangeStarted,
    AccountFactorAdded,
    AccountFactorRemoved,
    AccountPasswordReset,
    AccountPasswordSet,
    AccountProfileChanged,
    AccountReinstated,
    AccountRevoked,
    AccountRoleRequested,
    AccountSuspended,
)
from store.accounts import change_requests, reset_links
from store.messaging.decisions import Subject

_DEACTIVATION: Final = date.max.toordinal() + 1
"""A suspension's severity is the number of the day on which it ends. Closing an account is more severe than any of them."""
_REVOCATION: Final = _DEACTIVATION + 1
_NAME_FIELDS: Final = frozenset({"first_name", "last_name"})


@decides(AccountSuspended, AccountDeactivated, AccountRevoked, AccountReinstated)
async def _state(
    context: HandlerContext[AccountSuspended | AccountDeactivated | AccountRevoked | AccountReinstated],
) -> AsyncIterator[Decision]:
    subject = Subject("account state", context.message.account_id)
    match context.message:
        case AccountSuspended(until=until):
            yield Decision(subject, (until or date.max).toordinal(), despite="not_possible")
        case AccountDeactivated():
            yield Decision(subject, _DEACTIVATION, despite="not_possible")
        case AccountRevoked():
            yield Decision(subject, _REVOCATION, despite="not_possible")
        case AccountReinstated():  # A rejected reinstatement must not stop an earlier withdrawal.
            yield Decision(subject)


@decides(AccountPasswordSet)
async def _password(context: HandlerContext[AccountPasswordSet]) -> AsyncIterator[Decision]:
    yield Decision(Subject("password", context.message.account_id))


@decides(AccountPasswordReset)
async def _password_reset(context: HandlerContext[AccountPasswordReset]) -> AsyncIterator[Decision]:
    if link := await reset_links.get(context.tx, context.message.reset_id):
        yield Decision(Subject("password", link.account_id))


@decides(AccountFactorAdded, AccountFactorRemoved)
async def _factor(context: HandlerContext[AccountFactorAdded | AccountFactorRemoved]) -> AsyncIterator[Decision]:
    yield Decision(Subject("MFA", context.message.account_id), despite="no_factor")


@decides(AccountProfileChanged)
async def _profile(context: HandlerContext[AccountProfileChanged]) -> AsyncIterator[Decision]:
    message = context.message
    for name in message.model_dump(exclude_none=True, exclude={"account_id"}):
        yield Decision(Subject("profile", message.account_id, name), leave_out=replacing({name: None}))


@decides(AccountEligibilityKept)
async def _eligibility(context: HandlerContext[AccountEligibilityKept]) -> AsyncIterator[Decision]:
    # The administrator has not seen what the user reported afterward.
    for name in ("employment", "role"):
        yield Decision(Subject("profile", context.message.account_id, name), can_supersede=False)


@decides(AccountCorrected)
async def _correction(context: HandlerContext[AccountCorrected]) -> AsyncIterator[Decision]:
    message = context.message
    account_id = message.account_id
    names = message.model_dump(include=set(IDENTITY_FIELD_LABELS), exclude_none=True).keys()
    for name in names:
        subject = Subject("profile", account_id, name)
        yield Decision(subject, leave_out=replacing({name: None}), despite="nothing_changed")
    for name in message.removed:
        subject = Subject("profile", account_id, name)
        yield Decision(subject, leave_out=without("removed", name), despite="nothing_changed")
    if message.removed_dea_numbers or message.numbers_confirmed:
        yield ADDITION
    if names - _NAME_FIELDS or message.removed or message.removed_dea_numbers:
        requests = await change_requests.list_open(context.tx, account_id)
        would_replace = any(request.what == "numbers" for request in requests)
        yield Decision(Subject("pending correction", account_id), can_be_superseded=would_replace)


@decides(AccountEmailChangeRequested)
async def _address_requested(context: HandlerContext[AccountEmailChangeRequested]) -> AsyncIterator[Decision]:
    yield Decision(Subject("new address", context.message.account_id))
    # A new password ends whatever was requested with the old one.
    yield Decision(Subject("password", context.message.account_id), can_supersede=False)


@decides(AccountEmailChangeStarted, AccountRoleRequested, AccountDeaNumberRequested)
async def _change_request(
    context: HandlerContext[AccountEmailChangeStarted | AccountRoleRequested | AccountDeaNumberRequested],
) -> AsyncIterator[Decision]:
    message = context.message
    yield Decision(Subject("change request", message.account_id, message.change_id), can_supersede=False)
    if isinstance(message, AccountEmailChangeStarted):
        yield Decision(Subject("new address", message.account_id))
    elif isinstance(message, AccountRoleRequested):
        yield Decision(Subject("new role", message.account_id))


@decides(AccountChangeWithdrawn)
async def _change_withdrawn(context: HandlerContext[AccountChangeWithdrawn]) -> AsyncIterator[Decision]:
    subject = Subject("change request", context.message.account_id, context.message.change_id)
    yield Decision(subject, WITHDRAWAL, despite="nothing_asked")
