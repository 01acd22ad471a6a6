"""Links between delegates and supervisors (rule 23)."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import date, datetime

from messages.delegate import DelegateConfirmed, DelegateDecided, DelegateLinked, DelegateUnlinked
from tests.simulation.model.book import DELEGATES, Account, Book
from tests.simulation.model.calendar import DAY, local_day
from tests.simulation.sent import SentMessage


@dataclass(slots=True)
class Links:
    book: Book
    confirmed_on: dict[str, date] = field(default_factory=dict)
    """Supervisor → the day on which the roster was confirmed last."""
    asked: set[tuple[str, date]] = field(default_factory=set)

    def linked(self, sent: SentMessage, message: DelegateLinked) -> str:
        """Ask for a link as the delegate, or add it as the supervisor."""
        place = self._pair(message.delegate, message.supervisor)
        if place is None:
            return "refused"
        link = self.book.links.get(place)
        if message.by == "supervisor":
            if link == "approved":
                return "refused"
            self.book.links[place], self.book.linked_on[place] = "approved", local_day(sent.at)
            self.book.expect(sent.at, "delegate.link_decided", message.delegate)
            return "done"
        if link in ("asked", "approved"):
            return "refused"
        self.book.links[place] = "asked"
        self.book.expect(sent.at, "delegate.link_asked", message.supervisor)
        return "done"

    def link_decided(self, sent: SentMessage, message: DelegateDecided) -> str:
        """Decide, and tell the delegate."""
        place = self._pair(message.delegate, message.supervisor)
        if place is None or self.book.links.get(place) != "asked":
            return "refused"
        self.book.links[place] = "approved" if message.decision == "approve" else "refused"
        self.book.linked_on[place] = local_day(sent.at)
        self.book.expect(sent.at, "delegate.link_decided", message.delegate)
        return "done"

    def unlinked(self, sent: SentMessage, message: DelegateUnlinked) -> str:
        """End a link at once. The delegate is told if the supervisor ended it."""
        delegate, supervisor = self.book.by_address(message.delegate), self.book.by_address(message.supervisor)
        if delegate is None or supervisor is None:
            return "refused"
        place = (delegate.account_id, supervisor.account_id)
        if self.book.links.get(place) not in ("asked", "approved"):
            return "refused"
        self.book.links[place] = "ended"
        if message.by == "supervisor":
            self.book.expect(sent.at, "delegate.link_decided", delegate.email)
        return "done"

    def confirmed(self, sent: SentMessage, message: DelegateConfirmed) -> str:
        """Confirm the list of delegates if it is complete."""
        supervisor = self.book.by_address(message.supervisor)
        if supervisor is None or not self.book.may_supervise(message.supervisor):
            return "refused"
        present = {self.book.accounts[one].email.lower() for one in self._roster(supervisor)}
        if present != {one.lower() for one in message.delegates}:
            return "refused"
        self.confirmed_on[supervisor.account_id] = local_day(sent.at)
        return "done"

    def rosters(self, at: datetime) -> None:
        """Ask for a confirmation after 180 days, and twice more, 30 days apart. The cast is too small to be spread."""
        for supervisor in self.book.accounts.values():
            roster = self._roster(supervisor)
            if not roster or supervisor.state != "active":
                continue
            began_on = min(self.book.linked_on[(one, supervisor.account_id)] for one in roster)
            since = self.confirmed_on.get(supervisor.account_id, began_on)
            turns = [since + (180 + 30 * number) * DAY for number in range(3)]
            reached = [day for day in turns if day <= local_day(at)]
            if reached and (supervisor.account_id, reached[-1]) not in self.asked:
                self.asked.add((supervisor.account_id, reached[-1]))
                self.book.expect(at, "delegate.roster_due", supervisor.email)

    def _roster(self, supervisor: Account) -> list[str]:
        """Return the delegates with open accounts who may act for this supervisor."""
        return [
            delegate
            for (delegate, other), link in self.book.links.items()
            if other == supervisor.account_id and link == "approved" and delegate in self.book.accounts
            and self.book.accounts[delegate].is_open
        ]  # fmt: skip

    def _pair(self, delegate: str, supervisor: str) -> tuple[str, str] | None:
        one, other = self.book.by_address(delegate), self.book.by_address(supervisor)
        if one is None or other is None or not self.book.may_supervise(supervisor):
            return None
        return (one.account_id, other.account_id) if one.state == "active" and one.role in DELEGATES else None
