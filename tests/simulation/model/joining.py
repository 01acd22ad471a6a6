"""Registrations, from the form to the decision (rules 1 to 14)."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from messages import approval as p
from messages import registration as r
from tests.simulation.model.book import (
    DELEGATES,
    ENDED,
    MANAGER,
    OFFICERS,
    SHOWS_DOCUMENTS,
    Account,
    Book,
    Registration,
    is_complete,
    is_strong,
)
from tests.simulation.model.calendar import local_day
from tests.simulation.model.waits import Wait
from tests.simulation.sent import SentMessage

PAPERS = ("identity_form", "photo_id")
OURS = ("authorisation", "administrator")
"""Rule 11: where the programme must act, so that no reminder goes out (rule 12)."""


@dataclass(slots=True)
class Joining:
    """All registrations. Each function returns the outcome of its message."""

    book: Book
    lists: dict[str, frozenset[str]] = field(default_factory=dict)
    trained: set[str] = field(default_factory=set)

    def submitted(self, sent: SentMessage, message: r.RegistrationSubmitted) -> str:
        """Accept a form, and send the link to confirm the address (rules 1 to 3, 7 and 13)."""
        form, email = message.applicant, message.email
        is_delegate = message.role in DELEGATES
        if not is_strong(sent.password) or message.registration_id in self.book.registrations:
            return "refused"
        if self.book.is_taken(email) or not is_complete(form, message.role):
            return "refused"
        if is_delegate != bool(message.supervisors) or not all(map(self.book.may_supervise, message.supervisors)):
            return "refused"
        given = {"csp": form.csp_number, "dea": form.dea_number, "license": form.license_number}
        numbers = {name: number for name, number in given.items() if number}
        supervisors = [account.account_id for one in message.supervisors if (account := self.book.by_address(one))]
        self.book.registrations[message.registration_id] = Registration(
            message.registration_id, email, message.role, sent.password, form.agency_name or "", numbers, supervisors,
            "email_verification", local_day(sent.at), sent.at + timedelta(hours=48),
        )  # fmt: skip
        for one in supervisors:
            self.book.links[(message.registration_id, one)] = "asked"
        self.book.expect(sent.at, "registration.received", email)
        return "done"

    def verified(self, sent: SentMessage, message: r.RegistrationEmailVerified) -> str:
        """Accept the newest link for two days, then ask the supervisors (rules 7 and 13)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        if one.is_verified or one.state in ENDED or sent.link != "newest" or sent.at >= one.link_ends_at:
            return "refused"
        one.is_verified = True
        self._go_on(sent.at, one)
        self._ask(sent.at, one, one.supervisors)
        return "done"

    def link_wanted(self, sent: SentMessage, message: r.RegistrationVerificationRequested) -> str:
        """Send a new link (rule 13)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        if one.is_verified or one.state in ENDED:
            return "refused"
        one.link_ends_at = sent.at + timedelta(hours=48)
        self.book.expect(sent.at, "registration.email_verification", one.email)
        return "done"

    def document(self, sent: SentMessage, message: r.RegistrationDocumentReceived) -> str:
        """Keep the last document of each type (rule 4)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        if one.state in ENDED or message.document_id in one.named:
            return "refused"
        one.named[message.document_id] = message.document
        was_missing = message.document in PAPERS and one.documents.get(message.document) in (None, "deficient")
        if was_missing and one.is_verified and one.role in SHOWS_DOCUMENTS:
            one.since, one.wait = local_day(sent.at), None
        one.documents[message.document] = "received"
        self._go_on(sent.at, one)
        return "done"

    def judged(self, sent: SentMessage, message: p.ApprovalDocumentJudged) -> str:
        """Accept a document, or tell the applicant what is wrong with it (rules 4 and 14)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        is_known = message.document_id in one.named
        if one.state in ENDED or not one.is_verified or not is_known or not self._decides(one, message.administrator):
            return "refused"
        one.documents[one.named[message.document_id]] = message.verdict
        self._go_on(sent.at, one, asked=message.verdict == "deficient")
        return "done"

    def supplied(self, sent: SentMessage, message: r.RegistrationInformationSupplied) -> str:
        """Take an answer, or the name of another supervisor (rules 6 and 7)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        is_answer = message.answer is not None or message.applicant is not None
        if one.state in ENDED or (message.answer is not None and one.state != "information"):
            return "refused"
        if message.supervisors and one.role not in DELEGATES:
            return "refused"
        if not all(map(self.book.may_supervise, message.supervisors)):
            return "refused"
        found = [account.account_id for other in message.supervisors if (account := self.book.by_address(other))]
        fresh = [other for other in found if self.book.links.get((one.registration_id, other)) not in _STANDING]
        if any(self.book.times_asked[(one.registration_id, other)] >= 3 for other in fresh):
            return "refused"
        one.is_asked = one.is_asked and not is_answer
        for other in fresh:
            self.book.links[(one.registration_id, other)] = "asked"
        if fresh and one.is_verified and one.state not in OURS:
            one.since, one.wait = local_day(sent.at), None
        self._go_on(sent.at, one)
        if one.is_verified:
            self._ask(sent.at, one, fresh)
        return "done"

    def withdrawn(self, message: r.RegistrationWithdrawn) -> str:
        """Make the address free again (rule 2)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        return "refused" if one.state in ENDED else self._end(one, "withdrawn")

    def supervisor_decided(self, sent: SentMessage, message: p.ApprovalSupervisorDecided) -> str:
        """Count a supervisor's decision. One approval is enough (rule 7)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        supervisor = self.book.by_address(message.supervisor)
        if one.state in ENDED and one.state != "approved":
            return "refused"
        if supervisor is None or not self.book.may_supervise(message.supervisor):
            return "refused"
        place = (one.registration_id, supervisor.account_id)
        if self.book.links.get(place) != "asked":
            return "refused"
        self.book.links[place] = "approved" if message.decision == "approve" else "refused"
        self.book.linked_on[place] = local_day(sent.at)
        if one.state == "approved":
            self.book.expect(sent.at, "delegate.link_decided", self.book.accounts[one.registration_id].email)
            return "done"
        is_any_left = any(self.book.links[(one.registration_id, other)] in _STANDING for other in self._named(one))
        self._go_on(sent.at, one, asked=not is_any_left)
        if not is_any_left:
            self.book.expect(sent.at, "registration.supervisors_refused", one.email)
            one.wait = Wait(one.since, is_stranded=one.is_verified)
        return "done"

    def listed(self, sent: SentMessage, message: p.ApprovalAgencyListReceived) -> str:
        """Replace the list of an agency (rule 8)."""
        if not self.book.is_administrator(message.administrator):
            return "refused"
        self.lists[message.agency] = frozenset(person.email for person in message.persons)
        for one in self.book.registrations.values():
            if one.agency == message.agency and one.state not in ENDED:
                self._go_on(sent.at, one)
        return "done"

    def trained_in_person(self, sent: SentMessage, message: p.ApprovalTrainingCompleted) -> str:
        """Give full access, once (rule 8)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        if (one.state in ENDED and one.state != "approved") or not self._decides(one, message.administrator):
            return "refused"
        if one.registration_id in self.trained:
            return "refused"
        self.trained.add(one.registration_id)
        if one.state == "approved":
            self.book.expect(sent.at, "registration.full_access", self.book.accounts[one.registration_id].email)
        return "done"

    def authorised(self, sent: SentMessage, message: p.ApprovalAdminAuthorised) -> str:
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        if one.state in ENDED or one.role != "Admin" or message.programme_manager != MANAGER:
            return "refused"
        one.is_authorised = True
        self._go_on(sent.at, one)
        return "done"

    def decided(self, sent: SentMessage, message: p.ApprovalAdministratorDecided) -> str:
        """Approve, reject, or ask a question (rule 6)."""
        one = self.book.registrations.get(message.registration_id)
        if one is None:
            return "waiting"
        if one.state in ENDED or not one.is_verified or not self._decides(one, message.administrator):
            return "refused"
        if message.decision == "want_information":
            one.is_asked = True
            self._go_on(sent.at, one, asked=True)
            self.book.expect(sent.at, "registration.information_wanted", one.email)
            return "done"
        if message.decision == "reject":
            self.book.expect(sent.at, "registration.rejected", one.email)
            return self._end(one, "rejected")
        is_judged = one.role not in SHOWS_DOCUMENTS or all(one.documents.get(name) == "accepted" for name in PAPERS)
        if self._standing(one) != "administrator" or not is_judged:
            return "refused"
        one.state = "approved"
        self.book.accounts[one.registration_id] = Account(
            one.registration_id, one.email, one.role, one.password, local_day(sent.at), one.numbers
        )
        self.book.expect(sent.at, "registration.approved", one.email)
        return "done"

    def morning(self, at: datetime) -> None:
        """Remind after 7 and 14 days of waiting for the applicant, and expire after 30 (rule 12)."""
        for one in self.book.registrations.values():
            if one.state in ENDED:
                continue
            state = self._standing(one)
            if state != one.state:
                one.state, one.since, one.wait = state, local_day(at), None
            if one.state in OURS:
                continue
            has_supervisor = bool(self.book.supervisors_of(one.registration_id, *_STANDING))
            is_stranded = one.role in DELEGATES and one.is_verified and not has_supervisor
            one.wait = one.wait or Wait(one.since)
            step = one.wait.step(local_day(at), is_stranded=is_stranded)
            if step == "expire":
                self.book.expect(at, "registration.expired", one.email)
                self._end(one, "expired")
            elif step == "remind":
                self.book.expect(at, "registration.reminder", one.email)

    def _end(self, one: Registration, state: str) -> str:
        one.state = state
        for other in self._named(one):
            if self.book.links[(one.registration_id, other)] in _STANDING:
                self.book.links[(one.registration_id, other)] = "ended"
        return "done"

    def _named(self, one: Registration) -> Sequence[str]:
        return [supervisor for delegate, supervisor in self.book.links if delegate == one.registration_id]

    def _decides(self, one: Registration, administrator: str) -> bool:
        return self.book.is_administrator(administrator) and administrator.lower() != one.email.lower()

    def _ask(self, at: datetime, one: Registration, supervisors: Sequence[str]) -> None:
        asked = [other for other in supervisors if self.book.links[(one.registration_id, other)] == "asked"]
        for other in asked:
            self.book.ask(at, (one.registration_id, other))
        asked = [other for other in asked if self.book.accounts[other].state == "active"]
        for other in asked:
            self.book.expect(at, "registration.supervisor_asked", self.book.accounts[other].email)
        if asked and one.state != "documents":
            self.book.expect(at, "registration.waits_for_supervisor", one.email)

    def _go_on(self, at: datetime, one: Registration, *, asked: bool = False) -> None:
        state = self._standing(one)
        is_new = state != one.state
        if is_new or (asked and state not in OURS):
            one.since, one.wait = local_day(at), None
        one.state = state
        if state == "documents" and (is_new or asked):
            self.book.expect(at, "registration.documents_wanted", one.email)

    def _standing(self, one: Registration) -> str:
        """Return what the registration waits for first (rules 4, 6, 7, 8, 10 and 13)."""
        approvals = [
            other
            for other in self._named(one)
            if self.book.links[(one.registration_id, other)] == "approved"
            and self.book.accounts[other].state == "active"
        ]
        is_listed = one.email in self.lists.get(one.agency, ())
        if not one.is_verified:
            return "email_verification"
        if one.is_asked:
            return "information"
        if one.role in SHOWS_DOCUMENTS and any(one.documents.get(n) in (None, "deficient") for n in PAPERS):
            return "documents"
        if one.role in DELEGATES and not approvals:
            return "supervisor"
        if one.role in OFFICERS and not is_listed:
            return "agency_list"
        return "authorisation" if one.role == "Admin" and not one.is_authorised else "administrator"


_STANDING = ("asked", "approved")
