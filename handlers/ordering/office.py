"""Declare what messages decide about tickets, administrators' tasks and email delivery.

A message that runs late, such as a replayed dead letter, is not applied if a later one has decided the same subject. For example,
an old message that resolves a ticket does not undo its reopening. ``despite`` names the error code that means "this is already
so", with which a message still counts as a decision.
"""

from collections.abc import AsyncIterator

from handlers.context import HandlerContext
from handlers.ordering.declarations import WITHDRAWAL, Decision, decides, without
from messages.approval import ApprovalFollowedUp
from messages.import_ import ImportInvitations
from messages.mail import MailAddressRestored, MailBounced
from messages.message import normalize_address
from messages.ticket import (
    TicketAssigned,
    TicketClosed,
    TicketEscalated,
    TicketRecategorised,
    TicketReopened,
    TicketResolved,
)
from store.messaging.decisions import Subject


@decides(TicketResolved, TicketClosed, TicketReopened)
async def _ticket_state(
    context: HandlerContext[TicketResolved | TicketClosed | TicketReopened],
) -> AsyncIterator[Decision]:
    yield Decision(Subject("ticket state", context.message.ticket_id), despite="ticket_open")


@decides(TicketRecategorised)
async def _ticket_category(context: HandlerContext[TicketRecategorised]) -> AsyncIterator[Decision]:
    yield Decision(Subject("ticket category", context.message.ticket_id), despite="same_category")


@decides(TicketAssigned)
async def _ticket_assignee(context: HandlerContext[TicketAssigned]) -> AsyncIterator[Decision]:
    yield Decision(Subject("ticket assignee", context.message.ticket_id))


@decides(TicketEscalated)
async def _ticket_escalation(context: HandlerContext[TicketEscalated]) -> AsyncIterator[Decision]:
    yield Decision(Subject("ticket escalation", context.message.ticket_id))


@decides(ApprovalFollowedUp)
async def _tasks(context: HandlerContext[ApprovalFollowedUp]) -> AsyncIterator[Decision]:
    for task in context.message.tasks:
        yield Decision(Subject("task", context.message.section, task.key), leave_out=without("tasks", task))


@decides(MailBounced)
async def _bounce(context: HandlerContext[MailBounced]) -> AsyncIterator[Decision]:
    """Treat a bounce as the withdrawal of an address. Only a permanent one outweighs an earlier restoration."""
    is_permanent = context.message.permanence == "permanent"
    yield Decision(_suppression_subject(context.message.address), severity=WITHDRAWAL, can_supersede=is_permanent)


@decides(MailAddressRestored)
async def _restoration(context: HandlerContext[MailAddressRestored]) -> AsyncIterator[Decision]:
    yield Decision(_suppression_subject(context.message.address))


def _suppression_subject(address: str) -> Subject:
    return Subject("suppression", normalize_address(address))


@decides(ImportInvitations)
async def _invitations(context: HandlerContext[ImportInvitations]) -> AsyncIterator[Decision]:
    sets_daily_limit = context.message.step != "send"  # That step uses the daily limit of the last ``line_up``.
    if sets_daily_limit:
        yield Decision(Subject("invitations per day", ""))
