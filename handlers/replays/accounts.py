"""Declare what messages decide about an account."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import date, datetime
from typing import Final

from handlers.accounts.main_numbers import get_reported_at
from handlers.accounts.numbers import is_additional_dea_number
from handlers.context import HandlerContext
from handlers.registration.amending import IDENTITY_FIELD_LABELS, NUMBER_FIELDS
from handlers.registration.newer_data import is_same_number, list_replaced_credentials
from handlers.replays.declarations import ADDITION, WITHDRAWAL, Decision, decides, replacing, without
from handlers.replays.former_addresses import declare_move
from messages.account import (
    AccountChangeDecided,
    AccountChangeWithdrawn,
    AccountCorrected,
    AccountDeactivated,
    AccountDeaNumberRequested,
    AccountEligibilityKept,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountEmailChangeStarted,
    AccountFactorAdded,
    AccountFactorRemoved,
    AccountPasswordReset,
    AccountPasswordSet,
    AccountProfileChanged,
    AccountReinstated,
    AccountRenewalRecorded,
    AccountRevoked,
    AccountRoleRequested,
    AccountSuspended,
)
from messages.credential import SANCTIONS, CredentialChanged
from store.accounts import accounts, change_requests, main_numbers, reset_links
from store.messaging.decisions import Subject
from store.registration import agencies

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
            yield Decision(
                subject, (until or date.max).toordinal(), despite="not_possible", outlasts=AccountDeactivated.kind
            )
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
    # The administrator has not seen what the user reported afterward, or a later roster that lacks the user.
    for name in ("employment", "role"):
        yield Decision(Subject("profile", context.message.account_id, name), can_supersede=False)
    account = await accounts.get(context.tx, context.message.account_id)
    listed_roles = context.programme.roles.needing_agency_list()
    if account and (
        agency := await agencies.find_dropping_agency(context.tx, account.email, listed_roles=listed_roles)
    ):
        yield Decision(Subject("any agency roster", agencies.normalise_agency(agency)), can_supersede=False)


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


@decides(CredentialChanged)
async def _credential_number(context: HandlerContext[CredentialChanged]) -> AsyncIterator[Decision]:
    # Only the number that the message gives an account is compared. Its status has the precedence of rule 21.
    message = context.message
    account_id = message.account_id
    kind = message.credential
    if account_id is None:
        return
    subject = Subject("profile", account_id, NUMBER_FIELDS[kind])
    if message.number is None:
        # An earlier message must not end a suspension by giving the account another number.
        yield Decision(subject, can_supersede=message.status != "active", can_be_superseded=False)
        # The status was meant for the number of that time. Only a sanction concerns the person under any number.
        if message.status not in SANCTIONS:
            yield Decision(Subject("approved number", account_id, kind), can_supersede=False)
        return
    main_number = await main_numbers.get(context.tx, account_id, kind)
    if main_number is None or is_same_number(kind, message.number, main_number.match_key):
        yield Decision(subject, can_be_superseded=False)
    elif kind != "dea" or not await is_additional_dea_number(context.tx, account_id, message.number):
        yield _declare_replacement(context, subject, main_number.confirmed_as_of)
        yield ADDITION


def _declare_replacement(
    context: HandlerContext[CredentialChanged], subject: Subject, confirmed_as_of: datetime | None
) -> Decision:
    """Return the decision of a message that would replace a main number, which was last confirmed at the given time."""
    message = context.message
    reported_at = get_reported_at(context)
    if confirmed_as_of and confirmed_as_of > reported_at:  # The handler itself stores only the status.
        return Decision(subject, leave_out=replacing({}), can_supersede=False)
    if confirmed_as_of and confirmed_as_of < reported_at and message.status in SANCTIONS:
        return Decision(subject, can_be_superseded=False)  # It beats older information that was received later.
    # Two people can have the same license number, so its status must not be stored without the account.
    return Decision(subject, leave_out=None if message.credential == "license" else replacing({"account_id": None}))


@decides(AccountRenewalRecorded)
async def _renewal(context: HandlerContext[AccountRenewalRecorded]) -> AsyncIterator[Decision]:
    yield Decision(Subject("renewal", context.message.account_id))
    yield Decision(Subject("approved number", context.message.account_id, "csp"), can_supersede=False)


@decides(AccountEmailChangeRequested)
async def _address_requested(context: HandlerContext[AccountEmailChangeRequested]) -> AsyncIterator[Decision]:
    yield Decision(Subject("new address", context.message.account_id))
    # A new password ends whatever was requested with the old one.
    yield Decision(Subject("password", context.message.account_id), can_supersede=False)


@decides(AccountEmailChangeConfirmed)
async def _address_confirmed(context: HandlerContext[AccountEmailChangeConfirmed]) -> AsyncIterator[Decision]:
    if link := await reset_links.get_address_change(context.tx, context.message.change_id):
        yield await declare_move(context.tx, link.account_id)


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


@decides(AccountChangeDecided)
async def _change_approved(context: HandlerContext[AccountChangeDecided]) -> AsyncIterator[Decision]:
    request = await change_requests.get(context.tx, context.message.change_id)
    if request is None or context.message.decision != "approve":
        return
    if request.what == "address":
        yield Decision(Subject("new address", request.account_id))
        yield await declare_move(context.tx, request.account_id)
    # The handler itself keeps a number that is newer than the request.
    for kind in await list_replaced_credentials(context, request):
        yield Decision(Subject("profile", request.account_id, NUMBER_FIELDS[kind]), can_be_superseded=False)
        yield Decision(Subject("approved number", request.account_id, kind), can_be_superseded=False)


@decides(AccountChangeWithdrawn)
async def _change_withdrawn(context: HandlerContext[AccountChangeWithdrawn]) -> AsyncIterator[Decision]:
    subject = Subject("change request", context.message.account_id, context.message.change_id)
    yield Decision(subject, WITHDRAWAL, despite="nothing_asked")
