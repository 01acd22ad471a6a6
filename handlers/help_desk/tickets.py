"""Handle tickets, from the first message to the end (rules 70 to 75).

The requester gets an e-mail about each step. It never contains what people wrote, because that may name a patient (rule 27).
"""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from handlers.context import HandlerContext
from handlers.help_desk.states import category_name, next_state, reopen_until
from handlers.help_desk.targets import promise
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.program.dates import moment_text, next_opening
from handlers.registry import handles
from handlers.rights.administrators import administrators_to_tell, on_call_to_tell
from messages.message import normalise_address
from messages.ticket import (
    TicketAnswered,
    TicketAssigned,
    TicketClosed,
    TicketEscalated,
    TicketOpened,
    TicketRecategorised,
    TicketReopened,
    TicketReplyReceived,
    TicketResolved,
)
from store.help_desk import ticket_targets, tickets
from store.help_desk.tickets import Act, Step, Ticket

UNKNOWN: Final = Defer("ticket_unknown", "No ticket of this id has been opened.")
_TARGET_NAMES: Final = {"vendor": "the system's vendor", "state_bureau": "the state's IT bureau"}
_TOGETHER: Final = timedelta(minutes=10)
"""E-mails about steps leave at every full ten minutes. So several steps become one e-mail."""


@handles(TicketOpened)
async def opened(context: HandlerContext[TicketOpened]) -> Done:
    """Store a ticket and e-mail the requester (rules 70, 74).

    The person on call gets an e-mail about a critical ticket, and the administrators about a high one. The others are in the
    administrators' daily e-mail.
    """
    message = context.message
    ticket = await tickets.insert(context.tx, message, year=context.today.year, now=context.now, seq=context.seq)
    if ticket is None:
        raise Refuse("ticket_exists", "A ticket of this id is open already.", field="ticket_id")
    due = await _begin_targets(context, ticket)
    opening = next_opening(context.now, context.policy)
    facts = {
        "number": ticket.number,
        "category": category_name(ticket.category),
        "opened_at_text": moment_text(context.now, context.policy),
        "respond_by_text": due["respond_by_text"],
    }
    context.notify(
        "ticket.opened",
        message.requester_email,
        facts | ({"next_opening": moment_text(opening, context.policy)} if opening else {}),
        occasion=ticket.number,
    )
    if ticket.category == "high":
        for administrator in await administrators_to_tell(context):
            who = {"requester_name": message.requester_name}
            context.notify("ticket.opened_administrators", administrator, facts | who, occasion=ticket.number)
    _publish(context, "opened", ticket)
    return Done({"number": ticket.number}, brings=(f"ticket_id:{ticket.ticket_id}",))


@handles(TicketAnswered)
async def answered(context: HandlerContext[TicketAnswered]) -> Done:
    """Store an answer. The first one meets the response target (rules 73, 74)."""
    ticket = await _load_for_step(context, "answered")
    ticket = replace(ticket, answered_at=ticket.answered_at or context.now)
    ticket = await _store_step(context, ticket, "answered", context.message.answer)
    await ticket_targets.end(context.tx, ticket, "answered", context.now, what="response")
    _notify("ticket.answered", context, ticket)
    return DONE


@handles(TicketRecategorised)
async def recategorised(context: HandlerContext[TicketRecategorised]) -> Done:
    """Change the category. Its targets begin now (rules 71, 74)."""
    ticket, message = await _load_for_step(context, "recategorised"), context.message
    previous = ticket.category
    if previous == message.category:
        raise Refuse("same_category", "The ticket is in that category already.", field="category")
    await ticket_targets.end(context.tx, ticket, "recategorised", context.now)
    ticket = replace(ticket, category=message.category, period=ticket.period + 1)
    ticket = await _store_step(context, ticket, "recategorised", message.reason)
    names = {"category": category_name(ticket.category), "previous": category_name(previous)}
    _notify("ticket.recategorised", context, ticket, **names)
    await _begin_targets(context, ticket)
    return DONE


@handles(TicketAssigned)
async def assigned(context: HandlerContext[TicketAssigned]) -> Done:
    """Store who works on a ticket. The requester gets no e-mail about it (rule 73)."""
    ticket, assignee = await _load_for_step(context, "assigned"), context.message.assignee
    await _store_step(context, replace(ticket, assignee=assignee), "assigned", target=assignee)
    return DONE


@handles(TicketEscalated)
async def escalated(context: HandlerContext[TicketEscalated]) -> Done:
    """Store to whom a ticket was escalated and why (rules 73, 74)."""
    ticket, message = await _load_for_step(context, "escalated"), context.message
    ticket = replace(ticket, escalated_to=message.target)
    ticket = await _store_step(context, ticket, "escalated", message.reason, target=message.target)
    _notify("ticket.escalated", context, ticket, target=_TARGET_NAMES[message.target])
    return DONE


