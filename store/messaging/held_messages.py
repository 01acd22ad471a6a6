"""Find the held messages: open dead letters, and messages that wait for a retry or were just replayed.

Their senders have done their part. A message that waits for a prerequisite is not held, because that delay is not ours.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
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


@dataclass(frozen=True, slots=True)
class HeldSubmission:
    """A held message of the family ``dispensation``."""

    seq: int
    received_at: datetime
    owner_key: str | None
    """It is None if an earlier release stored the message, and its key has not been computed yet."""


async def list_submissions(tx: Transaction, owner_keys: Collection[str] | None = None) -> list[HeldSubmission]:
    """Return the held submissions of these owners, and those without an owner key. None means all owners."""
    if owner_keys is None:
        rows = await tx.rows("held_messages.submissions")
    else:
        rows = await tx.rows("held_messages.of_owners", owner_keys=json.dumps(sorted(owner_keys)))
    return [build_from_row(HeldSubmission, row) for row in rows]


async def list_ownerless(tx: Transaction, *, limit: int) -> list[int]:
    """Return some failed or deferred messages of the family ``dispensation`` that have no owner key."""
    return [row["seq"] for row in await tx.rows("held_messages.ownerless", most=limit)]


async def store_owner_keys(tx: Transaction, keys_by_seq: Mapping[int, str]) -> None:
    """Store whose submissions these messages are."""
    await tx.insert_all("held_messages.set_owner", [(key, seq) for seq, key in sorted(keys_by_seq.items())])


async def load_envelope(tx: Transaction, seq: int) -> Envelope | None:
    """Return a held message as it is stored, or None if a retry has just succeeded."""
    row = await tx.row("held_messages.envelope", seq=seq)
    return None if row is None else read_envelope(row)
