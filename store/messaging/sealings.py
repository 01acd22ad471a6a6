"""Remember with which key and timestamp the HTTP API first encrypted (sealed) the secrets in a request.

A repeated request is sealed the same way, so the inbox recognizes it as a duplicate. Nothing stored here depends on the
secrets.
"""

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, parse_timestamp
from store.fields import run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class Sealing:
    """The key and the time in the sealed boxes of one message."""

    key_id: str
    sealed_at: datetime


async def get_or_create(tx: Transaction, sender: str, message_id: str, new: Sealing) -> Sealing:
    """Return the first sealing of a message. If it has none, ``new`` is stored and returned."""
    await run_with_attribute_parameters(tx, "sealings.add", new, sender=sender, message_id=message_id)
    row = await tx.row("sealings.one", sender=sender, message_id=message_id)
    return new if row is None else Sealing(row["key_id"], parse_timestamp(row["sealed_at"]))


async def delete_old(tx: Transaction, before: datetime, *, page: int) -> int:
    """Delete up to ``page`` sealings from before this time. Return how many."""
    return await tx.run("sealings.forget", before=before, limit=page)
