"""The classes of the events. `make docs` generates this file from messages/events.toml, so do not edit it."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime
from typing import ClassVar, Literal

from messages.results import ReportedPharmacy

from .typed_event import TypedEvent


@dataclass(frozen=True, kw_only=True)
class AccountApprovedEvent(TypedEvent):
    """The event ``account.approved``."""

    kind: str = "account.approved"
    account_id: str
    role: str
    access: Literal["full", "limited"]


@dataclass(frozen=True, kw_only=True)
class AccountDeactivatedEvent(TypedEvent):
    """The event ``account.deactivated``."""

    kind: str = "account.deactivated"
    account_id: str


@dataclass(frozen=True, kw_only=True)
class AccountEligibilityInQuestionEvent(TypedEvent):
    """The event ``account.eligibility_in_question``."""

    kind: str = "account.eligibility_in_question"
    account_id: str
    why: Literal["employment_ended", "employment_retired", "role_given_up"]


@dataclass(frozen=True, kw_only=True)
class AccountEmailChangedEvent(TypedEvent):
    """The event ``account.email_changed``."""

    kind: str = "account.email_changed"
    account_id: str


@dataclass(frozen=True, kw_only=True)
class AccountLockedEvent(TypedEvent):
    """The event ``account.locked``."""

    kind: str = "account.locked"
    account_id: str | None


@dataclass(frozen=True, kw_only=True)
class AccountPasswordResetRequestedEvent(TypedEvent):
    """The event ``account.password_reset_requested``."""

    kind: str = "account.password_reset_requested"
    account_id: str | None


@dataclass(frozen=True, kw_only=True)
class AccountPasswordSetEvent(TypedEvent):
    """The event ``account.password_set``."""

    kind: str = "account.password_set"
    account_id: str
    expires_on: date


@dataclass(frozen=True, kw_only=True)
class AccountProfileChangedEvent(TypedEvent):
    """The event ``account.profile_changed``."""

    kind: str = "account.profile_changed"
    account_id: str


@dataclass(frozen=True, kw_only=True)
class AccountReinstatedEvent(TypedEvent):
    """The event ``account.reinstated``."""

    kind: str = "account.reinstated"
    account_id: str


@dataclass(frozen=True, kw_only=True)
class AccountRevokedEvent(TypedEvent):
    """The event ``account.revoked``."""

    kind: str = "account.revoked"
    account_id: str


@dataclass(frozen=True, kw_only=True)
class AccountRoleChangedEvent(TypedEvent):
    """The event ``account.role_changed``."""

    kind: str = "account.role_changed"
    account_id: str
    role: str


@dataclass(frozen=True, kw_only=True)
class AccountSuspendedEvent(TypedEvent):
    """The event ``account.suspended``."""

    kind: str = "account.suspended"
    account_id: str
    cause: str


@dataclass(frozen=True, kw_only=True)
class AccountTermsPublishedEvent(TypedEvent):
    """The event ``account.terms_published``."""

    kind: str = "account.terms_published"
    version: str


@dataclass(frozen=True, kw_only=True)
class ApprovalAdminAuthorisedEvent(TypedEvent):
    """The event ``approval.admin_authorised``."""

    kind: str = "approval.admin_authorised"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class ApprovalAgencyListReceivedEvent(TypedEvent):
    """The event ``approval.agency_list_received``."""

    kind: str = "approval.agency_list_received"
    agency: str
    sent_on: date
    persons: int


@dataclass(frozen=True, kw_only=True)
class ApprovalDocumentJudgedEvent(TypedEvent):
    """The event ``approval.document_judged``."""

    kind: str = "approval.document_judged"
    registration_id: str
    document_id: str
    verdict: str


@dataclass(frozen=True, kw_only=True)
class ApprovalSupervisorDecidedEvent(TypedEvent):
    """The event ``approval.supervisor_decided``."""

    kind: str = "approval.supervisor_decided"
    registration_id: str
    supervisor_id: str
    decision: str


@dataclass(frozen=True, kw_only=True)
class ApprovalTrainingCompletedEvent(TypedEvent):
    """The event ``approval.training_completed``."""

    kind: str = "approval.training_completed"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class ConductOutcomeRecordedEvent(TypedEvent):
    """The event ``conduct.outcome_recorded``."""

    kind: str = "conduct.outcome_recorded"
    case_id: str
    reference: str
    what: str
    state: str


@dataclass(frozen=True, kw_only=True)
class ConductReferredEvent(TypedEvent):
    """The event ``conduct.referred``."""

    kind: str = "conduct.referred"
    case_id: str
    reference: str
    what: str
    state: str


@dataclass(frozen=True, kw_only=True)
class ConductReportedEvent(TypedEvent):
    """The event ``conduct.reported``."""

    kind: str = "conduct.reported"
    case_id: str
    reference: str
    what: str
    state: str


@dataclass(frozen=True, kw_only=True)
class CredentialChangedEvent(TypedEvent):
    """The event ``credential.changed``."""

    kind: str = "credential.changed"
    credential: Literal["csp", "dea", "license"]
    account_id: str | None


@dataclass(frozen=True, kw_only=True)
class CredentialRosterReceivedEvent(TypedEvent):
    """The event ``credential.roster_received``."""

    kind: str = "credential.roster_received"
    holders: int
    as_of: datetime


@dataclass(frozen=True, kw_only=True)
class DelegateConfirmedEvent(TypedEvent):
    """The event ``delegate.confirmed``."""

    kind: str = "delegate.confirmed"
    supervisor_id: str
    delegates: int


@dataclass(frozen=True, kw_only=True)
class DelegateDecidedEvent(TypedEvent):
    """The event ``delegate.decided``."""

    kind: str = "delegate.decided"
    delegate_id: str
    supervisor_id: str
    state: str


@dataclass(frozen=True, kw_only=True)
class DelegateLinkedEvent(TypedEvent):
    """The event ``delegate.linked``."""

    kind: str = "delegate.linked"
    delegate_id: str
    supervisor_id: str
    state: str


@dataclass(frozen=True, kw_only=True)
class DelegateUnlinkedEvent(TypedEvent):
    """The event ``delegate.unlinked``."""

    kind: str = "delegate.unlinked"
    delegate_id: str
    supervisor_id: str
    state: str


@dataclass(frozen=True, kw_only=True)
class DispenserClosedEvent(TypedEvent):
    """The event ``dispenser.closed``."""

    kind: str = "dispenser.closed"
    dispenser: str
    number: str
    closed_on: date


@dataclass(frozen=True, kw_only=True)
class DispenserExemptionDeclaredEvent(TypedEvent):
    """The event ``dispenser.exemption_declared``."""

    kind: str = "dispenser.exemption_declared"
    dispenser: str
    number: str
    exemption: str


@dataclass(frozen=True, kw_only=True)
class DispenserExemptionEndedEvent(TypedEvent):
    """The event ``dispenser.exemption_ended``."""

    kind: str = "dispenser.exemption_ended"
    dispenser: str
    number: str


@dataclass(frozen=True, kw_only=True)
class DispenserRegisteredEvent(TypedEvent):
    """The event ``dispenser.registered``."""

    _renamed: ClassVar[Mapping[str, str]] = {"kind": "dispenser_kind"}
    kind: str = "dispenser.registered"
    dispenser: str
    number: str
    dispenser_kind: str


@dataclass(frozen=True, kw_only=True)
class RegistrationDocumentReceivedEvent(TypedEvent):
    """The event ``registration.document_received``."""

    kind: str = "registration.document_received"
    registration_id: str
    document_id: str
    document: str


@dataclass(frozen=True, kw_only=True)
class RegistrationEmailVerifiedEvent(TypedEvent):
    """The event ``registration.email_verified``."""

    kind: str = "registration.email_verified"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class RegistrationExpiredEvent(TypedEvent):
    """The event ``registration.expired``."""

    kind: str = "registration.expired"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class RegistrationInformationSuppliedEvent(TypedEvent):
    """The event ``registration.information_supplied``."""

    kind: str = "registration.information_supplied"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class RegistrationInformationWantedEvent(TypedEvent):
    """The event ``registration.information_wanted``."""

    kind: str = "registration.information_wanted"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class RegistrationReceivedEvent(TypedEvent):
    """The event ``registration.received``."""

    kind: str = "registration.received"
    registration_id: str
    role: str


@dataclass(frozen=True, kw_only=True)
class RegistrationRejectedEvent(TypedEvent):
    """The event ``registration.rejected``."""

    kind: str = "registration.rejected"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class RegistrationWithdrawnEvent(TypedEvent):
    """The event ``registration.withdrawn``."""

    kind: str = "registration.withdrawn"
    registration_id: str


@dataclass(frozen=True, kw_only=True)
class SubmissionProcessedEvent(TypedEvent):
    """The event ``submission.processed``."""

    kind: str = "submission.processed"
    status: Literal["accepted", "partly_accepted", "refused"]
    code: str | None
    text: str
    verdict: str
    version: str | None
    transaction: str | None
    pharmacies: tuple[ReportedPharmacy, ...]
    zero_reports: int
    zero_reports_in_error: int
    faults_total: int
    voided: int | None = None
    voids_not_found: int | None = None


@dataclass(frozen=True, kw_only=True)
class TicketAnsweredEvent(TypedEvent):
    """The event ``ticket.answered``."""

    kind: str = "ticket.answered"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketAssignedEvent(TypedEvent):
    """The event ``ticket.assigned``."""

    kind: str = "ticket.assigned"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketClosedEvent(TypedEvent):
    """The event ``ticket.closed``."""

    kind: str = "ticket.closed"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketEscalatedEvent(TypedEvent):
    """The event ``ticket.escalated``."""

    kind: str = "ticket.escalated"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketOpenedEvent(TypedEvent):
    """The event ``ticket.opened``."""

    kind: str = "ticket.opened"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketRecategorisedEvent(TypedEvent):
    """The event ``ticket.recategorised``."""

    kind: str = "ticket.recategorised"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketReopenedEvent(TypedEvent):
    """The event ``ticket.reopened``."""

    kind: str = "ticket.reopened"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketReplyReceivedEvent(TypedEvent):
    """The event ``ticket.reply_received``."""

    kind: str = "ticket.reply_received"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


@dataclass(frozen=True, kw_only=True)
class TicketResolvedEvent(TypedEvent):
    """The event ``ticket.resolved``."""

    kind: str = "ticket.resolved"
    ticket_id: str
    number: str
    category: Literal["critical", "high", "medium", "low"]
    state: str


EVENT_CLASSES: Mapping[str, type[TypedEvent]] = {
    "account.approved": AccountApprovedEvent,
    "account.deactivated": AccountDeactivatedEvent,
    "account.eligibility_in_question": AccountEligibilityInQuestionEvent,
    "account.email_changed": AccountEmailChangedEvent,
    "account.locked": AccountLockedEvent,
    "account.password_reset_requested": AccountPasswordResetRequestedEvent,
    "account.password_set": AccountPasswordSetEvent,
    "account.profile_changed": AccountProfileChangedEvent,
    "account.reinstated": AccountReinstatedEvent,
    "account.revoked": AccountRevokedEvent,
    "account.role_changed": AccountRoleChangedEvent,
    "account.suspended": AccountSuspendedEvent,
    "account.terms_published": AccountTermsPublishedEvent,
    "approval.admin_authorised": ApprovalAdminAuthorisedEvent,
    "approval.agency_list_received": ApprovalAgencyListReceivedEvent,
    "approval.document_judged": ApprovalDocumentJudgedEvent,
    "approval.supervisor_decided": ApprovalSupervisorDecidedEvent,
    "approval.training_completed": ApprovalTrainingCompletedEvent,
    "conduct.outcome_recorded": ConductOutcomeRecordedEvent,
    "conduct.referred": ConductReferredEvent,
    "conduct.reported": ConductReportedEvent,
    "credential.changed": CredentialChangedEvent,
    "credential.roster_received": CredentialRosterReceivedEvent,
    "delegate.confirmed": DelegateConfirmedEvent,
    "delegate.decided": DelegateDecidedEvent,
    "delegate.linked": DelegateLinkedEvent,
    "delegate.unlinked": DelegateUnlinkedEvent,
    "dispenser.closed": DispenserClosedEvent,
    "dispenser.exemption_declared": DispenserExemptionDeclaredEvent,
    "dispenser.exemption_ended": DispenserExemptionEndedEvent,
    "dispenser.registered": DispenserRegisteredEvent,
    "registration.document_received": RegistrationDocumentReceivedEvent,
    "registration.email_verified": RegistrationEmailVerifiedEvent,
    "registration.expired": RegistrationExpiredEvent,
    "registration.information_supplied": RegistrationInformationSuppliedEvent,
    "registration.information_wanted": RegistrationInformationWantedEvent,
    "registration.received": RegistrationReceivedEvent,
    "registration.rejected": RegistrationRejectedEvent,
    "registration.withdrawn": RegistrationWithdrawnEvent,
    "submission.processed": SubmissionProcessedEvent,
    "ticket.answered": TicketAnsweredEvent,
    "ticket.assigned": TicketAssignedEvent,
    "ticket.closed": TicketClosedEvent,
    "ticket.escalated": TicketEscalatedEvent,
    "ticket.opened": TicketOpenedEvent,
    "ticket.recategorised": TicketRecategorisedEvent,
    "ticket.reopened": TicketReopenedEvent,
    "ticket.reply_received": TicketReplyReceivedEvent,
    "ticket.resolved": TicketResolvedEvent,
}
