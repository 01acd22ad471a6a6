"""Follow one doctor through the system's main job, and check each of its five steps."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from notifier.folder import StoredMail
from tests.helpers.every_row import Tables
from tests.simulation.checks import Check, compared
from tests.simulation.demo.day import DOCTORS_TICKET
from tests.simulation.demo.history import FILLS, PRESCRIPTION_PREFIX
from tests.simulation.story.cast import Person

APPROVED = "registration.approved"
TICKET_ANSWERED = "ticket.answered"
REVIEW_DUE = "review.due_digest"
PASSWORD_EXPIRING = "account.password_expiring"


@dataclass(frozen=True, slots=True)
class MainJob:
    """The doctor, and what the database and the mail folder contain at the end of the demo."""

    doctor: Person
    tables: Tables
    mails: Sequence[StoredMail]

    def find_mails(self, template: str) -> list[StoredMail]:
        """Return the doctor's emails that were made from this template."""
        return [mail for mail in self.mails if mail.notice == template and mail.to == self.doctor.email]

    def check(self) -> list[Check]:
        """Return one check for each step."""
        active_addresses = [row["email"] for row in self.tables["accounts"] if row["state"] == "active"]
        return [
            self._check_approval(active_addresses),
            self._check_dispensations(),
            self._check_ticket(),
            self._check_recipients("rule 55", "review-due emails", REVIEW_DUE, [self.doctor.email]),
            self._check_recipients("rule 33", "password-expiry emails", PASSWORD_EXPIRING, active_addresses),
        ]

    def _check_approval(self, active_addresses: Sequence[str]) -> Check:
        found = {"accounts": active_addresses.count(self.doctor.email), "emails": len(self.find_mails(APPROVED))}
        return compared("rule 14", "the approved registration", {"accounts": 1, "emails": 1}, found)

    def _check_dispensations(self) -> Check:
        wanted = {f"{PRESCRIPTION_PREFIX}{number}": 1 for number in range(len(FILLS))}
        numbers = [row["prescription_number"] for row in self.tables["dispensations"]]
        found = Counter(number for number in numbers if number in wanted)
        return compared("rule 50", "the patient's dispensation records", wanted, found)

    def _check_ticket(self) -> Check:
        answered_ids = [row["ticket_id"] for row in self.tables["tickets"] if row["answered_at"]]
        found = {"tickets": answered_ids.count(DOCTORS_TICKET), "emails": len(self.find_mails(TICKET_ANSWERED))}
        return compared("rule 74", "the answered ticket", {"tickets": 1, "emails": 1}, found)

    def _check_recipients(self, rule: str, what: str, template: str, addresses: Sequence[str]) -> Check:
        """Check that each address got exactly one such email, and that nobody else got one."""
        found = Counter(mail.to for mail in self.mails if mail.notice == template)
        return compared(rule, what, dict.fromkeys(addresses, 1), found)