@handles(TicketResolved)
async def resolved(context: HandlerContext[TicketResolved]) -> Done:
    """Store the solution and end the targets (rules 74, 75)."""
    ticket = await _load_for_step(context, "resolved")
    ticket = replace(ticket, answered_at=ticket.answered_at or context.now, ended_at=context.now)
    ticket = await _store_step(context, ticket, "resolved", context.message.resolution)
    await ticket_targets.end(context.tx, ticket, "resolved", context.now)
    _notify("ticket.resolved", context, ticket, reopen_until_on=reopen_until(context.now, context.policy).isoformat())
    return DONE


@handles(TicketClosed)
async def closed(context: HandlerContext[TicketClosed]) -> Done:
    """Close a resolved ticket (rule 74)."""
    ticket = replace(await _load_for_step(context, "closed"), ended_at=context.now)
    ticket = await _store_step(context, ticket, "closed", context.message.reason)
    _notify("ticket.closed", context, ticket, reopen_until_on=reopen_until(context.now, context.policy).isoformat())
    return DONE


@handles(TicketReopened)
async def reopened(context: HandlerContext[TicketReopened]) -> Done:
    """Reopen a ticket under its old number, with new targets (rule 75)."""
    await _reopen(context, await _load_for_step(context, "reopened"), "reopened", context.message.reason)
    return DONE


@handles(TicketReplyReceived)
async def reply_received(context: HandlerContext[TicketReplyReceived]) -> Done:
    """Store a reply of the requester. It reopens a resolved ticket (rule 75)."""
    ticket, reply = await _load_for_step(context, "reply_received"), context.message.reply
    if ticket.ended_at is not None:
        await _reopen(context, ticket, "reply_received", reply)
    else:
        await _store_step(context, ticket, "reply_received", reply)
    return DONE


async def _load_for_step(context: HandlerContext[Any], act: Act) -> Ticket:
    """Return the ticket with the state that it has after the step. Nothing is stored yet.

    Raises:
        Defer: there is no such ticket yet.
        Refuse: the ticket allows no such step.
    """
    ticket = await tickets.get(context.tx, context.message.ticket_id)
    if ticket is None:
        raise UNKNOWN
    writer = context.message.requester_email if act == "reply_received" else None
    if writer is not None and normalise_address(writer) != normalise_address(ticket.requester_email):
        raise Refuse("not_the_requester", "Only the person who opened a ticket replies to it.", field="requester_email")
    to = next_state(ticket, act, context.today, context.policy)
    if isinstance(to, Refuse):
        raise to
    return replace(ticket, state=to)


async def _store_step(
    context: HandlerContext[Any], ticket: Ticket, act: Act, text: str | None = None, *, target: str | None = None
) -> Ticket:
    actor = ticket.requester_email if act == "reply_received" else context.message.actor
    ticket = await tickets.store_step(context.tx, ticket, Step(act, actor, context.now, context.seq, text, target))
    _publish(context, act, ticket)
    return ticket


async def _reopen(context: HandlerContext[Any], ticket: Ticket, act: Act, text: str) -> None:
    ticket = replace(ticket, period=ticket.period + 1, answered_at=None, ended_at=None)
    ticket = await _store_step(context, ticket, act, text)
    _notify("ticket.reopened", context, ticket, category=category_name(ticket.category))
    await _begin_targets(context, ticket)


async def _begin_targets(context: HandlerContext[Any], ticket: Ticket) -> dict[str, str]:
    """Begin the targets of the category. E-mail the person on call if the ticket is critical.

    Returns:
        The times by which the ticket must be solved and, if nobody has answered yet, answered.
    """
    resolution = promise("resolution", ticket.category, context.now, context.policy)
    await ticket_targets.begin(context.tx, ticket, "resolution", resolution, context.now)
    due = {"resolve_by_text": moment_text(resolution.due_at, context.policy)}
    if ticket.answered_at is None:
        response = promise("response", ticket.category, context.now, context.policy)
        await ticket_targets.begin(context.tx, ticket, "response", response, context.now)
        due["respond_by_text"] = moment_text(response.due_at, context.policy)
    if ticket.category == "critical":
        facts = {
            "number": ticket.number,
            "requester_name": ticket.requester_name,
            "requester_email": ticket.requester_email,
            "requester_phone": ticket.requester_phone,
            "since_text": moment_text(context.now, context.policy),
            **due,
        }
        for person in await on_call_to_tell(context):
            context.notify("ticket.critical", person, facts, occasion=f"{ticket.number}:{ticket.period}")
    return due


def _publish(context: HandlerContext[Any], act: str, ticket: Ticket) -> None:
    facts = {"ticket_id": ticket.ticket_id, "number": ticket.number, "category": ticket.category, "state": ticket.state}
    context.publish(f"ticket.{act}", facts)


def _notify(notice: str, context: HandlerContext[Any], ticket: Ticket, **facts: str) -> None:
    """E-mail the requester about the step that was just stored (rule 74)."""
    context.notify(
        notice,
        ticket.requester_email,
        {"number": ticket.number, **facts},
        occasion=f"{ticket.number}:{ticket.revision}",
        due_at=context.now + (datetime.min.replace(tzinfo=UTC) - context.now) % _TOGETHER,
    )
