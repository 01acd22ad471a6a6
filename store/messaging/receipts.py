"""Record the order in which submissions were received (rule 49).

Inbox numbers (``seq``) give only the order of processing, which differs when a submission waits in the backlog.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from store.contract import Row, Transaction, parse_optional_timestamp, parse_timestamp

_SHARED_ROUTES: Final = {"dispensation.records_submitted": "dispensation.record_submitted"}
"""Lists wait in the same queue as single records."""


@dataclass(frozen=True, slots=True)
class Receipt:
    """How a message reached us."""

    place: tuple[int, int]
    """A sort key for the order in which workers took messages from the broker. It does not depend on any clock.

    For a message that waited in the backlog, it is the last inbox number at its receipt and its backlog row number. For
    any other message, it is its own inbox number and 0.
    """
    taken_at: datetime
    """Our clock when the message got its place."""
    arrived_at: datetime
    """When it reached the broker, as far as we know."""
    made_at: datetime | None = None
    """The creation time in the submission's header, if that was later than our clock."""
    route: tuple[str, str] | None = None
    """Its sender and type. Messages with the same route arrived in the order of their places. A recovered message has none."""


async def load_receipts(tx: Transaction, seqs: Collection[int]) -> dict[int, Receipt]:
    """Return the receipts of those messages that the inbox still has."""
    return {row["seq"]: _read_receipt(row) for row in await tx.rows("receipts.among", seqs=sorted(seqs))}


def _read_receipt(row: Row) -> Receipt:
    return Receipt(
        place=(row["seq"], 0) if row["after_seq"] is None else (row["after_seq"], row["line_no"]),
        taken_at=parse_timestamp(row["taken_at"]),
        arrived_at=parse_timestamp(row["arrived_at"]),
        made_at=parse_optional_timestamp(row["made_at"]),
        route=None if row["is_recovered"] else (row["sender"], _SHARED_ROUTES.get(row["kind"], row["kind"])),
    )


async def list_last_arrivals(tx: Transaction, sender: str, queue: str, kinds: Collection[str]) -> list[datetime]:
    """Return when a sender's newest message in the queue's backlog arrived, and its newest processed one of each kind."""
    rows = [*await tx.rows("receipts.last_in_backlog", queue=queue, sender=sender)]
    for kind in kinds:
        rows += await tx.rows("receipts.last_in_inbox", kind=kind, sender=sender)
    return [parse_timestamp(row["arrived_at"]) for row in rows]


async def store_header_time(tx: Transaction, seq: int, made_at: datetime | None, *, received_at: datetime) -> None:
    """Store the creation time in a submission's header if it is later than the time of receipt.

    Its records then get the earlier time, but it may be our own clock that is wrong.
    """
    if made_at is not None and made_at > received_at:
        await tx.run("receipts.keep_header", seq=seq, made_at=made_at)


async def store_recovery(tx: Transaction, seq: int, *, arrived_at: datetime, recovered_at: datetime) -> None:
    """Store that a lost message arrived before those that were processed meanwhile, although its number is higher."""
    await tx.run(
        "receipts.recover",
        seq=seq,
        arrived_at=arrived_at,
        taken_at=recovered_at,
    )
