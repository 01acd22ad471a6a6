"""The console page about the outbox: emails, events and replies that have not been sent.

Each of these three is a channel. A message is due if it is waiting to be sent. It is undecided if sending was given up or had an
unknown result, so that an operator must choose between sending it again and never sending it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from starlette.responses import Response

from frontends.console import safe_text
from frontends.console.request_context import ConsoleContext
from frontends.console.safe_text import SafeText
from handlers.program.dates import format_age
from store.contract import Row, Transaction
from store.messaging import bounces, outbox
from store.messaging.outbox import Channel
from store.operations.message_history import format_destination
from store.operations.overview import OutboxCount, Status
from workers.operator_tools.operator_actions import NEVER_SEND, SEND_AGAIN, retry_emails_now
from workers.operator_tools.places import describe_outbox_problems

_LISTED_MAX: Final = 100
_DUE_MAX: Final = 10
CHANNELS: Final[tuple[Channel, ...]] = ("mail", "event", "answer")
_NOUNS = {"mail": ("email", "emails"), "event": ("event", "events"), "answer": ("reply", "replies")}
_STALLED_ALERTS: Final = ("mail_stands_still", "events_stand_still")

# The names of the form's fields, and the values of its buttons.
_BUTTON_FIELD: Final = "do"
_CHECKED_FIELD: Final = "no"
_LISTED_FIELD: Final = "listed"
_SELECT_ALL_FIELD: Final = "all"
_RETRY_BUTTON: Final = "now"
_ACTION_BY_BUTTON: Final = {"again": SEND_AGAIN, "never": NEVER_SEND}


class _Filter(NamedTuple):
    """Which undecided messages to list. An empty value matches all."""

    name: str
    """The name of the template or event."""
    state: str


@dataclass(frozen=True, slots=True)
class _Outbox:
    next_due: Sequence[Row]
    undecided: Sequence[Row]
    undecided_groups: Sequence[Row]
    """The number of undecided messages with each name and state, regardless of the filter."""


async def outgoing_page(context: ConsoleContext) -> Response:
    """Show whether sending has stalled, the undecided messages, and the messages that will be sent next."""
    query, store = context.request.query_params, context.site.store
    chosen_filter = _Filter(name=query.get("name", ""), state=query.get("state", ""))
    snapshot = await context.site.snapshots.latest()
    messages = await store.read(partial(_read_outbox, chosen_filter))
    suppressed_address_count = await store.read(bounces.count_suppressed)
    stalled_alerts = [alert for alert in snapshot.alerts if alert.name in _STALLED_ALERTS]
    problems = [alert.text for alert in stalled_alerts] or describe_outbox_problems(snapshot)
    return await context.page(
        "outgoing",
        title=problems[0] if problems else _describe_undecided(messages.undecided_groups),
        problems=problems,
        stalled_alerts=stalled_alerts,
        sent_email_count=_count_sent_emails(snapshot.status),
        pending_sentences=_describe_pending(snapshot.status),
        mail_server_reply=_find_mail_server_reply(snapshot.status, messages.next_due),
        chosen_filter=chosen_filter,
        undecided_groups=messages.undecided_groups,
        undecided=messages.undecided,
        next_due=messages.next_due,
        suppressed_address_count=suppressed_address_count,
        format_destination=format_destination,
    )


async def _read_outbox(chosen_filter: _Filter, tx: Transaction) -> _Outbox:
    return _Outbox(
        next_due=[row for channel in CHANNELS for row in await outbox.next_due(tx, channel, limit=_DUE_MAX)],
        undecided=await outbox.list_undecided(
            tx, name=chosen_filter.name, state=chosen_filter.state, limit=_LISTED_MAX
        ),
        undecided_groups=await outbox.count_undecided(tx),
    )


def _find_mail_server_reply(status: Status, next_due: Sequence[Row]) -> str | None:
    """Return the mail server's reply to an email that will be tried again, if there is one."""
    has_due_email = any(row["channel"] == "mail" for row in next_due)
    if has_due_email and status.last_reply:
        return status.last_reply
    return status.recheck_replies[0] if status.recheck_replies else None


def _describe_undecided(groups: Sequence[Row]) -> str:
    count = sum(group["number"] for group in groups)
    return f"{safe_text.pluralize(count, 'outgoing message')} to review" if count else "No outgoing messages to review"


def _count_sent_emails(status: Status) -> int:
    """Return the number of emails that were sent in the last 24 hours."""
    return sum(traffic.number for traffic in status.passed if traffic.kind == "mail" and traffic.outcome == "sent")


def _describe_pending(status: Status) -> list[SafeText]:
    """Return a sentence for each channel with due messages, and one for rejected emails that will be retried."""
    sentences = [_describe_due(group, status.seen_at) for group in status.outbox if group.state == "due"]
    if status.recheck_replies:
        sentences.append(_describe_rechecks(len(status.recheck_replies)))
    return sentences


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
    button = context.field(_BUTTON_FIELD)
    if button == _RETRY_BUTTON:
        return await _retry_emails_now(context)
    action = _ACTION_BY_BUTTON.get(button)
    numbers = context.numbers(_LISTED_FIELD if context.field(_SELECT_ALL_FIELD) else _CHECKED_FIELD)
    if not numbers or action is None:
        return context.refuse("/outgoing", "No changes were made. Please select at least one message.")
    decision = context.decision()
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
