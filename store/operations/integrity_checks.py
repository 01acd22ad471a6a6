"""Store the results of the integrity check (`pmp prove`).

It verifies that every message is in exactly one place, and that the audit trail is intact.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, format_db_timestamp, parse_timestamp
from store.operations.audit import ChainHead, format_heads
from store.operations.clocks import CLOCK_SKEW_MAX

_END_OF_TIME = "9999"


@dataclass(frozen=True, slots=True)
class IntegrityResult:
    """The result of a finished integrity check."""

    ended_at: datetime
    """When it finished. Before the first check, this is the time of the first message."""
    faults: int
    """The number of errors that it found."""
    heads: Sequence[ChainHead] = ()
    """The end of each chain of the audit trail at that time."""


async def last(tx: Transaction, now: datetime | None = None) -> IntegrityResult | None:
    """Return the last result. With ``now``, results from the future are ignored.

    Before the first check, return a result without faults at the time of the first message, so that the first check becomes due
    a day later. Return None if no message has arrived either.
    """
    latest_plausible = _END_OF_TIME if now is None else format_db_timestamp(now + CLOCK_SKEW_MAX)
    row = await tx.row("proofs.last", believed_to=latest_plausible)
    if row is None:
        return None
    heads = [_parse_head(text) for text in row["heads"].split(",") if text]
    return IntegrityResult(parse_timestamp(row["ended_at"]), row["faults"], heads)


def _parse_head(text: str) -> ChainHead:
    """Read one head as ``format_heads`` writes it, such as ``0:285:ce6b12ab34cd56ef``."""
    chain, position, hash_prefix = text.split(":")
    return ChainHead(int(chain), int(position), hash_prefix)


async def record(tx: Transaction, proof: IntegrityResult) -> None:
    """Store the result of an integrity check."""
    heads = format_heads(proof.heads)
    await tx.run("proofs.record", ended_at=proof.ended_at, faults=proof.faults, heads=heads)
