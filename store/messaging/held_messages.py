"""Find the held messages: open dead letters, and messages that wait for a retry or were just replayed.

Their senders have done their part. A message that waits for a prerequisite is not held, because that delay is not ours.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from messages.envelope import Envelope
from store.contract import Transaction
from store.fields import build_from_row
from store.messaging.deferred import read_envelope


@dataclass(frozen=True, slots=True)
class HeldMessage:
    """One held message, without its body."""

    seq: int
    kind: str
    sender: str
    received_at: datetime


async def list_of_family(tx: Transaction, family: str) -> list[HeldMessage]:
    """Return the held messages of one family, such as ``dispensation``."""
    return [build_from_row(HeldMessage, row) for row in await tx.rows("held_messages.all", kinds=f"{family}.%")]


async def load_envelope(tx: Transaction, seq: int) -> Envelope | None:
    """Return a held message as it is stored, or None if a retry has just succeeded."""
    row = await tx.row("held_messages.envelope", seq=seq)
    return None if row is None else read_envelope(row)
