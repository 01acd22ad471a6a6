"""Show the help desk's ticket queue, and the page on which staff work on a ticket.

A ``Step`` is one action on a ticket, with its message class and form. Despite its name, the list ``open_tickets`` has
tickets of all states.
"""

from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from frontends.portal.fields import Choice, Text
from frontends.portal.forms import Form
from frontends.portal.pages.all_users.tickets import CATEGORIES, CATEGORY_HINTS
from frontends.portal.pages.dispensers.dispenser_request import read_registration_request
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.steps import Step, Steps
from messages.errors import Invalid
from messages.list import ListedTicket
from messages.ticket import (
    TicketAnswered,
    TicketAssigned,
    TicketClosed,
    TicketEscalated,
    TicketRecategorised,
    TicketReopened,
    TicketResolved,
)

_QUEUES: Final = {"open": "Open", "urgent": "Critical and high priority", "resolved": "Resolved", "closed": "Closed"}
_ESCALATION_TARGETS: Final = {"vendor": "System vendor", "state_bureau": "State IT bureau"}
_PUBLIC_HINT: Final = "The requester will see this."
_INTERNAL_HINT: Final = "Only staff can see this."
_SAME_PRIORITY_ERROR: Final = {"same_category": "The ticket already has this priority."}
_STEPS: Final = {
    "answered": Step(
        TicketAnswered,
        "Respond",
        (Text("answer", "Your response", rows=5, hint=_PUBLIC_HINT),),
        button="Send response",
        notice="Your response has been saved. The requester will be notified by email within 10 minutes.",
    ),
    "resolved": Step(
        TicketResolved,
        "Resolve",
        (Text("resolution", "Resolution", rows=4, hint=_PUBLIC_HINT),),
        button="Resolve ticket",
        notice="The ticket has been resolved. It will reopen if the requester replies, so you do not need to close it.",
    ),
    "escalated": Step(
        TicketEscalated,
        "Escalate",
        (
            Choice(
                "target",
                "Escalate to",
                options=_ESCALATION_TARGETS,
                hint="The team you select will not be notified automatically, so please contact them directly.",
            ),
            Text("reason", "Reason for escalating", rows=3, hint=_INTERNAL_HINT),
        ),
        button="Escalate ticket",
        notice="The escalation has been recorded, and the requester will be notified. Please contact the team that is "
        "taking over.",
    ),
    "recategorised": Step(
        TicketRecategorised,
        "Change priority",
        (
            Choice("category", "New priority", options=CATEGORIES, hints=CATEGORY_HINTS, errors=_SAME_PRIORITY_ERROR),
            Text("reason", "Reason for the change", rows=3, hint=_INTERNAL_HINT),
        ),
        button="Save priority",
        notice="The priority has been changed, and the deadlines have been reset.",
    ),
    "assigned": Step(
        TicketAssigned,
        "Assign",
        (
            Text(
                "assignee",
                "Assignee's email address",
                type="email",
                hint="The assignee will not be notified automatically, so please let them know.",
            ),
        ),
        button="Assign ticket",
        notice="The ticket has been assigned.",
    ),
    "closed": Step(
        TicketClosed,
        "Close",
        (
            Text(
                "reason",
                "Closing comment",
                rows=3,
                hint=f"{_PUBLIC_HINT} They will no longer be able to reply.",
                is_optional=True,
            ),
        ),
        button="Close ticket",
        notice="The ticket has been closed.",
    ),
    "reopened": Step(
        TicketReopened,
        "Reopen",
        (Text("reason", "Reason for reopening", rows=3, hint=_PUBLIC_HINT),),
        button="Reopen ticket",
        notice="The ticket has been reopened with new deadlines.",
    ),
}


@page("/admin/tickets", "support")
async def queue(context: RequestContext) -> Response:
    """List the tickets of one state, or those that a search finds in any state."""
    state = context.request.query_params.get("state", "")
    if state not in _QUEUES:
        state = "open"
    search_form = Form(
        context, Text("search", "Ticket number or requester's email address"), button="Search", name="search"
    )
    # The only message field of this form is ``search``.
    filters = search_form.message_fields() if search_form.is_valid else {"state": state}
    try:
        tickets = await context.read_list("open_tickets", acting="staff", **filters)
    except Invalid:  # The search text failed validation, so show the queue's first page (``after=None``) instead.
        search_form.fail("Enter a valid ticket number or email address.", "search")
        tickets = await context.read_list("open_tickets", acting="staff", state=state, after=None)
    return context.render(
        "help_desk/queue.html",
        "Help desk",
        tickets=tickets,
        search=search_form,
        queues=_QUEUES,
        # Search results belong to no queue.
        state=None if search_form.is_valid else state,
    )


@page("/admin/tickets/{number}", "support")
async def work_on_ticket(context: RequestContext) -> Response:
    """Show a ticket with all its steps, and offer those that can follow."""
    ticket = await context.read_one(
        "open_tickets", ListedTicket, context.path["number"], acting="staff", earlier_steps=context.earlier_steps
    )
    replies = {"the requester’s replies": [step for step in ticket.steps if step.act == "reply_received"]}
    depends_on: dict[str, Mapping[str, object]] = {
        "resolved": replies,
        "closed": replies,
        "escalated": {"the escalation": ticket.escalated_to},
        "recategorised": {"the priority": ticket.category},
        "assigned": {"the assignee": ticket.assignee},
    }
    steps = Steps(context, _STEPS, ticket.next_acts, depends_on)
    # If a step's form was posted and took effect, this returns that step's confirmation text.
    if notice := await steps.send(ticket_id=ticket.ticket_id):
        return context.redirect(f"/admin/tickets/{ticket.number}", notice)
    return context.render(
        "help_desk/work.html",
        f"Ticket {ticket.number}",
        ticket=ticket,
        steps=steps,
        # Closing is never suggested, because it takes away the requester's time to reply (rule 75).
        usual_step="reopened" if ticket.state == "closed" else "answered",
        asks_to_register=ticket.state == "open" and "name" in read_registration_request(ticket),
        targets=_ESCALATION_TARGETS,
        back=("Help desk", "/admin/tickets"),
    )
