"""Store the results of `pmp prove`: whether every message is in one place, and whether the audit trail is intact."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, as_moment, as_text
from store.operations.audit import Head, as_short_text
from store.operations.clocks import CLOCKS_DIFFER

_NEVER = "9999"


@dataclass(frozen=True, slots=True)
class Proof:
    """A finished proof. Before the first one, ``ended_at`` is the time of the first message."""

    ended_at: datetime
    faults: int
    heads: Sequence[Head] = ()


async def last(tx: Transaction, now: datetime | None = None) -> Proof | None:
    """Return the last proof, or None if no message has arrived yet. With ``now``, one from the future does not count."""
    row = await tx.row("proofs.last", believed_to=_NEVER if now is None else as_text(now + CLOCKS_DIFFER))
    if row is None:
        return None
    heads = [one.split(":") for one in row["heads"].split(",") if one]
    return Proof(as_moment(row["ended_at"]), row["faults"], [Head(int(c), int(p), hash_) for c, p, hash_ in heads])


async def record(tx: Transaction, proof: Proof) -> None:
    """Store the result of a proof."""
    heads = as_short_text(proof.heads)
    await tx.run("proofs.record", ended_at=as_text(proof.ended_at), faults=proof.faults, heads=heads)
