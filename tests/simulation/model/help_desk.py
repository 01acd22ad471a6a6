"""Tickets with their targets, and misconduct cases (rules 25, 64 and 70 to 75)."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from messages import ticket as t
from messages.conduct import ConductNoted, ConductOutcomeRecorded, ConductReferred, ConductReported
from messages.message import Message
from tests.simulation.model.book import ON_CALL, Book
from tests.simulation.model.calendar import after_open_minutes, local_day

BUSINESS_DAY = 9 * 60
RESPONSE = {"critical": 30, "high": 2 * 60, "medium": BUSINESS_DAY, "low": 2 * BUSINESS_DAY}
RESOLUTION = {"critical": 4 * 60, "high": 2 * BUSINESS_DAY, "medium": 10 * BUSINESS_DAY, "low": 30 * BUSINESS_DAY}
"""Rule 71, in help-desk minutes; critical ones run around the clock."""

Step = (
    t.TicketAnswered | t.TicketRecategorised | t.TicketAssigned | t.TicketEscalated | t.TicketResolved | t.TicketClosed
    | t.TicketReopened | t.TicketReplyReceived
)  # fmt: skip


@dataclass(slots=True)
class Target:
    """A target: when it is near, when it is due, and what was told about it."""

    what: str
    category: str
    near_at: datetime
    due_at: datetime
    ended_at: datetime | None = None
    is_warned: bool = False
    is_missed: bool = False


@dataclass(slots=True)
class Ticket:
    email: str
    category: str
    state: str = "open"
    is_answered: bool = False
    has_new_reply: bool = False
    is_reply_unanswered: bool = False
    ended_at: datetime | None = None
    targets: list[Target] = field(default_factory=list)


@dataclass(slots=True)
class HelpDesk:
    """Tickets and cases by id."""

    book: Book
    tickets: dict[str, Ticket] = field(default_factory=dict)
    cases: dict[str, str] = field(default_factory=dict)

    def opened(self, at: datetime, message: t.TicketOpened) -> str:
        """Tell the requester (rule 74)."""
        if message.ticket_id in self.tickets:
            return "refused"
        ticket = self.tickets[message.ticket_id] = Ticket(message.requester_email, message.category)
        self.book.expect(at, "ticket.opened", ticket.email)
        self._begin(at, ticket)
        return "done"

    def step(self, at: datetime, message: Step) -> str:
        """Handle a step of a ticket (rules 73 to 75)."""
        ticket = self.tickets.get(message.ticket_id)
        if ticket is None:
            return "waiting"
        ends: Mapping[type[Message], Callable[[datetime, Ticket], str]] = {
            t.TicketAnswered: self._answered,
            t.TicketResolved: self._resolved,
            t.TicketClosed: self._closed,
        }
        if type(message) in ends:
            return ends[type(message)](at, ticket)
        if isinstance(message, t.TicketReopened | t.TicketReplyReceived):
            return self._back(at, ticket, is_reply=isinstance(message, t.TicketReplyReceived))
        if ticket.state != "open":
            return "refused"
        if isinstance(message, t.TicketEscalated):
            self.book.expect(at, "ticket.escalated", ticket.email)
        if isinstance(message, t.TicketRecategorised):
            if ticket.category == message.category:
                return "refused"
            ticket.category = message.category
            self.book.expect(at, "ticket.recategorised", ticket.email)
            self._end(at, ticket)
            self._begin(at, ticket)
        return "done"

    def _answered(self, at: datetime, ticket: Ticket) -> str:
        if ticket.state == "closed":
            return "refused"
        ticket.is_answered, ticket.has_new_reply = True, False
        ticket.is_reply_unanswered = False
        self._end(at, ticket, what="response")
        self.book.expect(at, "ticket.answered", ticket.email)
        return "done"

    def _resolved(self, at: datetime, ticket: Ticket) -> str:
        if ticket.state != "open":
            return "refused"
        ticket.state, ticket.is_answered, ticket.ended_at = "resolved", True, at
        self._end(at, ticket)
        self.book.expect(at, "ticket.resolved", ticket.email)
        return "done"

    def _closed(self, at: datetime, ticket: Ticket) -> str:
        if ticket.state != "resolved":
            return "refused"
        ticket.state, ticket.ended_at = "closed", at
        self.book.expect(at, "ticket.closed", ticket.email)
        return "done"

    def _back(self, at: datetime, ticket: Ticket, *, is_reply: bool) -> str:
        """Reopen within 14 days. A reply reopens a resolved ticket, but not a closed one (rule 75)."""
        if ticket.state == "open":
            if is_reply:
                self._replied(at, ticket)
            return "done" if is_reply else "refused"
        assert ticket.ended_at is not None
        is_over = local_day(at) > local_day(ticket.ended_at) + timedelta(days=14)
        if is_over or (is_reply and ticket.state == "closed"):
            return "refused"
        ticket.state, ticket.is_answered, ticket.ended_at = "open", False, None
        ticket.is_reply_unanswered = is_reply
        self.book.expect(at, "ticket.reopened", ticket.email)
        self._begin(at, ticket)
        return "done"

    def _replied(self, at: datetime, ticket: Ticket) -> None:
        """Tell about the first of several replies to a critical or high ticket (rule 74)."""
        if ticket.category in ("critical", "high") and not ticket.is_reply_unanswered:
            for person in (*self.book.administrators(), *([ON_CALL] if ticket.category == "critical" else [])):
                self.book.expect(at, "ticket.reply_received", person)
        ticket.has_new_reply = ticket.is_reply_unanswered = True

    def _begin(self, at: datetime, ticket: Ticket) -> None:
        kinds = [("resolution", RESOLUTION), *([] if ticket.is_answered else [("response", RESPONSE)])]
        for what, promised in kinds:
            minutes = promised[ticket.category]
            near, due = (_after(at, number, ticket.category) for number in (minutes * 8 // 10, minutes))
            ticket.targets.append(Target(what, ticket.category, near, due))
        if ticket.category == "critical":
            for person in (ON_CALL, *self.book.administrators()):
                self.book.expect(at, "ticket.critical", person)
        if ticket.category == "high":
            self.book.expect_to_administrators(at, "ticket.opened_administrators")

    def _end(self, at: datetime, ticket: Ticket, *, what: str = "") -> None:
        for target in ticket.targets:
            if target.ended_at is None and what in ("", target.what):
                target.ended_at = at

    def look(self, at: datetime) -> None:
        """Tell about near and missed targets (rule 74)."""
        for ticket in self.tickets.values():
            for target in ticket.targets:
                self._speak(at, target)

    def _speak(self, at: datetime, target: Target) -> None:
        until = target.ended_at or at
        if target.is_missed or target.category not in ("critical", "high"):
            return
        if target.due_at <= until:
            notice, target.is_missed = "ticket.target_missed", True
        elif target.near_at <= at and target.ended_at is None and not target.is_warned:
            notice, target.is_warned = "ticket.target_warning", True
        else:
            return
        for person in (*self.book.administrators(), *([ON_CALL] if target.category == "critical" else [])):
            self.book.expect(at, notice, person)

    def reported(self, at: datetime, message: ConductReported) -> str:
        """Tell every administrator at once (rule 25)."""
        if message.case_id in self.cases:
            return "refused"
        self.cases[message.case_id] = "open"
        self.book.expect_to_administrators(at, "conduct.reported")
        return "done"

    def raised(self, at: datetime, occasion: str) -> None:
        """Open a case for what the system noticed, once a day for one account (rule 25)."""
        if occasion not in self.cases:
            self.cases[occasion] = "open"
            self.book.expect_to_administrators(at, "conduct.reported")

    def case_step(self, at: datetime, message: ConductReferred | ConductNoted | ConductOutcomeRecorded) -> str:
        """Refer a case, add a note, or close it (rules 25 and 64)."""
        state = self.cases.get(message.case_id)
        if state is None:
            return "waiting"
        if isinstance(message, ConductNoted):
            return "done"
        if state == "closed":
            return "refused"
        if isinstance(message, ConductReferred):
            self.cases[message.case_id] = "referred"
            self.book.expect(at, "conduct.referred", message.agency_email)
        else:
            self.cases[message.case_id] = "closed"
        return "done"


def _after(at: datetime, minutes: int, category: str) -> datetime:
    return at + timedelta(minutes=minutes) if category == "critical" else after_open_minutes(at, minutes)
