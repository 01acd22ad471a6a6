"""Store the results of the integrity check (`pmp prove`).

It verifies that every message is in exactly one place, and that the audit trail is intact.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, as_moment, as_text
from store.operations.audit import Head, as_short_text
from store.operations.clocks import CLOCKS_DIFFER

_END_OF_TIME = "9999"


@dataclass(frozen=True, slots=True)
class Proof:
    """The result of a finished integrity check."""

    ended_at: datetime
    """When it finished. Before the first check, this is the time of the first message."""
    faults: int
    """The number of errors that it found."""
    heads: Sequence[Head] = ()
    """The end of each chain of the audit trail at that time."""


async def last(tx: Transaction, now: datetime | None = None) -> Proof | None:
    """Return the last result, or None if no message has arrived yet. With ``now``, results from the future are ignored."""
    row = await tx.row("proofs.last", believed_to=_END_OF_TIME if now is None else as_text(now + CLOCKS_DIFFER))
    if row is None:
        return None
    heads = []
    for head_text in filter(None, row["heads"].split(",")):
        chain, position, hash_prefix = head_text.split(":")
        heads.append(Head(int(chain), int(position), hash_prefix))
    return Proof(as_moment(row["ended_at"]), row["faults"], heads)


async def record(tx: Transaction, proof: Proof) -> None:
    """Store the result of an integrity check."""
    heads = as_short_text(proof.heads)
    await tx.run("proofs.record", ended_at=as_text(proof.ended_at), faults=proof.faults, heads=heads)
