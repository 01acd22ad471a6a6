"""Store the backlog: received messages that are queued fairly by sender, and are not decoded or accepted yet.

A worker leases a turn, which is a batch of one sender's oldest messages. Meanwhile nobody takes that sender's later
ones. A message gets its inbox number only when it is processed, because readers of the inbox never go back to lower
numbers. Bodies are stored in compressed chunks (the column ``part``).
"""

import secrets
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from itertools import groupby
from operator import itemgetter
from typing import Final, NamedTuple, cast

import lz4.block

from messages.codec import unpacked_size
from messages.envelope import Envelope, Key
from store.contract import Row, Transaction, parse_optional_timestamp, parse_timestamp
from store.fields import build_from_row
from store.operations import attempt_log

BATCH_BYTES_MAX: Final = 1024 * 1024
"""A turn has one message, or as many as fit into this many uncompressed bytes."""
_CHUNK_BYTES = 256 * 1024  # Stored bodies depend on this size: see ``_decompress_chunk``.
_LEASE_MAX = timedelta(minutes=10)  # A longer lease comes from a clock that was wrong.


class Arrival(NamedTuple):
    """A message with its time of receipt."""

    envelope: Envelope
    received_at: datetime


class LeasedEntry(NamedTuple):
    """One message of a turn. ``no`` is its row number in the backlog."""

    no: int
    envelope: Envelope
    received_at: datetime


@dataclass(frozen=True, slots=True)
class SenderBatch:
    """The first messages of one sender, leased to this process. Nobody takes that sender's later ones meanwhile."""

    lease: str
    """A random ID of this lease. A row can be changed only while it still has this ID."""
    messages: Mapping[Key, LeasedEntry]
    attempts: int
    """How many attempts the first message had, with this one. The earlier ones ended with their process."""
    unpacked_bytes: int


@dataclass(frozen=True, slots=True)
class Head:
    """The oldest waiting message of a sender."""

    sender: str
    unpacked_bytes: int
    attempts: int
    leased_until: datetime | None

    def is_free(self, now: datetime) -> bool:
        """Return whether no process has a valid lease on it."""
        return _is_free(self.leased_until, now)


async def put_all(
    tx: Transaction,
    queue: str,
    arrivals: Iterable[Arrival],
    *,
    now: datetime | None = None,
    arrived_at: Mapping[Key, datetime] | None = None,
) -> None:
    """Append messages to their senders' backlogs. A redelivery keeps its original position and time.

    For messages that waited in the broker, ``arrived_at`` gives the time that counts for the order of records (rule
    49).
    """
    await tx.rows("backlog.compress_quickly")  # Tunes PostgreSQL's own compression. It does nothing on SQLite.
    for envelope, received_at in arrivals:
        row = await tx.row(
            "backlog.put",
            queue=queue,
            sender=envelope.sender,
            message_id=envelope.message_id,
            kind=envelope.kind,
            digest=envelope.digest(),
            reply_to=envelope.reply_to,
            properties=envelope.properties_json(),
            body_bytes=len(envelope.body),
            unpacked_bytes=unpacked_size(envelope.body, envelope.content_encoding),
            received_at=received_at,
        )
        if row is None:  # It is already in the backlog.
            continue
        reached_broker_at = (arrived_at or {}).get(envelope.key, received_at)
        taken_at = now or received_at
        # This records the message's position in the order of receipt, which decides between versions of a record.
        await tx.run(
            "receipts.place",
            no=row["no"],
            taken_at=taken_at,
            arrived_at=reached_broker_at,
        )
        await _insert_body(tx, row["no"], envelope.body)


async def _insert_body(tx: Transaction, row_number: int, body: bytes) -> None:
    """Store a body in chunks. Even an empty body gets one."""
    for index, start in enumerate(range(0, len(body) or 1, _CHUNK_BYTES)):
        chunk = _compress_chunk(body[start : start + _CHUNK_BYTES])
        await tx.run("backlog.put_body", no=row_number, part=index, body=chunk)


def _compress_chunk(chunk: bytes) -> bytes:
    """Compress a chunk, unless that saves nothing. Submissions shrink to a quarter, much faster than the disk writes them."""
    compressed: bytes = lz4.block.compress(chunk)
    return min(chunk, compressed, key=len)


def _decompress_chunk(row: Row) -> bytes:
    """Return a chunk as it was sent. It is compressed if it is shorter than its share of the body."""
    chunk: bytes = row["body"]
    original_size = min(_CHUNK_BYTES, row["body_bytes"] - row["part"] * _CHUNK_BYTES)
    return cast("bytes", lz4.block.decompress(chunk)) if len(chunk) < original_size else chunk


async def list_heads(tx: Transaction, queue: str) -> list[Head]:
    """Return the first message of each sender. The sender who was served longest ago comes first."""
    return [build_from_row(Head, row) for row in await tx.rows("backlog.heads", queue=queue)]


