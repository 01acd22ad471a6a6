"""Let anyone open a help desk ticket, even without an account, and let users follow their own tickets."""

from typing import Final

from starlette.responses import Response

from frontends.portal.fields import Choice, Group, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from messages.list import ListedTicket
from messages.results import NewTicket
from messages.ticket import TicketOpened, TicketReplyReceived

CATEGORIES: Final = {"critical": "Critical", "high": "High", "medium": "Medium", "low": "Low"}
CATEGORY_HINTS: Final = {
    "critical": "The entire system is unavailable, or data has been lost or corrupted.",
    "high": "An outage: a major feature, such as patient search, is down for many users.",
    "medium": "A minor feature is not working, or you have a problem with your own account.",
    "low": "A question or a suggestion.",
}
_NO_PATIENTS: Final = "Do not include passwords or patient names."


@page("/help", "anyone")
async def open_ticket(context: RequestContext) -> Response:
    """Open a ticket. A signed-in user who may read tickets is its requester; anyone else enters an email address."""
    user = context.visitor if context.visitor is not None and "tickets" in context.visitor.rights else None
    email_field = Text(
        "requester_email",
        "Email address",
        type="email",
        autocomplete="email",
        hint="We will send updates to this address.",
    )
    form = Form(
        context,
        Text("subject", "Subject", hint=_NO_PATIENTS),
        Text(
            "description",
            "What happened?",
            rows=6,
            hint=f"Describe your question or problem, including any error message. {_NO_PATIENTS}",
        ),
        Choice("category", "Priority", options=CATEGORIES, hints=CATEGORY_HINTS),
        Group(
            "Your contact information",
            Text("requester_name", "Your name", autocomplete="name"),
            *([] if user else [email_field]),
            Text("requester_phone", "Phone number", type="tel", autocomplete="tel", is_optional=True, is_short=True),
        ),
        button="Submit ticket",
        initial={"requester_name": user and user.name},
    )
    requester_fields = {"requester_email": user.address} if user else {}
    if answer := await form.send(TicketOpened, ticket_id=context.new_id(), **requester_fields):
        number = parse_result(answer, NewTicket).number
        if user:
            return context.redirect(
                f"/tickets/{number}", "Your ticket has been submitted. We will email you when we respond."
            )
        return context.redirect("/help/sent", f"Your ticket number is {number}.")
    return context.render("help_desk/help.html", "Get help", form=form)


@page("/help/sent", "anyone")
async def ticket_sent(context: RequestContext) -> Response:
    """Say how someone who is not signed in gets the answer."""
    return context.render("help_desk/sent.html", "Ticket received")


@page("/tickets", "tickets")
async def own_tickets(context: RequestContext) -> Response:
    """List the user's tickets."""
    return context.render("help_desk/tickets.html", "My tickets", tickets=await context.read_list("tickets"))


@page("/tickets/{number}", "tickets")
async def own_ticket(context: RequestContext) -> Response:
    """Show a ticket with its answers, and take a reply."""
    ticket = await context.read_one(
        "tickets", ListedTicket, context.path["number"], earlier_steps=context.earlier_steps
    )
    closed = "This ticket is no longer accepting replies. If you still need help, please call us or open a new ticket."
    too_late = "This ticket is no longer accepting replies. Please open a new ticket if you still need help."
    form = Form(
        context,
        Text("reply", "Your reply", rows=5, hint=_NO_PATIENTS),
        button="Send reply",
        errors={"ticket_closed": closed, "reopening_over": too_late},
        depends_on={},
    )
    if await form.send(TicketReplyReceived, ticket_id=ticket.ticket_id):
        return context.redirect(
            f"/tickets/{ticket.number}", "Your reply has been sent. We will email you when we respond."
        )
    return context.render(
        "help_desk/ticket.html", f"Ticket {ticket.number}", ticket=ticket, form=form, back=("My tickets", "/tickets")
    )
