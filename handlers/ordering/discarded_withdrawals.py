"""Tell administrators which access a discarded message would still have ended, and how to end it (rule 20).

The tasks go into an email, so they name no case number and quote no reason.
"""

from typing import Final, get_args

from handlers.accounts.delegates import find_links_for_message
from handlers.accounts.held_withdrawals import DECISION_NAMES, list_discard_tasks
from handlers.context import AnyContext
from handlers.ordering._registry_access import (
    RemainingAccess,
    describe_submitter,
    list_entry_access,
    list_exemption_access,
    list_import_access,
)
from handlers.ordering.former_addresses import follow_address_changes, follow_later_moves
from messages.account import AccountCaseClosed, AccountFactorRemoved
from messages.credential import CredentialChanged, CredentialRosterReceived
from messages.delegate import DelegateUnlinked
from messages.dispenser import DispenserChanged, DispenserExemptionDeclared, DispenserRegistered, DispenserSenderDecided
from messages.history import HistoryRequestDecided
from messages.import_ import ImportDispensers, ImportLicenses
from messages.registration import RegistrationWithdrawn
from messages.review import ReviewCaseClosed
from messages.values.date_display import format_date
from store.accounts import factors
from store.dispensing import dispensers
from store.history import requests
from store.registration import registrations
from store.reviews import reviews

_NAMES: Final = {
    **DECISION_NAMES,
    AccountCaseClosed.kind: "an administrator's request to close a case",
    AccountFactorRemoved.kind: "a reset of multi-factor authentication (MFA)",
    CredentialChanged.kind: "a report about a license or registration",
    CredentialRosterReceived.kind: "a license list",
    DelegateUnlinked.kind: "a request to remove a delegate",
    DispenserSenderDecided.kind: "a change to a pharmacy's data submitters",
    ImportLicenses.kind: "a license list",
    RegistrationWithdrawn.kind: "a request to withdraw a registration",
    ReviewCaseClosed.kind: "a user's request to close a case",
}
"""What people call each type of message that can end some access."""
_OCCASIONAL_NAMES: Final = {
    DispenserChanged.kind: "a change to a registry entry",
    DispenserExemptionDeclared.kind: "an exemption",
    DispenserRegistered.kind: "a registry entry",
    HistoryRequestDecided.kind: "a decision to take back an approval",
    ImportDispensers.kind: "an import of dispensers",
}
"""Most messages of these types end no access, so an unreadable one makes no task."""


async def list_access_tasks(context: AnyContext) -> list[str]:
    """Return a task for each access that remains if this message is discarded. The message is None if it is unreadable."""
    names = _NAMES if context.message is None else _NAMES | _OCCASIONAL_NAMES
    name = names.get(context.envelope.kind)
    if name is None:
        return []
    if context.message is None:
        origin = f"{context.envelope.sender} sent on {format_date(context.received_on)}"
        return [f"Someone may still have access, because {name} was discarded unread. Find out what {origin}."]
    return await list_discard_tasks(context) or [
        f"{access}, because {name} was discarded. If it still applies, {remedy}."
        for access, remedy in await _list_other_access(context)
    ]


async def _list_other_access(context: AnyContext) -> list[RemainingAccess]:
    """Return the remaining access that does not depend on an account's state."""
    tx, message = context.tx, context.message
    access = []
    match message:
        case AccountFactorRemoved() if await factors.get(tx, message.account_id):
            access = [RemainingAccess(f"Account {message.account_id} still accepts its old device", "reset MFA again")]
        case AccountCaseClosed() | ReviewCaseClosed():
            if await reviews.is_case_active(tx, message.case_number, message.account_id, today=context.today):
                description = f"Account {message.account_id} still has an open case"
                access = [RemainingAccess(description, "have that request repeated")]
        case DelegateUnlinked():
            present = await follow_address_changes(await follow_later_moves(context))
            access = [
                RemainingAccess(
                    f"Delegate {link.delegate_id} is still linked to supervisor {link.supervisor_id}",
                    f"ask the {message.by} to repeat it",
                )
                for link in await find_links_for_message(present)
            ]
        case DispenserChanged() | DispenserRegistered():
            access = await list_entry_access(context)
        case DispenserExemptionDeclared():
            access = await list_exemption_access(tx, message)
        case DispenserSenderDecided(is_allowed=False):
            pharmacy = await dispensers.get(tx, message.dispenser)
            if pharmacy and message.sender in pharmacy.submitters:
                access = [describe_submitter(message.sender, pharmacy)]
        case HistoryRequestDecided(takes_back=True):
            access = await _list_report_access(context, message.request_id)
        case ImportDispensers():
            access = await list_import_access(tx, message)
        case RegistrationWithdrawn():
            registration = await registrations.get(tx, message.registration_id)
            if registration and registration.state not in get_args(registrations.Closed):
                description = f"Registration {message.registration_id} is still pending"
                access = [RemainingAccess(description, "ask the applicant to repeat it")]
    return access


async def _list_report_access(context: AnyContext, request_id: str) -> list[RemainingAccess]:
    """Return the access that an approval still gives. A report that was collected can be reopened (rule 97)."""
    request = await requests.peek(context.tx, request_id)
    if request is None or request.state == "denied":
        return []
    if request.state == "received":  # The approval itself has not been processed yet, but it still can be.
        return [RemainingAccess(f"Request {request_id} can still be approved", "deny that request")]
    if request.collect_until is None or (context.today > request.collect_until and request.answered_at is None):
        return []
    if not await reviews.is_case_active(context.tx, request.case_number, request.requester_id, today=context.today):
        return []
    description = f"Account {request.requester_id} can still read the report of request {request_id}"
    return [RemainingAccess(description, "take the approval back again")]
