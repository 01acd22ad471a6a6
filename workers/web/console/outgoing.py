"""The console page about the outbox: emails, events and replies that have not been sent.

Each of these three is a channel. A message is due if it is waiting to be sent. It is undecided if sending was given up or had an
unknown result, so that an operator must choose between sending it again and never sending it.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from starlette.responses import Response

from handlers.program.dates import format_age
from store.contract import Row, Transaction
from store.messaging import bounces, outbox
from store.messaging.outbox import Channel
from store.operations.message_history import format_destination
from store.operations.overview import OutboxCount, Status
from workers.operator_tools.operator_actions import NEVER_SEND, SEND_AGAIN, retry_emails_now
from workers.web.console import safe_text
from workers.web.console.request_context import ConsoleContext
from workers.web.console.safe_text import SafeText

_LISTED_MAX: Final = 100
_DUE_MAX: Final = 10
CHANNELS: Final[tuple[Channel, ...]] = ("mail", "event", "answer")
_NOUNS = {"mail": ("email", "emails"), "event": ("event", "events"), "answer": ("reply", "replies")}
_STALLED_ALERTS: Final = ("mail_stands_still", "events_stand_still")


async def outgoing_page(context: ConsoleContext) -> Response:
    """Show whether sending has stalled, the undecided messages, and the messages that will be sent next."""
    snapshot = await context.site.snapshots.latest()
    status = snapshot.status
    # The operator can filter the undecided messages by the name of their template or event, and by their state.
    name = context.request.query_params.get("name", "")
    state = context.request.query_params.get("state", "")

    async def read_outbox(tx: Transaction) -> tuple[Sequence[Row], Sequence[Row], list[Row]]:
        next_due = [row for channel in CHANNELS for row in await outbox.next_due(tx, channel, limit=_DUE_MAX)]
        undecided = await outbox.list_undecided(tx, name=name, state=state, limit=_LISTED_MAX)
        return await outbox.count_undecided(tx), undecided, next_due

    # Each group counts the undecided messages with one name and state.
    undecided_groups, undecided, next_due = await context.site.store.read(read_outbox)
    suppressed_address_count = await context.site.store.read(bounces.count_suppressed)
    stalled_alerts = [alert for alert in snapshot.needs if alert.name in _STALLED_ALERTS]
    title = stalled_alerts[0].text if stalled_alerts else _describe_undecided(undecided_groups)
    # ``status.outbox`` has a count for each channel and state, and ``seen_at`` is the time of the snapshot.
    due = [_describe_due(group, status.seen_at) for group in status.outbox if group.state == "due"]
    has_due_email = any(row["channel"] == "mail" for row in next_due)
    # This is the mail server's reply to an email that it has not accepted yet.
    mail_server_reply = status.last_reply if has_due_email else ""
    if status.recheck_replies:
        due.append(_describe_rechecks(len(status.recheck_replies)))
        mail_server_reply = mail_server_reply or status.recheck_replies[0]
    return await context.page(
        "outgoing",
        title,
        still=stalled_alerts,
        sent=_count_sent_emails(status),
        due=due,
        reply=mail_server_reply,
        groups=undecided_groups,
        chosen=(name, state),
        held=undecided,
        others=next_due,
        can_hurry=bool(mail_server_reply),  # Whether to offer an immediate retry.
        addressee=format_destination,  # The template calls this for each row.
        stopped=suppressed_address_count,
    )


def _describe_undecided(groups: Sequence[Row]) -> str:
    count = sum(group["number"] for group in groups)
    return f"{safe_text.pluralize(count, 'outgoing message')} to review" if count else "No outgoing messages to review"


def _count_sent_emails(status: Status) -> int:
    """Return the number of emails that were sent in the last 24 hours."""
    return sum(traffic.number for traffic in status.passed if traffic.kind == "mail" and traffic.outcome == "sent")


def _describe_due(group: OutboxCount, now: datetime) -> SafeText:
    """Return a phrase such as "3 events pending (oldest: 4 min ago)"."""
    singular, plural = _NOUNS[group.channel]
    text = f"{safe_text.capped_number(group.count)} {plural if group.count > 1 else singular} pending"
    if group.oldest_at is not None and group.oldest_at < now:
        text += f" (oldest: {format_age(group.oldest_at, now)} ago)"
    return safe_text.sentence(text)


def _describe_rechecks(count: int) -> SafeText:
    noun = "email" if count == 1 else "emails"
    return safe_text.sentence(f"{safe_text.capped_number(count)} rejected {noun} will be retried")


async def decide(context: ConsoleContext) -> Response:
    """Handle the page's buttons: send the selected messages again, never send them, or retry the waiting emails now."""
    button = context.field("do")
    if button == "now":
        return await _retry_emails_now(context)
    # The form has the numbers of all listed messages in "listed", and those of the checked ones in "no".
    numbers = context.numbers("listed" if context.field("all") else "no")
    decision = context.decision()
    action = {"again": SEND_AGAIN, "never": NEVER_SEND}.get(button)
    if not numbers or action is None:
        return context.refuse("/outgoing", "No changes were made. Please select at least one message.")
    if decision is None:  # The operator gave no reason for the audit trail.
        return context.refuse("/outgoing")
    results = action.perform(context.site.store, numbers, decision)
    changed = [number async for number, was_applied in results if was_applied]
    messages = safe_text.pluralize(len(changed), "message")
    return context.redirect("/outgoing", f"{messages} {'will be resent' if action is SEND_AGAIN else 'discarded'}.")


async def _retry_emails_now(context: ConsoleContext) -> Response:
    decision = context.decision()
    if decision is None:
        return context.refuse("/outgoing")
    count = await retry_emails_now(context.site.store, decision)
    if not count:
        return context.redirect("/outgoing", "No emails are waiting to be retried.")
    return context.redirect("/outgoing", f"{safe_text.pluralize(count, 'email')} will be retried now.")
