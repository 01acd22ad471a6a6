"""Declare what each message decides about registrations, delegate links, agency rosters and investigations (rule 20).

For example, a request for a delegate link fails, and the supervisor then removes the delegate. The removal is rejected with
``not_linked``, but counts as a withdrawal ``despite`` that. So it supersedes the request, whose replay is rejected. If a
superseded decision has ``leave_out``, the rest of its message still runs. ``declarations.py`` has all options.
"""

from collections.abc import AsyncIterator

from handlers.accounts.delegates import find_links_for_message
from handlers.context import AnyContext, HandlerContext
from handlers.ordering.declarations import ADDITION, NO_WITHDRAWAL, WITHDRAWAL, Decision, decides, replacing, without
from messages.account import AccountCaseClosed
from messages.approval import (
    ApprovalAdministratorDecided,
    ApprovalAgencyListReceived,
    ApprovalDocumentJudged,
    ApprovalSupervisorDecided,
)
from messages.delegate import DelegateDecided, DelegateLinked, DelegateUnlinked
from messages.history import HistoryRequestDecided
from messages.import_ import ImportDelegates
from messages.registration import RegistrationInformationSupplied
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from store.accounts import accounts, addresses, applicants
from store.messaging.decisions import Subject
from store.registration import agencies


@decides(RegistrationInformationSupplied)
async def _declare_information_supplied(
    context: HandlerContext[RegistrationInformationSupplied],
) -> AsyncIterator[Decision]:
    message = context.message
    if message.answer is not None:  # It counts even if the form and the supervisors are left out.
        yield ADDITION
    if message.applicant is not None:
        yield Decision(Subject("form", message.registration_id), leave_out=replacing({"applicant": None}))
    for address in message.supervisors:
        if supervisor_id := await _find_user_id(context, address):
            link = _name_link(message.registration_id, supervisor_id)
            yield Decision(link, leave_out=without("supervisors", address))


@decides(ApprovalDocumentJudged)
async def _declare_document_judged(context: HandlerContext[ApprovalDocumentJudged]) -> AsyncIterator[Decision]:
    yield Decision(Subject("verdict", context.message.registration_id, context.message.document_id))


@decides(ApprovalAdministratorDecided)
async def _declare_administrator_decided(
    context: HandlerContext[ApprovalAdministratorDecided],
) -> AsyncIterator[Decision]:
    # A question holds back an earlier approval, as a rejection does.
    severity = NO_WITHDRAWAL if context.message.decision == "approve" else WITHDRAWAL
    yield Decision(Subject("approval", context.message.registration_id), severity)


@decides(ApprovalAgencyListReceived)
async def _declare_agency_roster(context: HandlerContext[ApprovalAgencyListReceived]) -> AsyncIterator[Decision]:
    # The handler orders the rosters of different days.
    message = context.message
    agency_key = await agencies.find_stored_key(context.tx, message.agency)
    yield Decision(Subject("agency roster", agency_key, message.sent_on.isoformat()))
    # An earlier decision to keep an account open was made without knowing this roster.
    yield Decision.unconditional(Subject("any agency roster", agency_key))


@decides(ApprovalSupervisorDecided)
async def _declare_supervisor_decided(context: HandlerContext[ApprovalSupervisorDecided]) -> AsyncIterator[Decision]:
    message = context.message
    if supervisor_id := await _find_user_id(context, message.supervisor):
        link = _name_link(message.registration_id, supervisor_id)
        yield _grant_or_withdraw(link, is_granted=message.decision == "approve", despite="nothing_asked")


@decides(DelegateLinked)
async def _declare_linked(context: HandlerContext[DelegateLinked]) -> AsyncIterator[Decision]:
    for link in await _name_link_of_addresses(context):
        yield Decision(link)
        # If an account has been closed since, its address now means another account than the sender chose.
        for address in (context.message.delegate, context.message.supervisor):
            if closed_id := await addresses.find_last_closed_id(context.tx, address):
                yield Decision.precondition(Subject("account state", closed_id))


@decides(DelegateDecided)
async def _declare_link_decided(context: HandlerContext[DelegateDecided]) -> AsyncIterator[Decision]:
    is_approval = context.message.decision == "approve"
    for link in await _name_affected_links(context):
        yield _grant_or_withdraw(link, is_granted=is_approval, despite="nothing_asked")


@decides(DelegateUnlinked)
async def _declare_unlinked(context: HandlerContext[DelegateUnlinked]) -> AsyncIterator[Decision]:
    for link in await _name_affected_links(context):
        yield Decision(link, WITHDRAWAL, despite="not_linked")


@decides(ImportDelegates)
async def _declare_imported_links(context: HandlerContext[ImportDelegates]) -> AsyncIterator[Decision]:
    # An extract is older than any decision that was made here, so it supersedes none (rule 130).
    for position, row in enumerate(context.message.rows):
        yield Decision(_name_link(row.delegate_id, row.supervisor_id), row=position, can_supersede=False)


@decides(ReviewCaseOpened, ReviewCaseClosed, AccountCaseClosed)
async def _declare_case_opened_or_closed(
    context: HandlerContext[ReviewCaseOpened | ReviewCaseClosed | AccountCaseClosed],
) -> AsyncIterator[Decision]:
    message = context.message
    subject = Subject("case", message.account_id, message.case_number)
    yield _grant_or_withdraw(subject, is_granted=not message.is_withdrawal, despite="case_not_open")


@decides(HistoryRequestDecided)
async def _declare_investigation_decided(context: HandlerContext[HistoryRequestDecided]) -> AsyncIterator[Decision]:
    subject = Subject("investigation", context.message.request_id)
    is_approval = context.message.decision == "approve"
    yield _grant_or_withdraw(subject, is_granted=is_approval, despite="nothing_to_decide")


def _grant_or_withdraw(subject: Subject, *, is_granted: bool, despite: str) -> Decision:
    """Return a grant, or else a withdrawal that also counts if it is rejected with the code ``despite``."""
    return Decision(subject) if is_granted else Decision(subject, WITHDRAWAL, despite=despite)


def _name_link(delegate_id: str, supervisor_id: str) -> Subject:
    return Subject("delegate", delegate_id, supervisor_id)


async def _name_affected_links(
    context: HandlerContext[DelegateDecided] | HandlerContext[DelegateUnlinked],
) -> list[Subject]:
    """Return the open links that a message finds, or else the one that its two people would have."""
    if links := await find_links_for_message(context):
        return [_name_link(link.delegate_id, link.supervisor_id) for link in links]
    return await _name_link_of_addresses(context)


async def _name_link_of_addresses(context: AnyContext) -> list[Subject]:
    """Return the one link between the message's two people, or none if either is unknown."""
    delegate_id = await _find_user_id(context, context.message.delegate)
    supervisor_id = await _find_user_id(context, context.message.supervisor)
    return [_name_link(delegate_id, supervisor_id)] if delegate_id and supervisor_id else []


async def _find_user_id(context: AnyContext, address: str) -> str | None:
    """Return the ID of the open account or registration with this address. Unlike the address, it never changes."""
    if account := await accounts.find_by_address(context.tx, address):
        return account.account_id
    applicant = await applicants.find_by_address(context.tx, address)
    return applicant.registration_id if applicant else None
