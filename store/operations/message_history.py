"""Show operators what happened to a message."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Row, Transaction, as_moment
from store.fields import read
from store.operations import unprocessed
from store.operations.message_attempts import PastAttempt, attempts_of


@dataclass(frozen=True, slots=True)
class Event:
    """One event of a message. ``what`` never changes, ``text`` is for people."""

    at: datetime
    what: str
    text: str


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


async def trace(tx: Transaction, reference: str, *, most: int = 20) -> tuple[MessageHistory, ...]:
    """Return what happened to the messages with this id. Another sender or another content makes another message.

    If there is none, return the newest messages about this ticket, registration, account, transaction number or file.
    """
    found = await tx.rows("overview.messages", message_id=reference)
    found = found or await tx.rows("overview.messages_about", reference=reference, most=most)
    return tuple([await story(tx, row) for row in found])


async def in_backlog(tx: Transaction, message_id: str) -> tuple[MessageHistory, ...]:
    """Return the messages with this id that wait for their sender's turn. They have no number yet, so ``seq`` is 0."""
    found = []
    for one in await unprocessed.with_id(tx, message_id):
        text = (
            f"{one.kind}, {one.body_bytes} bytes, from {one.sender}. Not processed yet: it is in the backlog. "
            f"Earlier messages of this sender: {one.ahead:,}. Attempts begun: {one.attempts}."
        )
        events = (Event(one.received_at, "received", text),)
        found.append(MessageHistory(0, one.sender, one.message_id, one.kind, "waiting", 0, events))
    return tuple(found)


async def get(tx: Transaction, seq: int) -> Row | None:
    """Return one message by its number, without its body."""
    return await tx.row("overview.message", seq=seq)


async def newest(tx: Transaction, *, before: int = 1 << 62, most: int) -> Sequence[Row]:
    """Return the newest messages before a number."""
    return await tx.rows("overview.newest", before=before, most=most)


async def story(tx: Transaction, message: Row) -> MessageHistory:
    """Return what happened to a message, in order."""
    events = [
        Event(
            as_moment(message["received_at"]),
            "received",
            f"{message['kind']}, {message['body_bytes']} bytes, from {message['sender']}",
        )
    ]
    lost = await tx.row("overview.lost_attempts", sender=message["sender"], message_id=message["message_id"])
    for row in await tx.rows("dead_letters.of_message", seq=message["seq"]):
        field = f", field {row['field']}" if row["field"] else ""
        place = f" Place: {row['place']}." if row["place"] else ""
        why = f"dead letter {row['no']}: {row['text']} ({row['code']}{field}) Attempts: {row['attempts']}.{place}"
        events.append(Event(as_moment(row["died_at"]), "dead", why))
        events += [_act(act) for act in await tx.rows("overview.acts", object=f"dead letter {row['no']}")]
    # A replayed message is deferred at the same moment. The sort is stable, so the replay stays first.
    for row in await tx.rows("deferred.of_message", seq=message["seq"]):
        due_at, gives_up_at = (f"{row[name][:16].replace('T', ' ')} UTC" for name in ("due_at", "gives_up_at"))
        waits = (
            f"{row['text']} ({row['code']}) Attempts: {row['attempts']}. Next try: {due_at}. Last try: {gives_up_at}."
        )
        events.append(Event(as_moment(row["deferred_at"]), "deferred", waits))
    if message["state"] in ("done", "refused"):
        settled_at = as_moment(message["settled_at"] or message["received_at"])
        events.append(Event(settled_at, message["state"], _reason(message["answer"])))
    for row in await tx.rows("outbox.of_message", seq=message["seq"]):
        events += [_left(row), *[_act(act) for act in await tx.rows("overview.acts", object=f"outbox {row['no']}")]]
    return read(
        MessageHistory,
        message,
        lost_attempts=0 if lost is None else int(lost["count"]),
        events=tuple(sorted(events, key=lambda event: event.at)),
        attempts=await attempts_of(tx, message, last_cause=_reason(message["answer"])),
    )


def _act(row: Row) -> Event:
    what = row["act"].rpartition(" ")[2]
    return Event(as_moment(row["acted_at"]), what, f"by {row['operator']}: {row['why']}")


def _reason(answer: str | None) -> str:
    """Return why, from the answer's code, sentence and fields at fault. Its result has values, so it is left out."""
    said = json.loads(answer) if answer else {}
    if not said.get("text"):
        return "processed"
    faults = said.get("faults", ())
    details = "; ".join(f"{fault['field']}: {fault['text']}" for fault in faults) if len(faults) > 1 else ""
    return f"{said['text']} ({said['code']}) {details}".rstrip()


def _left(row: Row) -> Event:
    what = {"mail": "e-mail", "event": "event", "answer": "answered"}[row["channel"]]
    reply = f" ({row['reply']})" if row["reply"] else ""
    return Event(
        as_moment(row["settled_at"] or row["created_at"]),
        what,
        f"{row['name']} to {addressee(row['destination'])}: {row['state'].replace('_', ' ')}{reply}",
    )


def addressee(destination: str) -> str:
    """Return the destination for a person. RabbitMQ names a direct reply with a long number."""
    return "direct reply" if destination.startswith("amq.rabbitmq.reply-to.") else destination
