"""Show operators what happened to a message.

The history combines its row in the inbox, its dead letters (permanent failures), its wait for a retry, the outgoing
messages that it caused, and what operators did about them.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import Any

from messages.values.date_display import format_datetime
from store.contract import Row, Transaction, parse_timestamp
from store.fields import build_from_row
from store.operations import unprocessed
from store.operations.message_attempts import PastAttempt, list_attempts
from store.operations.overview import RETRIED

_AFTER_ALL_ROWS = 1 << 62
_EVENT_BY_CHANNEL = {"mail": "email", "event": "event", "answer": "answered"}
_OUTBOX_STATE_LABELS = {
    "due": "waiting to be sent",
    "claimed": "being sent",
    "handed_over": "being sent",
    "refused": "rejected",
    "unknown": "delivery unconfirmed",
    "held": "on hold",
}
"""What people read for an outgoing message's state. ``sent`` and ``discarded`` are shown as they are."""


@dataclass(frozen=True, slots=True)
class Event:
    """One event in the history of a message."""

    at: datetime
    what: str
    """A stable code, such as ``received`` or ``dead``."""
    text: str
    """A description for people."""


@dataclass(frozen=True, slots=True)
class MessageHistory:
    """The history of one message.

    ``lost_attempts`` counts the deliveries that have no outcome yet. ``attempts`` lists each attempt, also the lost ones.
    """

    seq: int
    sender: str
    message_id: str
    kind: str
    state: str
    lost_attempts: int
    events: tuple[Event, ...]
    attempts: tuple[PastAttempt, ...] = ()


async def trace(tx: Transaction, reference: str, *, limit: int = 20, zone: tzinfo = UTC) -> tuple[MessageHistory, ...]:
    """Return what happened to the messages with this ID. Another sender or another content makes another message.

    If there is none, return the newest messages about this ticket, registration, account, transaction number or file.
    """
    rows = await tx.rows("overview.messages", message_id=reference)
    rows = rows or await tx.rows("overview.messages_about", reference=reference, limit=limit)
    if not rows and reference != reference.upper():  # A ticket's number has a capital.
        rows = await tx.rows("overview.messages_about", reference=reference.upper(), limit=limit)
    return tuple([await build_history(tx, row, zone) for row in rows])


async def trace_in_backlog(tx: Transaction, message_id: str) -> tuple[MessageHistory, ...]:
    """Return the messages with this ID that wait for their sender's turn. They have no number yet, so ``seq`` is 0."""
    histories = []
    for message in await unprocessed.find_by_message_id(tx, message_id):
        text = (
            f"{message.kind}, {message.body_bytes} bytes, from {message.sender}. It is waiting in the backlog. "
            f"Earlier messages from this sender: {message.ahead:,}. Attempts so far: {message.attempts}."
        )
        events = (Event(message.received_at, "received", text),)
        histories.append(
            MessageHistory(
                seq=0,
                sender=message.sender,
                message_id=message.message_id,
                kind=message.kind,
                state="waiting",
                lost_attempts=0,
                events=events,
            )
        )
    return tuple(histories)


async def get(tx: Transaction, seq: int) -> Row | None:
    """Return one message by its number, without its body."""
    return await tx.row("overview.message", seq=seq)


async def newest(tx: Transaction, *, before: int = _AFTER_ALL_ROWS, limit: int) -> Sequence[Row]:
    """Return the newest messages before a number."""
    return await tx.rows("overview.newest", before=before, limit=limit)


