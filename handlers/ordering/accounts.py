"""Declare what each message decides about an account, so that a replayed one does not undo a later one (rule 20).

For example, a user requests a new email address, the message fails, and she then changes her password. The request *decides*
her new address, and has her password as a *precondition*. The later decision on the password supersedes it, so a replay is
rejected. If a superseded decision has ``leave_out``, the rest of its message still runs. ``declarations.py`` has all options.
"""

from collections.abc import AsyncIterator, Iterator
from datetime import date, datetime
from typing import Final

from handlers.accounts.main_numbers import get_reported_at
from handlers.accounts.numbers import is_additional_dea_number
from handlers.context import HandlerContext
from handlers.ordering.declarations import ADDITION, WITHDRAWAL, Decision, decides, replacing, without
from handlers.ordering.former_addresses import declare_move
from handlers.registration.amending import IDENTITY_FIELD_LABELS, NUMBER_FIELDS
from handlers.registration.newer_data import is_same_number, list_replaced_credentials
from handlers.rights.patients import build_roster_rule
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

# These topics connect the decisions of different message types. They are stored, so they must not change.
_PASSWORD: Final = "password"  # noqa: S105
_PROFILE: Final = "profile"
_APPROVED_NUMBER: Final = "approved number"
_NEW_ADDRESS: Final = "new address"
_CHANGE_REQUEST: Final = "change request"


@decides(AccountSuspended, AccountDeactivated, AccountRevoked, AccountReinstated)
async def _declare_state(
    context: HandlerContext[AccountSuspended | AccountDeactivated | AccountRevoked | AccountReinstated],
) -> AsyncIterator[Decision]:
    subject = Subject("account state", context.message.account_id)
    match context.message:
        case AccountSuspended(until=until):
            end_day = (until or date.max).toordinal()
            yield Decision(subject, severity=end_day, despite="not_possible", outlasts=AccountDeactivated.kind)
        case AccountDeactivated():
            yield Decision(subject, severity=_DEACTIVATION, despite="not_possible")
        case AccountRevoked():
            yield Decision(subject, severity=_REVOCATION, despite="not_possible")
        case AccountReinstated():  # A rejected reinstatement must not stop an earlier withdrawal.
            yield Decision(subject)


@decides(AccountPasswordSet)
async def _declare_password(context: HandlerContext[AccountPasswordSet]) -> AsyncIterator[Decision]:
    yield Decision(Subject(_PASSWORD, context.message.account_id))


@decides(AccountPasswordReset)
async def _declare_password_reset(context: HandlerContext[AccountPasswordReset]) -> AsyncIterator[Decision]:
    if link := await reset_links.get(context.tx, context.message.reset_id):
        yield Decision(Subject(_PASSWORD, link.account_id))


@decides(AccountFactorAdded, AccountFactorRemoved)
async def _declare_factor(
    context: HandlerContext[AccountFactorAdded | AccountFactorRemoved],
) -> AsyncIterator[Decision]:
    yield Decision(Subject("MFA", context.message.account_id), despite="no_factor")


@decides(AccountProfileChanged)
async def _declare_profile(context: HandlerContext[AccountProfileChanged]) -> AsyncIterator[Decision]:
    message = context.message
    for name in message.model_dump(exclude_none=True, exclude={"account_id"}):
        yield Decision(Subject(_PROFILE, message.account_id, name), leave_out=replacing({name: None}))


@decides(AccountEligibilityKept)
async def _declare_eligibility(context: HandlerContext[AccountEligibilityKept]) -> AsyncIterator[Decision]:
    # The administrator has not seen what the user reported afterward, or a later roster that lacks the user.
    for name in ("employment", "role"):
        yield Decision.precondition(Subject(_PROFILE, context.message.account_id, name))
    account = await accounts.get(context.tx, context.message.account_id)
    if account is None:
        return
    if agency := await agencies.find_dropping_agency(context.tx, account.email, build_roster_rule(context)):
        yield Decision.precondition(Subject("any agency roster", await agencies.find_stored_key(context.tx, agency)))


@decides(AccountCorrected)
async def _declare_correction(context: HandlerContext[AccountCorrected]) -> AsyncIterator[Decision]:
    message = context.message
    account_id = message.account_id
    names = message.model_dump(include=set(IDENTITY_FIELD_LABELS), exclude_none=True).keys()
    for name in names:
        subject = Subject(_PROFILE, account_id, name)
        yield Decision(subject, leave_out=replacing({name: None}), despite="nothing_changed")
    for name in message.removed:
        subject = Subject(_PROFILE, account_id, name)
        yield Decision(subject, leave_out=without("removed", name), despite="nothing_changed")
    if message.removed_dea_numbers or message.numbers_confirmed:
        yield ADDITION
    changes_numbers = names - _NAME_FIELDS or message.removed or message.removed_dea_numbers
    if changes_numbers:  # It must not replace the pending correction of a later message.
        requests = await change_requests.list_open(context.tx, account_id)
        would_replace = any(request.what == "numbers" for request in requests)
        yield Decision(Subject("pending correction", account_id), can_be_superseded=would_replace)


