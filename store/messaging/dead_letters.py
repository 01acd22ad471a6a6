"""Store dead letters: messages that have failed permanently, with the reason. An operator replays or discards them.

Each dead letter has its own row number (the column ``no``), and the inbox number of its message (``seq``). Its cause is
a short hash that is the same for all messages that failed for the same reason.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.envelope import Envelope
from messages.errors import FieldFault
from store.contract import Row, Transaction
from store.fields import collect_parameters, run_with_attribute_parameters
from store.messaging import inbox
from store.messaging.deferred import hash_cause, read_envelope
from store.messaging.deferred import put as put_deferred
from store.operations.audit import Operator, record_operator_action

Origin = Literal["process", "broker", "unrouted"]
"""Who gave up on the message: one of our processes, the broker, or an exchange that had no queue for it."""


@dataclass(frozen=True, slots=True)
class Reason:
    """Why a message failed."""

    code: str
    """A stable error code."""
    text: str
    """An explanation that contains no values from the message."""
    field: str | None = None
    """The invalid field, if there is one."""
    faults: tuple[FieldFault, ...] = ()
    """All validation errors."""
    is_senders_mistake: bool = False
    """Whether the message itself is wrong. Then its sender can correct it, but an operator cannot."""
    place: str = ""
    """The line of our code that failed: ``handlers/review.py:88 recorded``."""


@dataclass(frozen=True, slots=True)
class Filter:
    """Select dead letters. An empty field selects all."""

    state: str = "open"
    kind: str = ""
    code: str = ""
    sender: str = ""


async def put(
    tx: Transaction,
    *,
    seq: int,
    envelope: Envelope,
    reason: Reason,
    origin: Origin,
    attempts: int,
    now: datetime,
    state: Literal["open", "refused"] = "open",
) -> None:
    """Store a failed message with its reason. The caller has already encrypted its body.

    A message in the state ``open`` waits for an operator. One in the state ``refused`` is kept for a while, to help its
    sender.
    """
    # The statement's other parameters are the attributes of the envelope and of the reason that have the same names.
    values = collect_parameters(
        "dead_letters.put",
        envelope,
        reason,
        seq=seq,
        properties=envelope.properties_json(),
        origin=origin,
        faults=json.dumps([[error.field, error.code, error.text] for error in reason.faults]),
        attempts=attempts,
        died_at=now,
        state=state,
        cause=hash_cause(envelope.kind, reason.code, reason.field, reason.place),
    )
    await tx.run("dead_letters.put", **values)


async def list_matching(tx: Transaction, criteria: Filter, *, limit: int = 200, after: int = 0) -> Sequence[Row]:
    """Return the dead letters that match a filter and follow the row number ``after``, oldest first, without their bodies."""
    return await tx.rows(
        "dead_letters.listed", **collect_parameters("dead_letters.listed", criteria, limit=limit, after=after)
    )


async def numbers_of_cause(tx: Transaction, cause: str, *, upto: int = 1 << 62) -> list[int]:
    """Return the open dead letters of a cause up to a number, oldest first. The operator has not seen later ones."""
    return [row["no"] for row in await tx.rows("dead_letters.numbers_of_cause", cause=cause, upto=upto)]


async def newest_of_cause(tx: Transaction, cause: str, *, limit: int) -> Sequence[Row]:
    """Return the newest open dead letters of a cause, without their bodies."""
    return await tx.rows("dead_letters.newest_of_cause", cause=cause, limit=limit)


async def count_outcomes(tx: Transaction, cause: str) -> dict[str, int]:
    """Return how many replayed or discarded messages of a cause are now in each state of the inbox."""
    return {row["state"]: row["number"] for row in await tx.rows("dead_letters.outcomes_of_cause", cause=cause)}


async def get(tx: Transaction, row_number: int) -> Row | None:
    """Return one dead letter with its body. Not everyone may see the body."""
    return await tx.row("dead_letters.one", no=row_number)


async def newest_of_message(tx: Transaction, seq: int) -> Row | None:
    """Return the newest dead letter of a message with its body, or None if the message never failed."""
    rows = await tx.rows("dead_letters.of_message", seq=seq)
    return await get(tx, rows[-1]["no"]) if rows else None


async def replay(
    tx: Transaction,
    row_number: int,
    *,
    operator: Operator,
    reason: str,
    now: datetime,
    gives_up_at: datetime,
    due_at: datetime | None = None,
) -> bool:
    """Queue an open dead letter to be handled again. Return False if it is no longer open.

    It becomes a deferred message in the same transaction, so it is neither lost nor duplicated. That message is due
    now, or at ``due_at``, which lets the caller spread many replays over time. If it needs something that another message
    must create first, such as an account, it may wait for that until ``gives_up_at``.
    """
    row = await get(tx, row_number)
    if row is None or not await _resolve(tx, row_number, "replayed", operator=operator, reason=reason, now=now):
        return False
    envelope = read_envelope(row)
    # This reopens the message's row in the inbox, and erases the stored reply that reported the failure.
    await inbox.settle(tx, row["seq"], state="waiting", answer=None, now=now)
    await put_deferred(  # ``code`` and ``text`` tell operators why the message waits.
        tx,
        seq=row["seq"],
        envelope=envelope,
        code="replayed",
        text="An operator replayed it.",
        attempts=0,
        now=now,
        due_at=due_at or now,
        gives_up_at=gives_up_at,
    )
    return True


async def lock_open(tx: Transaction, row_number: int) -> bool:
    """Keep other operators from resolving a dead letter until the transaction ends. Return False if it is not open."""
    return await tx.run("dead_letters.lock_open", no=row_number) > 0


async def discard(
    tx: Transaction, row_number: int, *, operator: Operator, reason: str, now: datetime, reply: str | None = None
) -> bool:
    """Close an open dead letter with the operator's reason and the final reply. Return False if it is not open anymore."""
    row = await get(tx, row_number)
    if row is None or not await _resolve(tx, row_number, "discarded", operator=operator, reason=reason, now=now):
        return False
    if reply is None and (inbox_entry := await inbox.find_message(tx, row["sender"], row["message_id"])):
        reply = inbox_entry.answer
    await inbox.settle(tx, row["seq"], state="discarded", answer=reply, now=now)
    return True


async def _resolve(tx: Transaction, no: int, state: str, *, operator: Operator, reason: str, now: datetime) -> bool:
    """Close an open dead letter, and record the operator's action. Return False if it was not open."""
    resolved = await run_with_attribute_parameters(
        tx, "dead_letters.resolve", no=no, state=state, resolved_at=now, resolved_by=operator.name, resolved_why=reason
    )
    if resolved:
        await record_operator_action(
            tx, f"dead letter {state}", f"dead letter {no}", operator=operator, reason=reason, now=now
        )
    return resolved == 1


async def count_unauthorized(tx: Transaction, *, since: datetime, minimum: int) -> dict[str, int]:
    """Return how many messages each sender sent without permission since the given time (rule 61).

    Senders with fewer than ``minimum`` such messages are left out.
    """
    rows = await tx.rows("dead_letters.unauthorised", since=since, least=minimum)
    return {row["sender"]: row["number"] for row in rows}