async def build_history(tx: Transaction, message: Row, zone: tzinfo = UTC) -> MessageHistory:
    """Return the history of the message with this inbox row, with its events in order. Their texts give times in ``zone``."""
    seq = message["seq"]
    summary = f"{message['kind']}, {message['body_bytes']} bytes, from {message['sender']}"
    events = [Event(parse_timestamp(message["received_at"]), "received", summary)]
    # This counts the deliveries that began but stored no outcome, for example because the process crashed.
    lost_attempts = await tx.row("overview.lost_attempts", sender=message["sender"], message_id=message["message_id"])
    for row in await tx.rows("dead_letters.of_message", seq=seq):
        events.append(_describe_dead_letter(row))
        # Operator actions are stored under the name of their object, such as "dead letter 12".
        events += await _load_operator_actions(tx, f"dead letter {row['no']}")
    # Replaying a dead letter defers its message, so both events have the same time. The sort below is stable, which keeps
    # the operator's replay first.
    events += [_describe_deferral(row, zone) for row in await tx.rows("deferred.of_message", seq=seq)]
    # The column ``answer`` is the stored reply to the sender, and ``settled_at`` is NULL if the outcome was stored on
    # receipt.
    explanation = _explain_outcome(message["answer"])
    if message["state"] in ("done", "refused"):
        settled_at = parse_timestamp(message["settled_at"] or message["received_at"])
        events.append(Event(settled_at, message["state"], explanation))
    for row in await tx.rows("outbox.of_message", seq=seq):
        events.append(_describe_outgoing(row))
        events += await _load_operator_actions(tx, f"outbox {row['no']}")
    # The fields that are not passed here come from the columns of the inbox row. ``last_cause`` is the text that is shown for
    # the final attempt, whether it succeeded or not.
    return build_from_row(
        MessageHistory,
        message,
        lost_attempts=0 if lost_attempts is None else int(lost_attempts["count"]),
        events=tuple(sorted(events, key=lambda event: event.at)),
        attempts=await list_attempts(tx, message, last_cause=explanation),
    )


def _describe_dead_letter(row: Row) -> Event:
    field = f", field {row['field']}" if row["field"] else ""
    code_location = f" Code location: {row['place']}." if row["place"] else ""
    text = f"{row['text']} ({row['code']}{field}) Saved as dead letter {row['no']}. Attempts: {row['attempts']}.{code_location}"
    return Event(parse_timestamp(row["died_at"]), "dead", text)


def _describe_deferral(row: Row, zone: tzinfo) -> Event:
    due_at = format_datetime(parse_timestamp(row["due_at"]), zone)
    text = f"{row['text']} ({row['code']}) Attempts: {row['attempts']}. Next attempt: {due_at}."
    if row["code"] not in RETRIED:  # A failing message runs out of attempts long before this time.
        text += f" Final attempt: {format_datetime(parse_timestamp(row['gives_up_at']), zone)}."
    return Event(parse_timestamp(row["deferred_at"]), "deferred", text)


async def _load_operator_actions(tx: Transaction, object_name: str) -> list[Event]:
    events = []
    for row in await tx.rows("overview.acts", object=object_name):
        verb = row["act"].rpartition(" ")[2]  # "replayed" in "dead letter replayed"
        events.append(
            Event(parse_timestamp(row["acted_at"]), verb, f"Operator: {row['operator']}. Reason: {row['why']}")
        )
    return events


def _explain_outcome(answer: str | None) -> str:
    """Explain an outcome from the stored reply to the sender. The reply's result is left out, because it contains values."""
    reply = json.loads(answer) if answer else {}
    if not reply.get("text"):
        return "processed"
    errors = reply.get("faults", ())
    details = "; ".join(f"{error['field']}: {error['text']}" for error in errors) if len(errors) > 1 else ""
    details = details or _list_failed_checks(reply.get("result") or {})
    return f"{reply['text']} ({reply['code']}) {details}".rstrip()


def _list_failed_checks(status_report: Mapping[str, Any]) -> str:
    """Return the codes of a submission's errors. Their texts are left out, because they can repeat a record's values."""
    checks = {fault["check"] for fault in status_report.get("faults", ()) if fault["severity"] != "warning"}
    return f"Failed checks: {', '.join(sorted(checks))}." if checks else ""


def _describe_outgoing(row: Row) -> Event:
    event_code = _EVENT_BY_CHANNEL[row["channel"]]
    reply = f" ({row['reply']})" if row["reply"] else ""
    state = _OUTBOX_STATE_LABELS.get(row["state"], row["state"])
    return Event(
        parse_timestamp(row["settled_at"] or row["created_at"]),
        event_code,
        f"{row['name']} to {format_destination(row['destination'])}: {state}{reply}",
    )


def format_destination(destination: str) -> str:
    """Return the destination for a person. RabbitMQ names a direct reply with a long number."""
    return "direct reply" if destination.startswith("amq.rabbitmq.reply-to.") else destination
