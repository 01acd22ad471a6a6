"""Scheduled jobs ("sweeps") that report unauthorized senders and warn about late tickets (rules 25, 61, 71, 74)."""

from collections.abc import AsyncIterator
from datetime import datetime
from functools import partial

from handlers.context import Context
from handlers.help_desk.states import category_name
from handlers.program.dates import format_local_datetime
from handlers.rights.administrators import list_administrator_addresses, list_on_call_addresses
from handlers.rights.conduct_cases import open_automatic_case
from handlers.sweeps import change, scheduled
from store.help_desk.ticket_targets import TargetNotice, iter_due_notifications, mark_notified
from store.messaging import dead_letters


@scheduled
async def authorisation_failures(context: Context) -> AsyncIterator[None]:
    """Open a complaint if a sender repeatedly sends messages that it is not authorized to send (rules 25, 61)."""
    since = context.policy.day_begins(context.today)
    # Although the setting is named "max", reaching this number is enough to open a complaint.
    failures_to_open_complaint = context.policy.authorisation_failures_max
    for sender, failure_count in (
        await dead_letters.count_unauthorized(context.tx, since=since, minimum=failures_to_open_complaint)
    ).items():
        text = f"The RabbitMQ user {sender} sent {failure_count} unauthorized messages today."
        await change(
            context,
            # ``what`` is the category of misconduct. Only one complaint a day is opened for each ``ground`` and subject
            # (``about``).
            partial(open_automatic_case, what="unauthorised_use", ground="not_authorised", about=sender, text=text),
        )
    yield


@scheduled
async def ticket_targets(context: Context) -> AsyncIterator[None]:
    """Notify administrators when a critical or high ticket's deadline is near or missed, and on-call staff if it is critical."""
    async for page in iter_due_notifications(context.tx, context.now):
        administrators = await list_administrator_addresses(context)
        on_call = await list_on_call_addresses(context)
        # Medium and low tickets can be overdue by the hundreds, so only the daily email lists them.
        recipients_by_category = {"critical": [*administrators, *on_call], "high": administrators}
        for target, scheduled_at in page:
            recipients = recipients_by_category.get(target.category, [])
            await change(
                context, partial(_notify_once, target=target, scheduled_at=scheduled_at, recipients=recipients)
            )
        yield


async def _notify_once(context: Context, target: TargetNotice, scheduled_at: datetime, recipients: list[str]) -> None:
    """Email each recipient, unless another scheduler has already claimed the notification that was due at ``scheduled_at``."""
    if await mark_notified(context.tx, target, scheduled_at, context.now):
        for recipient in dict.fromkeys(recipients):
            _send_target_email(context, target, recipient)


def _send_target_email(context: Context, target: TargetNotice, recipient: str) -> None:
    template_vars = {
        "number": target.number,
        "category": category_name(target.category),
        "target": target.what,
        "due_at_text": format_local_datetime(target.due_at, context.policy),
    }
    # ``what`` is response or resolution.
    dedup_key = f"{target.number}:{target.period}:{target.what}"
    if target.due_at <= context.now:
        context.notify("ticket.target_missed", recipient, template_vars, dedup_key=dedup_key)
    else:
        context.notify("ticket.target_warning", recipient, template_vars, dedup_key=dedup_key)
