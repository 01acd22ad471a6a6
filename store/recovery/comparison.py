"""Store what is needed to notice that the journal has a commit that this database lacks, as after a failover.

The journal has each commit as a change record, with a number and a random ID.

A database that has lost its newest change records gives their numbers to new ones. So the number of a record does not
show whether the database has it, and the database also remembers the random IDs of its recent records.
"""

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, parse_timestamp
from store.recovery import journal

_IDS_KEPT = 100_000
"""A few megabytes. A server that was cut off would have to fall this many commits behind before its records went unnoticed."""
_NO_OFFSET = -1
"""``comparison.advance`` compares this in place of NULL."""


@dataclass(frozen=True, slots=True)
class LostCommit:
    """The number and time of a change record that is in the journal but not in the database."""

    no: int
    committed_at: datetime


@dataclass(frozen=True, slots=True)
class Comparison:
    """How far the journal has been compared with the database."""

    next_offset: int | None
    """The stream offset at which the next comparison begins, or None if it begins at the end of the journal."""
    first_lost: LostCommit | None
    """It stays until `pmp recover` has run. Meanwhile, ``next_offset`` stays before all lost commits."""
    server: str
    """Identifies the database server that answered."""
    is_same_server: bool
    """Whether that server has been running since the last comparison."""


async def read(tx: Transaction) -> Comparison:
    """Return the current state."""
    (row,) = await tx.rows("comparison.read")
    [(server,)] = await tx.rows("comparison.server")
    first_lost = None if row["lost_no"] is None else LostCommit(row["lost_no"], parse_timestamp(row["lost_at"]))
    return Comparison(row["next_offset"], first_lost, server, is_same_server=server == row["server"])


async def read_if_present(tx: Transaction) -> Comparison | None:
    """Return the current state, or None for the backup of a release that kept none."""
    return await read(tx) if await tx.row("age.has_table", name="journal_comparison") else None


async def remember_record(tx: Transaction, number: int, record_id: str) -> None:
    """Store that this database has made a change record."""
    await tx.run("comparison.remember", no=number, record_id=record_id)


async def lacks_record(tx: Transaction, number: int, record_id: str) -> bool:
    """Return whether the database certainly lacks a change record. The ID of an old or restored record is unknown."""
    if row := await tx.row("comparison.record_id", no=number):
        return bool(row["record_id"] != record_id)
    return number > (await journal.head(tx)).note_no


async def has_continued(tx: Transaction) -> bool:
    """Return whether the database has given the first lost record's number to a record of its own.

    The journal's head cannot tell, because an interrupted recovery may have moved it too.
    """
    lost = (await read(tx)).first_lost
    return lost is not None and await has_used_number(tx, lost.no)


async def has_used_number(tx: Transaction, number: int) -> bool:
    """Return whether the database has made a change record with this number."""
    return await tx.row("comparison.record_id", no=number) is not None


async def advance(tx: Transaction, began_with: Comparison, next_offset: int) -> None:
    """Store that nothing before this offset is lost, and forget old IDs. Do nothing if the server has changed meanwhile."""
    if (await read(tx)).server != began_with.server:
        return
    began_at_offset = _NO_OFFSET if began_with.next_offset is None else began_with.next_offset
    has_advanced = await tx.run(
        "comparison.advance", began_at_offset=began_at_offset, next_offset=next_offset, server=began_with.server
    )
    if has_advanced:
        await _forget_old_ids(tx)


async def _forget_old_ids(tx: Transaction) -> None:
    newest = await journal.head(tx)
    await tx.run("comparison.forget", before_no=newest.note_no - _IDS_KEPT)


async def record_loss(tx: Transaction, lost: LostCommit) -> None:
    """Store a lost commit, unless an earlier one is still waiting for its recovery."""
    await tx.run("comparison.record_loss", no=lost.no, lost_at=lost.committed_at)


async def restart(tx: Transaction, next_offset: int | None) -> None:
    """Store that the journal before this offset has been dealt with. None stands for its end at the next comparison."""
    await tx.run("comparison.restart", next_offset=next_offset)
