"""Find the number up to which all captured changes are taken, so that no statement reads that part of the table again.

A trigger captures each changed row under a number. The change is *taken* when it is packed into a change record and deleted.

While a backup's snapshot is open, PostgreSQL keeps every deleted row. Without a cursor, each commit would pass over all
changes since the backup began. The highest number that was taken is no such cursor, because a transaction that is still
running may commit a lower one.

SQLite keeps no deleted rows, and reuses their numbers. Its cursor stays at 0.
"""

from dataclasses import dataclass, replace

from store.contract import Store, Transaction
from store.engines.server import identify_server


@dataclass(frozen=True, slots=True)
class ChangeCursor:
    """What one process has seen of the captured changes on one database server."""

    server: str = ""
    note_no: int = 0
    """The number of the newest change record at that time."""
    taken_to: int = 0
    """No change up to this number is waiting, and none can appear."""
    issued_to: int = 0
    """The highest number that a change had been given."""
    writers: frozenset[str] = frozenset()
    """The transactions that could still commit a change up to ``issued_to``."""

    def position_on(self, server: str, note_no: int) -> int:
        """Return ``taken_to``, or 0 if the database may have gone back in time, so that it issues those numbers again."""
        is_valid = server == self.server and note_no >= self.note_no
        return self.taken_to if is_valid else 0


async def advance(store: Store, cursor: ChangeCursor) -> ChangeCursor:
    """Return the cursor after another look at the database. It passes a change at the second look, at the earliest."""
    current = await store.read(_observe)
    has_gone_back = current.note_no < cursor.note_no or current.issued_to < cursor.issued_to
    if has_gone_back or current.server != cursor.server:
        return current  # Start again at 0.
    may_still_commit_lower_number = not current.writers.isdisjoint(cursor.writers)
    if may_still_commit_lower_number:
        return cursor
    return replace(current, taken_to=await _find_taken_to(store, cursor))


async def _find_taken_to(store: Store, cursor: ChangeCursor) -> int:
    """Return how far the changes that a cursor has seen are taken, now that its writers have ended."""
    has_seen_nothing_new = cursor.taken_to == cursor.issued_to
    if has_seen_nothing_new:
        return cursor.taken_to
    # This needs its own transaction, whose snapshot is later than the end of the writers.
    waiting = await store.read(lambda tx: tx.row("journal.first_change", after=cursor.taken_to))
    return cursor.issued_to if waiting is None else min(cursor.issued_to, int(waiting["no"]) - 1)


async def _observe(tx: Transaction) -> ChangeCursor:
    """Read the highest number first, and then the writers, so that each holder of a number is finished or among them."""
    (numbers,) = await tx.rows("journal.issued_numbers")
    writers = frozenset(row["writer"] for row in await tx.rows("journal.writers"))
    return ChangeCursor(await identify_server(tx), numbers["note_no"], issued_to=numbers["change_no"], writers=writers)