async def lease(
    tx: Transaction,
    queue: str,
    sender: str,
    *,
    now: datetime,
    leased_until: datetime,
    limit: int,
    to_local_date: Callable[[datetime], date],
) -> SenderBatch | None:
    """Lease the sender's oldest messages. Return None if there are none, or if another process has leased them.

    A turn has at most ``limit`` messages. ``to_local_date`` converts a time to the program's local date.
    """
    await tx.run("backlog.serve", queue=queue, sender=sender)  # Moves the sender to the end of the rotation.
    waiting_rows = await tx.rows("backlog.line", queue=queue, sender=sender, limit=limit)
    if not waiting_rows or not await _can_lease(tx, waiting_rows[0], now):
        return None
    rows = _select_turn(waiting_rows, to_local_date)
    lease_id = secrets.token_hex(8)
    leased_range = {"first": rows[0]["no"], "last": rows[-1]["no"], "lease": lease_id}
    await tx.run("backlog.lease", queue=queue, sender=sender, **leased_range, leased_until=leased_until)
    bodies = _join_chunks(await tx.rows("backlog.bodies", **leased_range))
    messages = [_read_leased(row, bodies[row["no"]]) for row in rows if row["no"] in bodies]
    if not messages:  # The process whose lease had expired has just finished them.
        return None
    # A log entry that is never ended shows that the attempt was lost with its process.
    for message in messages:
        await attempt_log.begin(tx, message.envelope.key, now)
    return SenderBatch(
        lease=lease_id,
        messages={message.envelope.key: message for message in messages},
        attempts=rows[0]["attempts"] + 1,
        unpacked_bytes=sum(row["unpacked_bytes"] for row in rows),
    )


async def _can_lease(tx: Transaction, head: Row, now: datetime) -> bool:
    """Return whether no other process is working on a sender's first message."""
    leased_until = parse_optional_timestamp(head["leased_until"])
    if leased_until is None:
        return True
    # A lease cannot be renewed while a large file is being stored. Waiting for that file's lock would stop all other senders.
    return _is_free(leased_until, now) and await tx.row("backlog.try_lock", no=head["no"]) is not None


def _join_chunks(chunk_rows: Sequence[Row]) -> dict[int, bytes]:
    """Return the body of each message by its row number."""
    ordered = sorted(chunk_rows, key=itemgetter("no", "part"))
    return {number: b"".join(map(_decompress_chunk, chunks)) for number, chunks in groupby(ordered, itemgetter("no"))}


def _is_free(leased_until: datetime | None, now: datetime) -> bool:
    return leased_until is None or not now < leased_until <= now + _LEASE_MAX


def _select_turn(rows: Sequence[Row], day_of: Callable[[datetime], date]) -> Sequence[Row]:
    """Return the first rows that can share a transaction.

    A message whose attempt was lost runs alone, because it may have ended the process. Handlers judge a batch by one day's rules.
    """
    first_day = day_of(parse_timestamp(rows[0]["received_at"]))
    total_bytes = 0
    message_ids: set[str] = set()
    for index, row in enumerate(rows):
        total_bytes += row["unpacked_bytes"]
        has_lost_attempt = rows[0]["attempts"] or row["attempts"]
        must_run_apart = has_lost_attempt or day_of(parse_timestamp(row["received_at"])) != first_day
        if index > 0 and (must_run_apart or total_bytes > BATCH_BYTES_MAX or row["message_id"] in message_ids):
            return rows[:index]
        message_ids.add(row["message_id"])
    return rows


def _read_leased(row: Row, body: bytes) -> LeasedEntry:
    envelope = Envelope.from_properties(
        message_id=row["message_id"], kind=row["kind"], sender=row["sender"], properties=row["properties"], body=body
    )
    return LeasedEntry(row["no"], envelope, parse_timestamp(row["received_at"]))


async def renew(tx: Transaction, turn: SenderBatch, leased_until: datetime) -> None:
    """Keep the unfinished messages of a turn for longer."""
    for message in turn.messages.values():
        await tx.run("backlog.renew", no=message.no, lease=turn.lease, leased_until=leased_until)


async def release(tx: Transaction, turn: SenderBatch) -> None:
    """Free the unfinished messages of a turn. Their attempt does not count."""
    for message in turn.messages.values():
        if await tx.run("backlog.give_back", no=message.no, lease=turn.lease):
            await attempt_log.end(tx, message.envelope.key)


async def move_to_inbox(tx: Transaction, turn: SenderBatch, keys: Iterable[Key], claimed: Mapping[Key, int]) -> None:
    """Remove the messages whose outcomes this transaction stores, and copy their times of receipt to the inbox.

    ``claimed`` has the inbox number of each message that is not a duplicate. If another process has taken over the
    lease, the rows stay, and that process will find them to be duplicates.
    """
    for key in keys:
        message = turn.messages[key]
        if key in claimed:
            await tx.run("receipts.hand_over", seq=claimed[key], no=message.no)
            await tx.run("backlog.date_back", seq=claimed[key], received_at=message.received_at)
        else:  # A duplicate has no outcome that would end its attempt.
            await attempt_log.end(tx, key)
        if await tx.run("backlog.remove", no=message.no, lease=turn.lease):
            await tx.run("backlog.remove_body", no=message.no)
