"""Messages about help desk tickets (rules 70–75).

Free text may contain patient data. It is stored and shown in the portal, but never sent by email (rule 27). ``actor`` is
the staff member who acts. The requester's messages have no actor. A ticket's ``category`` sets its deadlines.

Class attributes such as ``builds_on``, ``about`` and ``after_failover`` are defined on ``Message``, in ``messages/message.py``.
"""

from typing import Literal

from messages.message import (
    Email,
    Line,
    Message,
    OrBlank,
    PersonName,
    Phone,
    Prose,
    Reference,
    codes,
    publishes,
)
from messages.results import NewTicket
from messages.rights import allow

__all__ = [
    "Category",
    "EscalationTarget",
    "FromStaff",
    "TicketAnswered",
    "TicketAssigned",
    "TicketClosed",
    "TicketEscalated",
    "TicketOpened",
    "TicketRecategorised",
    "TicketReopened",
    "TicketReplyReceived",
    "TicketResolved",
]

Category = Literal["critical", "high", "medium", "low"]
# A ticket is escalated to the system's vendor, or to the state's IT bureau.
EscalationTarget = Literal["vendor", "state_bureau"]


class FromStaff(Message):
    """The base class of messages from support staff about a ticket."""

    builds_on = "ticket_id"
    about = "ticket_id"
    rights = allow(actor="staff")
    refusals = codes("not_an_administrator", "ticket_unknown")

    ticket_id: Reference
    actor: Email


class TicketOpened(Message):
    """Opens a help desk ticket (rules 70 and 74)."""

    about = "ticket_id"
    rights = allow(requester_email="anyone")
    refusals = codes("ticket_exists")
    events = publishes("ticket.opened")
    returns = NewTicket

    ticket_id: Reference
    category: Category
    requester_name: PersonName
    requester_email: Email
    requester_phone: OrBlank[Phone] = None
    subject: Line
    description: Prose


class TicketAnswered(FromStaff):
    """Sends a response from support staff to the person who opened a help desk ticket (rule 73)."""

    refusals = codes("ticket_closed")
    events = publishes("ticket.answered")

    answer: Prose


class TicketRecategorised(FromStaff):
    """Changes the category of a help desk ticket (rule 71)."""

    refusals = codes("same_category", "ticket_closed", "ticket_resolved")
    events = publishes("ticket.recategorised")

    category: Category
    reason: Prose


class TicketAssigned(FromStaff):
    """Assigns a help desk ticket to a staff member (rule 73)."""

    refusals = codes("ticket_closed", "ticket_resolved")
    events = publishes("ticket.assigned")

    assignee: Email


class TicketEscalated(FromStaff):
    """Escalates a help desk ticket to the software vendor or the state IT department (rule 73)."""

    refusals = codes("ticket_closed", "ticket_resolved")
    events = publishes("ticket.escalated")

    target: EscalationTarget
    reason: Prose


class TicketResolved(FromStaff):
    """Marks a help desk ticket as resolved (rules 74 and 75)."""

    refusals = codes("ticket_closed", "ticket_resolved")
    events = publishes("ticket.resolved")

    resolution: Prose


class TicketClosed(FromStaff):
    """Closes a resolved help desk ticket (rule 74)."""

    refusals = codes("ticket_closed", "ticket_not_resolved")
    events = publishes("ticket.closed")

    reason: OrBlank[Prose] = None


class TicketReopened(FromStaff):
    """Reopens a help desk ticket when the problem has recurred (rule 75)."""

    refusals = codes("reopening_over", "ticket_open")
    events = publishes("ticket.reopened")

    reason: Prose


class TicketReplyReceived(Message):
    """Adds a reply from the person who opened a help desk ticket (rule 75).

    ``requester_email`` must be the email address of the person who opened the ticket. If you omit it, your application is
    responsible for verifying who wrote the reply.
    """

    builds_on = "ticket_id"
    about = "ticket_id"
    rights = allow(requester_email="anyone")
    refusals = codes(
        "reopening_over",
        "ticket_closed",
        "ticket_unknown",
        not_the_requester=(
            "This ticket was opened by someone else.",
            "Use the email address of the person who opened the ticket, or open a new ticket.",
        ),
    )
    events = publishes("ticket.reply_received")

    ticket_id: Reference
    reply: Prose
    requester_email: Email | None = None
