"""Reviews, queries and alerts on patients (rules 24, 28 and 51 to 56)."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta

from messages.patient import PatientAlertPosted, PatientAlertWithdrawn
from messages.review import ReviewCaseClosed, ReviewCaseOpened, ReviewRecorded, ReviewRequested
from tests.simulation.model import duties
from tests.simulation.model.book import DELEGATES, OFFICERS, PRESCRIBERS, Book
from tests.simulation.model.calendar import local_day
from tests.simulation.model.help_desk import HelpDesk
from tests.simulation.model.patients import Patients
from tests.simulation.sent import Line, SentMessage

SCHEDULES: Mapping[str, str] = {
    "00093005801": "IV", "00406051201": "II", "00228207810": "IV", "00591024001": "IV", "63481062370": "II",
    "99901000100": "II", "99901000300": "V narcotic",
}  # fmt: skip
"""Rule 44: the month's drugs and their schedules."""
SUSPICIOUS = ("no_active_case", "no_queries")
"""Every third of these refusals in seven days opens a misconduct case (rules 24, 25, 116)."""
MAY_REVIEW = (*PRESCRIBERS, *DELEGATES, "Pharmacist")


@dataclass(slots=True)
class Reviewing:
    """Reviews by patient and prescriber, queries by outcome, cases and alerts."""

    book: Book
    desk: HelpDesk
    trained: set[str]
    patients: Patients
    reviews: list[tuple[str, str, date]] = field(default_factory=list)
    """Patient, the account it was made for, the day."""
    granted: int = 0
    refusals: list[tuple[date, str, str]] = field(default_factory=list)
    """The day, who asked, why not."""
    suspicious: list[tuple[datetime, str]] = field(default_factory=list)
    """When, and who asked."""
    cases: set[tuple[str, str]] = field(default_factory=set)
    alerts: dict[str, str] = field(default_factory=dict)
    posted_on: dict[str, date] = field(default_factory=dict)

    def recorded(self, sent: SentMessage, message: ReviewRecorded) -> str:
        """Accept a review by the prescriber or a linked delegate (rules 51 and 56)."""
        made_for = self._acts(message.reviewer, message.on_behalf_of)
        if made_for is None or self.book.accounts[message.reviewer].role not in MAY_REVIEW:
            return "refused"
        if message.reviewed_at > sent.at:
            return "refused"
        self.reviews.append((sent.patient, made_for, local_day(message.reviewed_at)))
        return "done"

    def requested(self, sent: SentMessage, message: ReviewRequested) -> str:
        """Grant or refuse a query. Some refusals open a misconduct case (rules 7, 8 and 23 to 25)."""
        why = self._refusal(message)
        self.granted += not why
        self.refusals += [(local_day(sent.at), message.requester, why)] if why else []
        if why in SUSPICIOUS:
            self.suspicious.append((sent.at, message.requester))
            since = sent.at - timedelta(days=7)
            if sum(at >= since and who == message.requester for at, who in self.suspicious) % 3 == 0:
                self.desk.raised(sent.at, f"{why}:{message.requester}:{local_day(sent.at)}")
        return "refused" if why else "done"

    def _refusal(self, message: ReviewRequested) -> str:
        if self._acts(message.requester, message.on_behalf_of) is None:
            return "may_not_act"
        role = self.book.accounts[message.requester].role
        if role in OFFICERS:
            if message.requester not in self.trained:
                return "not_trained"
            has_case = (message.requester, message.case_number or "") in self.cases
            return "" if has_case else "no_active_case"
        return "" if role in MAY_REVIEW else "no_queries"

    def _acts(self, account_id: str, on_behalf_of: str | None) -> str | None:
        account = self.book.accounts.get(account_id)
        if account is None or account.state != "active":
            return None
        if account.role not in DELEGATES:
            return account_id if on_behalf_of in (None, account_id) else None
        supervisor = self.book.accounts.get(on_behalf_of or "")
        is_linked = self.book.links.get((account_id, on_behalf_of or "")) == "approved"
        return on_behalf_of if is_linked and supervisor is not None and supervisor.state == "active" else None

    def case_opened(self, message: ReviewCaseOpened) -> str:
        place = (message.account_id, message.case_number)
        account = self.book.accounts.get(message.account_id)
        if account is None or account.state != "active" or account.role not in OFFICERS or place in self.cases:
            return "refused"
        self.cases.add(place)
        return "done"

    def case_closed(self, message: ReviewCaseClosed) -> str:
        place = (message.account_id, message.case_number)
        if place not in self.cases or self.book.accounts[message.account_id].state != "active":
            return "refused"
        self.cases.discard(place)
        return "done"

    def alert_posted(self, sent: SentMessage, message: PatientAlertPosted) -> str:
        account = self.book.accounts.get(message.author)
        if account is None or account.state != "active" or message.alert_id in self.posted_on:
            return "refused"
        self.alerts[message.alert_id] = message.author
        self.posted_on[message.alert_id] = local_day(sent.at)
        return "done"

    def alert_withdrawn(self, message: PatientAlertWithdrawn) -> str:
        """Withdraw an alert, as its author or as an administrator (rule 28)."""
        author = self.alerts.get(message.alert_id)
        if author is None:
            return "refused"
        is_administrator = message.administrator is not None and self.book.is_administrator(message.administrator)
        is_author = message.author == author and self.book.accounts[author].state == "active"
        if not is_author and not is_administrator:
            return "refused"
        del self.alerts[message.alert_id]
        return "done"

    def missed(self, lines: Iterable[Line]) -> Counter[str]:
        """Count the missed reviews by the prescribers' DEA numbers (rule 51)."""
        numbers = {one.account_id: one.numbers.get("dea", "") for one in self.book.accounts.values()}
        return duties.missed(self._fills(lines), self._by_pair(numbers))

    def listed(self, lines: Iterable[Line]) -> set[str]:
        """Return the DEA numbers with missed reviews, without those of veterinarians' open accounts (rules 51 and 56)."""
        return self.missed(lines).keys() - {
            one.numbers.get("dea", "")
            for one in self.book.accounts.values()
            if one.role == "Veterinarian" and one.state in ("active", "suspended")
        }

    def digests(self, at: datetime, lines: Iterable[Line]) -> None:
        """Expect one digest for each prescriber with a review that is due soon or overdue (rule 55)."""
        accounts = {
            one.numbers["dea"]: one
            for one in self.book.accounts.values()
            if one.state == "active" and "dea" in one.numbers and one.role != "Veterinarian"
        }
        numbers = {one.account_id: number for number, one in accounts.items()}
        today = local_day(at)
        is_monday = today.weekday() == 0
        for number in duties.digests(
            today.toordinal(), self._fills(lines), self._by_pair(numbers), is_monday=is_monday
        ):
            if number in accounts:
                self.book.expect(at, "review.due_digest", accounts[number].email)

    def _fills(self, lines: Iterable[Line]) -> list[duties.Fill]:
        return [
            duties.Fill(
                self.patients.of(line.patient), line.prescriber, line.written_on.toordinal(),
                line.filled_on.toordinal(), line.days, SCHEDULES[line.ndc],
            )
            for line in lines
            if line.ndc in SCHEDULES
        ]  # fmt: skip

    def _by_pair(self, numbers: Mapping[str, str]) -> dict[tuple[str, str], list[int]]:
        """Return the days of the reviews by patient and DEA number, of these accounts."""
        found: dict[tuple[str, str], list[int]] = {}
        for patient, account_id, day in self.reviews:
            if account_id in numbers:
                found.setdefault((self.patients.of(patient), numbers[account_id]), []).append(day.toordinal())
        return found
