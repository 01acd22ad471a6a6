"""What the story knows to be true, from what its people did.

Each method returns everything that could rightly be a task. The program's grace periods and limits are left out on purpose, so
a task is false only if nothing in the story gives cause for it.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any

from messages import account as a
from messages import approval as p
from messages import registration as r
from messages import ticket as t
from messages.conduct import ConductOutcomeRecorded, ConductReported
from messages.credential import CredentialChanged, CredentialRosterReceived
from messages.dispenser import (
    DispenserChanged,
    DispenserClosed,
    DispenserExemptionDeclared,
    DispenserExemptionEnded,
    DispenserRegistered,
)
from messages.mail import MailAddressRestored, MailBounced
from messages.message import Message
from messages.patient import PatientAlertPosted, PatientAlertWithdrawn
from messages.review import ReviewRecorded, ReviewRequested
from tests.simulation.model.calendar import DAY, is_business_day, local_day
from tests.simulation.play import Played
from tests.simulation.sent import Line, SentMessage
from tests.simulation.story.script import Script, on

_STILL_ON_ITS_WAY = timedelta(days=5)
"""Nobody reports after the modeled month, so its last days are no cause for a call."""


@dataclass(frozen=True, slots=True)
class Facts:
    script: Script
    played: Played
    accepted_later: list[SentMessage]

    def waiting_applicants(self) -> set[str]:
        verified = {message.registration_id for message in self.messages(r.RegistrationEmailVerified)}
        withdrawn = {message.registration_id for message in self.messages(r.RegistrationWithdrawn)}
        last_steps = self._last("registration_id", p.ApprovalAdministratorDecided, r.RegistrationInformationSupplied)
        return verified - withdrawn - {name for name, step in last_steps.items() if hasattr(step, "decision")}

    def users_who_left_their_agency(self) -> set[str]:
        ever_listed = {one.email for roster in self.messages(p.ApprovalAgencyListReceived) for one in roster.persons}
        rosters = self._last("agency", p.ApprovalAgencyListReceived).values()
        return self._users_with(ever_listed - {one.email for roster in rosters for one in roster.persons})

    def users_who_left_their_job(self) -> set[str]:
        changes = self.messages(a.AccountProfileChanged)
        left = {one.account_id for one in changes if one.employment in ("ended", "retired") or one.role == "given_up"}
        return left & self._users().keys()

    def users_without_a_mailbox(self) -> set[str]:
        reports = self._last("address", MailBounced, MailAddressRestored)
        bounced = {address for address, report in reports.items() if getattr(report, "permanence", "") == "permanent"}
        return {"", *self._users_with(bounced | self.script.missing_mailboxes.keys())}

    def pharmacies_without_a_mailbox(self) -> set[str]:
        changes = self._last("dispenser", DispenserChanged)
        return {number for number, change in changes.items() if change.contact_email in self.script.missing_mailboxes}

    def csp_numbers_without_a_user(self) -> set[str]:
        numbers = {holder.csp_number for roster in self.messages(CredentialRosterReceived) for holder in roster.holders}
        numbers |= {change.number for change in self.messages(CredentialChanged) if change.credential == "csp"}
        numbers -= {form.applicant.csp_number for form in self._users().values()}
        return {number.replace(".", "") for number in numbers}

    def unresolved_tickets(self) -> set[str]:
        kinds = (t.TicketOpened, t.TicketReopened, t.TicketReplyReceived, t.TicketResolved)
        return {
            name for name, step in self._last("ticket_id", *kinds).items() if not isinstance(step, t.TicketResolved)
        }

    def open_complaints(self) -> set[str]:
        """Return the complaints without an outcome, and the users whose denied searches could be the subject of one."""
        steps = self._last("case_id", ConductReported, ConductOutcomeRecorded)
        denials = Counter(sent.message.requester for sent in self._refused(ReviewRequested))
        unfinished = {case for case, step in steps.items() if isinstance(step, ConductReported)}
        return unfinished | {user for user, count in denials.items() if count > 1}

    def posted_alerts(self) -> set[str]:
        steps = self._last("alert_id", PatientAlertPosted, PatientAlertWithdrawn)
        return {alert for alert, step in steps.items() if isinstance(step, PatientAlertPosted)}

    def users_with_denied_searches(self) -> set[str]:
        return {sent.message.requester for sent in self._refused(ReviewRequested)}

    def prescribers_who_did_not_search(self) -> set[str]:
        """Return the DEA numbers of those who wrote a prescription without a search on that day or the day before."""
        numbers = {form.registration_id: form.applicant.dea_number for form in self.messages(r.RegistrationSubmitted)}
        searches = {
            (numbers.get(sent.message.on_behalf_of or sent.message.reviewer), sent.patient, local_day(sent.at) + days)
            for sent in self._accepted()
            if isinstance(sent.message, ReviewRecorded)
            for days in (timedelta(0), DAY)
        }
        lines = self._delivered_lines()
        return {line.prescriber for line in lines if (line.prescriber, line.patient, line.written_on) not in searches}

    def unreported_days(self) -> dict[str, list[date]]:
        """Return each dispenser's days without a fill, a zero report, an exemption or a closing, through yesterday."""
        yesterday = on(self.script.days - 2)
        explained: dict[str, set[date]] = defaultdict(set)
        for line in self._delivered_lines():
            explained[line.dispenser].add(line.filled_on)
        ends = {end.dispenser: end.ended_on for end in self.messages(DispenserExemptionEnded)}
        for exemption in self.messages(DispenserExemptionDeclared):
            last_on = ends.get(exemption.dispenser) or exemption.to_on or yesterday
            explained[exemption.dispenser].update(_days(exemption.from_on, last_on))
        for dispenser, closing in self._last("dispenser", DispenserClosed).items():
            explained[dispenser].update(_days(closing.closed_on + DAY, yesterday))
        for sent in self._accepted():
            if sent.handed and sent.handed.zero:
                explained[sent.handed.dispenser].update(_days(*sent.handed.zero))
        return {
            sent.message.dea: [
                day for day in _days(local_day(sent.at), yesterday) if day not in explained[sent.message.dea]
            ]
            for sent in self._accepted()
            if isinstance(sent.message, DispenserRegistered)
        }

    def dispensers_with_unreported_days(self) -> set[str]:
        cutoff = on(self.script.days - 1) - _STILL_ON_ITS_WAY
        missing = self.unreported_days()
        return {name for name, days in missing.items() if any(is_business_day(day) and day < cutoff for day in days)}

    def files_with_missing_records(self) -> set[str]:
        """Return the names of the submissions that have a record which never arrived in good order."""
        delivered = {line.key for line in self._delivered_lines()}
        return {
            getattr(sent.message, "file_name", "Single record")
            for sent in self.played.sent
            if sent.handed
            and (hasattr(sent.message, "file_name") or sent.message.kind == "dispensation.record_submitted")
            if any(line.key not in delivered for line in sent.handed.lines)
        }

    def messages(self, *kinds: type[Message]) -> list[Any]:
        """Return the accepted messages of these types, in order."""
        return [sent.message for sent in self._accepted() if isinstance(sent.message, kinds)]

    def _accepted(self) -> Iterator[SentMessage]:
        yield from (sent for sent in self.played.sent if self.played.month.outcomes[sent.message_id] == "done")
        yield from self.accepted_later

    def _refused(self, kind: type[Message]) -> list[SentMessage]:
        outcomes = self.played.month.outcomes
        return [
            one for one in self.played.sent if isinstance(one.message, kind) and outcomes[one.message_id] == "refused"
        ]

    def _last(self, field: str, *kinds: type[Message]) -> dict[str, Any]:
        """Return the last accepted message of these types for each value of a field."""
        return {getattr(message, field): message for message in self.messages(*kinds)}

    def _users(self) -> dict[str, r.RegistrationSubmitted]:
        """Return the registration form of each user whose account has not been closed."""
        decisions = self.messages(p.ApprovalAdministratorDecided)
        approved = {decision.registration_id for decision in decisions if decision.decision == "approve"}
        steps = self._last("account_id", a.AccountRevoked, a.AccountDeactivated, a.AccountReinstated)
        closed = {account for account, step in steps.items() if not isinstance(step, a.AccountReinstated)}
        forms = self._last("registration_id", r.RegistrationSubmitted)
        return {account: forms[account] for account in approved - closed}

    def _users_with(self, addresses: set[str]) -> set[str]:
        return {account for account, form in self._users().items() if form.email in addresses}

    def _delivered_lines(self) -> list[Line]:
        return [line for sent in self._accepted() if sent.handed for line in sent.handed.lines if line.is_good]


def _days(first: date, last: date) -> list[date]:
    return [first + DAY * number for number in range((last - first).days + 1)]