@decides(CredentialChanged)
async def _declare_credential_number(context: HandlerContext[CredentialChanged]) -> AsyncIterator[Decision]:
    """Declare only which number the message gives an account. Its status has the precedence of rule 21."""
    message = context.message
    account_id = message.account_id
    kind = message.credential
    if account_id is None:
        return
    subject = Subject(_PROFILE, account_id, NUMBER_FIELDS[kind])
    if message.number is None:
        for decision in _iter_status_without_number(message, account_id, subject):
            yield decision
        return
    main_number = await main_numbers.get(context.tx, account_id, kind)
    if main_number is None or is_same_number(kind, message.number, main_number.match_key):
        yield Decision.unconditional(subject)
    elif kind != "dea" or not await is_additional_dea_number(context.tx, account_id, message.number):
        yield _declare_replacement(context, subject, main_number.confirmed_as_of)
        yield ADDITION  # The status counts even if the number is left out.


def _iter_status_without_number(message: CredentialChanged, account_id: str, subject: Subject) -> Iterator[Decision]:
    # An earlier message must not end a suspension by giving the account another number.
    can_suspend = message.status != "active"
    yield Decision(subject, can_supersede=can_suspend, can_be_superseded=False)
    # The status was meant for the number of that time. Only a sanction concerns the person under any number.
    if message.status not in SANCTIONS:
        yield Decision.precondition(Subject(_APPROVED_NUMBER, account_id, message.credential))


def _declare_replacement(
    context: HandlerContext[CredentialChanged], subject: Subject, confirmed_as_of: datetime | None
) -> Decision:
    """Return the decision of a message that would replace a main number, which was last confirmed at the given time."""
    message = context.message
    reported_at = get_reported_at(context)
    is_older = confirmed_as_of is not None and reported_at < confirmed_as_of
    is_newer = confirmed_as_of is not None and reported_at > confirmed_as_of
    if is_older:  # The handler itself keeps the main number, so the message can run unchanged.
        return Decision(subject, leave_out=replacing({}), can_supersede=False)
    if is_newer and message.status in SANCTIONS:  # It beats older information that was received later.
        return Decision.unconditional(subject)
    if message.credential == "license":  # Two people can have this number, so its status needs the account.
        return Decision(subject)
    return Decision(subject, leave_out=replacing({"account_id": None}))


@decides(AccountRenewalRecorded)
async def _declare_renewal(context: HandlerContext[AccountRenewalRecorded]) -> AsyncIterator[Decision]:
    yield Decision(Subject("renewal", context.message.account_id))
    yield Decision.precondition(Subject(_APPROVED_NUMBER, context.message.account_id, "csp"))


@decides(AccountEmailChangeRequested)
async def _declare_address_requested(context: HandlerContext[AccountEmailChangeRequested]) -> AsyncIterator[Decision]:
    yield Decision(Subject(_NEW_ADDRESS, context.message.account_id))
    # A new password ends whatever was requested with the old one.
    yield Decision.precondition(Subject(_PASSWORD, context.message.account_id))


@decides(AccountEmailChangeConfirmed)
async def _declare_address_confirmed(context: HandlerContext[AccountEmailChangeConfirmed]) -> AsyncIterator[Decision]:
    if link := await reset_links.get_address_change(context.tx, context.message.change_id):
        yield await declare_move(context.tx, link.account_id)


@decides(AccountEmailChangeStarted, AccountRoleRequested, AccountDeaNumberRequested)
async def _declare_change_request(
    context: HandlerContext[AccountEmailChangeStarted | AccountRoleRequested | AccountDeaNumberRequested],
) -> AsyncIterator[Decision]:
    message = context.message
    yield Decision.precondition(Subject(_CHANGE_REQUEST, message.account_id, message.change_id))
    if isinstance(message, AccountEmailChangeStarted):
        yield Decision(Subject(_NEW_ADDRESS, message.account_id))
    elif isinstance(message, AccountRoleRequested):
        yield Decision(Subject("new role", message.account_id))


@decides(AccountChangeDecided)
async def _declare_change_approved(context: HandlerContext[AccountChangeDecided]) -> AsyncIterator[Decision]:
    request = await change_requests.get(context.tx, context.message.change_id)
    if request is None or context.message.decision != "approve":
        return
    if request.what == "address":
        yield Decision(Subject(_NEW_ADDRESS, request.account_id))
        yield await declare_move(context.tx, request.account_id)
    # The handler itself keeps a number that is newer than the request.
    for kind in await list_replaced_credentials(context, request):
        yield Decision.unconditional(Subject(_PROFILE, request.account_id, NUMBER_FIELDS[kind]))
        yield Decision.unconditional(Subject(_APPROVED_NUMBER, request.account_id, kind))


@decides(AccountChangeWithdrawn)
async def _declare_change_withdrawn(context: HandlerContext[AccountChangeWithdrawn]) -> AsyncIterator[Decision]:
    subject = Subject(_CHANGE_REQUEST, context.message.account_id, context.message.change_id)
    yield Decision(subject, severity=WITHDRAWAL, despite="nothing_asked")
