"""Store deferred messages: those that wait for a retry or for a prerequisite. They never wait in the broker."""

import hashlib
import re
from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime, timedelta

from messages.envelope import Envelope
from store.contract import Row, Transaction, parse_timestamp
from store.fields import build_from_row, collect_parameters
from store.operations import attempt_log

CHECK_AGAIN = timedelta(minutes=5)
"""Messages that wait behind another one are checked after this time, even if nothing made them due."""


@dataclass(frozen=True, slots=True)
class Deferred:
    """One deferred message that this process has leased."""

    seq: int
    envelope: Envelope
    code: str
    """The error code that says why it was deferred."""
    text: str
    """The same reason in words."""
    attempts: int
    """The number of attempts, including the one that begins now."""
    lost_attempts: int
    """The number of attempts whose process ended before it stored an outcome."""
    handed_in_at: datetime
    """When the message was first received."""
    deferred_at: datetime
    gives_up_at: datetime
    """When it becomes a dead letter."""
    waits_for: str | None = None
    """The name of its prerequisite, if any."""
    is_ordered: bool = False
    """Whether earlier messages with the same prerequisite must run first."""


@dataclass(frozen=True, slots=True)
class KindFilter:
    """Selects the messages of the listed kinds, or of all others."""

    listed: Collection[str]
    is_wanted: bool


ALL_KINDS = KindFilter(listed=(), is_wanted=False)


def hash_cause(kind: str, code: str, field: str | None, code_location: str) -> str:
    """Return 8 hex digits that are the same for all messages that failed for the same reason.

    A line number changes with each release, so only the file and the function count.
    """
    file_and_function = re.sub(r":\d+ ", " ", code_location)
    return hashlib.blake2b("\0".join((kind, code, field or "", file_and_function)).encode(), digest_size=4).hexdigest()


async def put(
    tx: Transaction,
    *,
    seq: int,
    envelope: Envelope,
    code: str,
    text: str,
    attempts: int,
    now: datetime,
    due_at: datetime,
    gives_up_at: datetime,
    waits_for: str | None = None,
    is_ordered: bool = False,
    code_location: str = "",
) -> None:
    """Store the message until it is due. After ``gives_up_at`` it becomes a dead letter.

    ``waits_for`` names the prerequisite. With ``is_ordered``, earlier messages that wait for the same prerequisite run first.
    ``code`` and ``text`` say why the message waits, and ``code_location`` is the line of our code that failed.
    """
    # The statement's other parameters are the envelope's attributes of the same names.
    values = collect_parameters(
        "deferred.put",
        envelope,
        seq=seq,
        properties=envelope.properties_json(),
        code=code,
        text=text,
        attempts=attempts,
        deferred_at=now,
        due_at=due_at,
        gives_up_at=gives_up_at,
        waits_for=waits_for,
        in_line=int(is_ordered),
        place=code_location,
        cause=hash_cause(envelope.kind, code, None, code_location),
    )
    await tx.run("deferred.put", **values)


async def lease(
    tx: Transaction, *, now: datetime, leased_until: datetime, limit: int, kinds: KindFilter = ALL_KINDS
) -> list[Deferred]:
    """Reserve the messages that are due for this process. If it dies, they are free again at ``leased_until``."""
    # First postpone the ordered messages that are due, but still wait behind an earlier one.
    await tx.run("deferred.postpone", now=now, later=now + CHECK_AGAIN)
    rows = await tx.rows(
        "deferred.lease",
        now=now,
        leased_until=leased_until,
        limit=limit,
        kinds=sorted(kinds.listed),
        are_kinds_wanted=int(kinds.is_wanted),
    )
    # A log entry that is never ended shows that the attempt was lost with its process.
    for row in rows:
        await attempt_log.begin(tx, key=(row["sender"], row["message_id"]), now=now)
    # The fields that are not passed here come from the columns of the same names.
    return [
        build_from_row(
            Deferred,
            row,
            envelope=read_envelope(row),
            lost_attempts=row["lost_turns"],
            handed_in_at=parse_timestamp(row["received_at"]),
            is_ordered=bool(row["in_line"]),
        )
        for row in sorted(rows, key=lambda row: (row["due_at"], row["seq"]))
    ]


async def renew(tx: Transaction, waiting: Deferred, leased_until: datetime) -> None:
    """Extend the lease, unless another process has the message now, or this attempt is over."""
    await tx.run("deferred.renew", seq=waiting.seq, attempts=waiting.attempts, leased_until=leased_until)


async def lock(tx: Transaction, waiting: Deferred) -> bool:
    """Lock the message until this transaction ends. Return False if another process has it now, or if this attempt is over."""
    sender, message_id = waiting.envelope.key
    locked_count = await tx.run(
        "deferred.hold", seq=waiting.seq, attempts=waiting.attempts, sender=sender, message_id=message_id
    )
    return locked_count == 1


async def remove(tx: Transaction, waiting: Deferred) -> bool:
    """Delete the message, unless it was deferred again. Return False if it was, or if another process has it now."""
    is_removed = await tx.run("deferred.take", seq=waiting.seq, attempts=waiting.attempts) == 1
    if is_removed and waiting.is_ordered:
        await tx.run("deferred.next_in_line", waits_for=waiting.waits_for)
    return is_removed


async def get_deferral(tx: Transaction, seq: int) -> Row | None:
    """Return a row with a deferred message's ``code``, ``text``, ``attempts`` and times, or None if it is not deferred."""
    return await tx.row("deferred.of_message", seq=seq)


async def first_waiting(tx: Transaction, prerequisites: Collection[str], *, lock: bool = False) -> dict[str, int]:
    """Return the inbox number of the first ordered message that waits for each of these prerequisites.

    A transaction that may put another message behind it must pass ``lock``.
    """
    if not prerequisites:
        return {}
    rows = await tx.rows("deferred.lines_locked" if lock else "deferred.lines", things=sorted(prerequisites))
    return {row["waits_for"]: row["first"] for row in rows}


async def make_due(tx: Transaction, prerequisites: Collection[str], now: datetime) -> bool:
    """Make all messages due that wait for one of these prerequisites. Return whether there are any."""
    if not prerequisites:
        return False
    return await tx.run("deferred.wake", things=sorted(prerequisites), now=now) > 0


def read_envelope(row: Row) -> Envelope:
    """Return the envelope of a stored message."""
    return Envelope.from_properties(
        message_id=row["message_id"],
        kind=row["kind"],
        sender=row["sender"],
        properties=row["properties"],
        body=bytes(row["body"]),
    )
