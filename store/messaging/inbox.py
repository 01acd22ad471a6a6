"""Store the inbox: one row for every received message, with its outcome. It makes processing idempotent.

A message is identified by its ``Key``: sender and message ID. To claim a message is to insert its row, which gives it a
sequence number (``seq``). To settle it is to store its outcome. The answer is the reply to the sender, as JSON. A
duplicate gets the same reply.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, NamedTuple

from messages.envelope import Envelope, Key
from store.contract import Transaction

# A "waiting" message is deferred. A "dead" one failed permanently, and a "discarded" one was then given up by an operator.
State = Literal["done", "refused", "waiting", "dead", "discarded"]


class InboxOutcome(NamedTuple):
    """The outcome of one message, and the answer to its sender."""

    seq: int
    state: State
    answer: str | None


@dataclass(frozen=True, slots=True)
class InboxEntry:
    """A message that was received before, and the answer to its sender."""

    seq: int
    digest: str
    """A hash of its content, which shows whether a message with the same key is really a duplicate."""
    state: State
    answer: str | None
    kind: str = field(default="", compare=False)
    """Its type, of which the digest covers only the beginning."""


class Claimed(dict[Key, int]):
    """The new messages, with their numbers in the inbox."""

    anyone_waits: bool = False
    """Whether any deferred message waits for a prerequisite."""


async def claim_all(tx: Transaction, envelopes: Sequence[Envelope], now: datetime) -> Claimed:
    """Store all messages that are new, numbered in the given order. Messages that are not in the result are duplicates."""
    messages = [
        [envelope.sender, envelope.message_id, envelope.kind, envelope.digest(), envelope.size]
        for envelope in envelopes
    ]
    rows = await tx.rows("inbox.claim", messages=messages, received_at=now)
    claimed = Claimed({(row["sender"], row["message_id"]): row["seq"] for row in rows})
    claimed.anyone_waits = bool(rows and rows[0]["anyone_waits"])
    return claimed


async def find_message(tx: Transaction, sender: str, message_id: str) -> InboxEntry | None:
    """Return a message that was received before, or None."""
    row = await tx.row("inbox.seen", sender=sender, message_id=message_id)
    return None if row is None else InboxEntry(row["seq"], row["digest"], row["state"], row["answer"], row["kind"])


async def select_new(tx: Transaction, envelopes: Sequence[Envelope]) -> list[Envelope]:
    """Return those of the messages that are not in the inbox."""
    return [envelope for envelope in envelopes if await find_message(tx, *envelope.key) is None]


async def settle_all(tx: Transaction, outcomes: Sequence[InboxOutcome], now: datetime) -> None:
    """Store the outcomes of messages. A claimed row starts as done, so a message that is done needs this only for an answer."""
    if outcomes:
        await tx.run("inbox.settle", endings=outcomes, settled_at=now)


async def answer_all(tx: Transaction, answers: Mapping[int, str]) -> None:
    """Store the answers to messages that are done. A duplicate gets the same answer."""
    if answers:
        await tx.run("inbox.answer", answers=answers)


async def settle(tx: Transaction, seq: int, state: State, answer: str | None, now: datetime) -> None:
    """Set the state and the stored reply of one message. The state need not be final: a replay sets it back to waiting."""
    await settle_all(tx, [InboxOutcome(seq, state, answer)], now)
    if state == "done":  # Patient reports skip a late message only while it is without effect.
        await tx.run("stream.set_parked", is_parked=0, seq=seq)


async def count_attempts(tx: Transaction, envelope: Envelope) -> int:
    """Return how many attempts of a redelivered message began without an outcome."""
    row = await tx.row("inbox.attempts", sender=envelope.sender, message_id=envelope.message_id)
    return 0 if row is None else int(row["count"])


async def has_counted_attempts(tx: Transaction) -> bool:
    """Return whether any message has a number of attempts."""
    return await tx.row("inbox.first_attempts") is not None


async def set_attempts(tx: Transaction, envelope: Envelope, count: int) -> None:
    """Store how many attempts began. After a commit that may have failed, the caller can repeat this."""
    await tx.run("inbox.set_attempts", sender=envelope.sender, message_id=envelope.message_id, count=count)


async def delete_attempts(tx: Transaction, envelope: Envelope) -> None:
    """Delete the number of attempts, because the message has an outcome."""
    await tx.run("inbox.forget_attempts", sender=envelope.sender, message_id=envelope.message_id)


async def last_before_upgrade(tx: Transaction) -> int:
    """Return the number of the last message that a release before 0.2.0 received, or 0."""
    row = await tx.row("inbox.last_before_upgrade")
    return 0 if row is None else int(row["last_seq"])
