"""Log the attempts that left a message unfinished. Its final outcome is in the inbox, and permanent failures are dead letters.

An attempt that runs alone is logged before it begins, and its outcome deletes the entry. So an entry that remains shows
an attempt that was lost with its process.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Literal

from messages.envelope import Key
from store.contract import Transaction, format_db_timestamp

# "begun" has no outcome yet, and "redelivered" stands for an earlier delivery that left none. "failed" will be retried, and
# "waiting" was deferred until something else happens.
LoggedOutcome = Literal["begun", "redelivered", "failed", "waiting"]


async def add(
    tx: Transaction,
    key: Key,
    outcome: LoggedOutcome,
    now: datetime,
    *,
    code: str = "",
    text: str = "",
    code_location: str = "",
) -> None:
    """Log one attempt, with its error code, an explanation without values, and the line of our code that failed."""
    sender, message_id = key
    await tx.run(
        "attempt_log.add",
        sender=sender,
        message_id=message_id,
        noted_at=now,
        outcome=outcome,
        code=code,
        text=text,
        place=code_location,
    )


async def add_redeliveries(tx: Transaction, keys: Iterable[Key], now: datetime) -> None:
    """Log that an earlier delivery of each message left no outcome."""
    noted_at = format_db_timestamp(now)
    await tx.insert_all("attempt_log.add", [(*key, noted_at, "redelivered", "", "", "") for key in keys])


async def begin(tx: Transaction, key: Key, now: datetime) -> None:
    """Log that an attempt begins. Commit this before the attempt."""
    await add(tx, key, "begun", now)


async def end(tx: Transaction, key: Key) -> None:
    """Delete the entry of the running attempt, because this transaction stores its outcome."""
    sender, message_id = key
    await tx.run("attempt_log.end", sender=sender, message_id=message_id)


async def delete(tx: Transaction, keys: Sequence[Key]) -> None:
    """Delete the attempts of messages that leave the inbox."""
    if keys:
        await tx.run("attempt_log.forget", keys=keys)
