"""The part of the model that handles each message."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from messages import account as a
from messages import approval as p
from messages import conduct as c
from messages import credential, delegate, dispensation, dispenser, mail, patient
from messages import registration as r
from messages import review as v
from messages import ticket as t
from messages.message import Message
from tests.simulation.model.access import Access
from tests.simulation.model.alerts import Alerts
from tests.simulation.model.contacts import change_contact
from tests.simulation.model.help_desk import HelpDesk
from tests.simulation.model.inviting import Inviting
from tests.simulation.model.joining import Joining
from tests.simulation.model.links import Links
from tests.simulation.model.patients import Patients
from tests.simulation.model.reporting import Reporting
from tests.simulation.model.reviewing import Reviewing
from tests.simulation.model.suspensions import Suspensions
from tests.simulation.sent import SentMessage

Effect = Callable[[SentMessage, Any], str]
"""What a message does; returns what becomes of it."""


@dataclass(slots=True)
class Bounces:
    """Addresses with permanent bounces. They get urgent emails only."""

    marked: set[str] = field(default_factory=set)
    ever: set[str] = field(default_factory=set)

    def bounced(self, message: mail.MailBounced) -> str:
        if message.permanence == "permanent":
            self.marked.add(message.address.lower())
            self.ever.add(message.address.lower())
        return "done"

    def restored(self, message: mail.MailAddressRestored) -> str:
        if message.address.lower() not in self.marked:
            return "refused"
        self.marked.discard(message.address.lower())
        return "done"


@dataclass(frozen=True, slots=True)
class Parts:
    """The parts of the model. They share one book."""

    joining: Joining
    access: Access
    suspensions: Suspensions
    links: Links
    desk: HelpDesk
    reporting: Reporting
    patients: Patients
    reviewing: Reviewing
    alerts: Alerts
    inviting: Inviting
    bounces: Bounces

    def roster(self, sent: SentMessage, message: credential.CredentialRosterReceived) -> str:
        """Handle a list of credential holders, and note who is to be invited (rules 5 and 21)."""
        self.inviting.heard(message)
        return self.suspensions.roster(sent, message)


def effects(of: Parts) -> Mapping[type[Message], Effect]:
    """Return the function for each message class."""
    return _of_people(of) | _of_accounts(of) | _of_the_desk(of) | _of_records(of)


def _of_people(of: Parts) -> dict[type[Message], Effect]:
    return {
        r.RegistrationSubmitted: of.joining.submitted,
        r.RegistrationEmailVerified: of.joining.verified,
        r.RegistrationVerificationRequested: of.joining.link_wanted,
        r.RegistrationDocumentReceived: of.joining.document,
        r.RegistrationInformationSupplied: of.joining.supplied,
        r.RegistrationWithdrawn: lambda _, message: of.joining.withdrawn(message),
        p.ApprovalDocumentJudged: of.joining.judged,
        p.ApprovalSupervisorDecided: of.joining.supervisor_decided,
        p.ApprovalAgencyListReceived: of.joining.listed,
        p.ApprovalTrainingCompleted: of.joining.trained_in_person,
        p.ApprovalAdminAuthorised: of.joining.authorised,
        p.ApprovalAdministratorDecided: of.joining.decided,
        delegate.DelegateLinked: of.links.linked,
        delegate.DelegateDecided: of.links.link_decided,
        delegate.DelegateUnlinked: of.links.unlinked,
        delegate.DelegateConfirmed: of.links.confirmed,
    }


def _of_accounts(of: Parts) -> dict[type[Message], Effect]:
    return {
        **dict.fromkeys((a.AccountLoginAttempted, a.AccountLoginSucceeded, a.AccountLoginFailed), of.access.login),
        a.AccountPasswordSet: of.access.password_set,
        a.AccountPasswordResetRequested: of.access.reset_wanted,
        a.AccountPasswordReset: lambda sent, _: of.access.reset(sent),
        a.AccountEmailChangeRequested: of.access.address_change,
        a.AccountEmailChangeConfirmed: lambda sent, _: of.access.address_confirmed(sent),
        a.AccountTermsPublished: lambda _, message: of.access.terms_published(message),
        a.AccountTermsAccepted: lambda _, message: of.access.terms_accepted(message),
        a.AccountProfileChanged: lambda _, message: of.suspensions.profile(message),
        a.AccountEligibilityKept: lambda _, message: of.suspensions.kept(message),
        a.AccountSuspended: of.suspensions.suspended,
        a.AccountRevoked: of.suspensions.closed,
        a.AccountDeactivated: of.suspensions.closed,
        a.AccountReinstated: of.suspensions.reinstated,
        credential.CredentialChanged: of.suspensions.credential,
        credential.CredentialRosterReceived: of.roster,
    }


def _of_the_desk(of: Parts) -> dict[type[Message], Effect]:
    steps = (
        t.TicketAnswered, t.TicketAssigned, t.TicketEscalated, t.TicketRecategorised, t.TicketResolved, t.TicketClosed,
        t.TicketReopened, t.TicketReplyReceived,
    )  # fmt: skip
    case_steps = (c.ConductReferred, c.ConductNoted, c.ConductOutcomeRecorded)
    return {
        t.TicketOpened: lambda sent, message: of.desk.opened(sent.at, message),
        **dict.fromkeys(steps, lambda sent, message: of.desk.step(sent.at, message)),
        c.ConductReported: lambda sent, message: of.desk.reported(sent.at, message),
        **dict.fromkeys(case_steps, lambda sent, message: of.desk.case_step(sent.at, message)),
        mail.MailBounced: lambda _, message: of.bounces.bounced(message),
        mail.MailAddressRestored: lambda _, message: of.bounces.restored(message),
    }


def _of_records(of: Parts) -> dict[type[Message], Effect]:
    return {
        dispenser.DispenserRegistered: lambda sent, message: of.reporting.registered(sent.at, message),
        dispenser.DispenserExemptionDeclared: lambda sent, message: of.reporting.changed(sent.at, message),
        dispenser.DispenserExemptionEnded: lambda sent, message: of.reporting.changed(sent.at, message),
        dispenser.DispenserClosed: lambda sent, message: of.reporting.changed(sent.at, message),
        dispenser.DispenserChanged: partial(change_contact, of.reporting),
        dispensation.DispensationFileSubmitted: lambda sent, _: of.reporting.submitted(sent),
        dispensation.DispensationRecordsSubmitted: lambda sent, _: of.reporting.submitted(sent),
        dispensation.DispensationRecordSubmitted: lambda sent, _: of.reporting.one_record(sent),
        v.ReviewRecorded: of.reviewing.recorded,
        v.ReviewRequested: of.reviewing.requested,
        v.ReviewCaseOpened: lambda _, message: of.reviewing.case_opened(message),
        v.ReviewCaseClosed: lambda _, message: of.reviewing.case_closed(message),
        patient.PatientMerged: of.patients.merged,
        patient.PatientSplit: of.patients.split,
        patient.PatientAlertPosted: of.reviewing.alert_posted,
        patient.PatientAlertWithdrawn: lambda _, message: of.reviewing.alert_withdrawn(message),
    }
