"""Declare what messages decide about tickets, administrators' tasks and email delivery."""

from __future__ import annotations

from collections.abc import AsyncIterator

from handlers.context import HandlerContext
from handlers.replays.declarations import WITHDRAWAL, Decision, decides, without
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


@decides(MailBounced, MailAddressRestored)
async def _suppression(context: HandlerContext[MailBounced | MailAddressRestored]) -> AsyncIterator[Decision]:
    message = context.message
    subject = Subject("suppression", normalize_address(message.address))
    if isinstance(message, MailBounced):
        yield Decision(subject, WITHDRAWAL, can_supersede=message.permanence == "permanent")
    else:
        yield Decision(subject)


@decides(ImportInvitations)
async def _invitations(context: HandlerContext[ImportInvitations]) -> AsyncIterator[Decision]:
    if context.message.step != "send":
        yield Decision(Subject("invitations per day", ""))
