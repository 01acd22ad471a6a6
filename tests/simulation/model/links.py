"""Links between delegates and supervisors (rule 23)."""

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
        self.book.ask(sent.at, place)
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

    def requests(self, at: datetime) -> None:
        """Remind supervisors of the requests that they have not decided, and end those of approved delegates (rule 12)."""
        for place, wait in self.book.requests.items():
            if self.book.links[place] != "asked":
                continue
            delegate, supervisor = self.book.accounts.get(place[0]), self.book.accounts[place[1]]
            is_stranded = supervisor.state != "active"
            if delegate is None:
                is_needed = not self.book.supervisors_of(place[0], "approved")
                if (
                    is_needed
                    and wait.step(local_day(at), is_stranded=is_stranded, can_expire=False, is_link=True)
                    and not is_stranded
                ):
                    self.book.expect(at, "registration.supervisor_asked", supervisor.email)
            elif not delegate.is_open:
                self.book.links[place] = "ended"
            elif delegate.state == "suspended":
                continue
            elif (step := wait.step(local_day(at), is_stranded=is_stranded, is_link=True)) == "expire":
                self.book.links[place] = "ended"
                self.book.expect(at, "delegate.link_decided", delegate.email)
            elif step and is_stranded:
                self.book.expect(at, "delegate.link_pending", delegate.email)
            elif step:
                self.book.expect(at, "delegate.link_asked", supervisor.email)

    def rosters(self, at: datetime) -> None:
        """Ask for a confirmation after 180 days, and twice more, 30 days apart. The cast is too small to be spread."""
        for supervisor in self.book.accounts.values():
            roster = self._roster(supervisor)
            if not roster or supervisor.state != "active":
                continue
            began_on = min(self.book.linked_on[(one, supervisor.account_id)] for one in roster)
            since = max(self.confirmed_on.get(supervisor.account_id, began_on), began_on)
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
