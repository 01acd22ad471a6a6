"""Notice that the journal has a commit that the database lacks, as after a failover to an asynchronous standby.

The check reads the journal itself, because the process that made a lost commit may have ended with the old server.
"""

from collections.abc import Mapping
from contextlib import aclosing
from functools import partial

from store.contract import Store, Transaction
from store.recovery import comparison
from store.recovery.comparison import LostCommit
from workers.recovery.journal_checkpoints import JournalCheckpoints
from workers.recovery.record_format import ChangeRecord

_BUSY_MESSAGES = 1000
"""A round of checks reads this many messages of the journal in under a second. Reading more would slow a busy site."""


async def find_lost_commit(
    store: Store, checkpoints: JournalCheckpoints, keys: Mapping[str, bytes], *, is_routine: bool = False
) -> LostCommit | None:
    """Compare the new change records in the journal with the database. Store and return the first one that it lacks.

    A routine check passes over a burst of messages if the same server has been running all the time, because only a
    restart or a failover can lose a commit.

    Raises:
        BrokerAway: the journal cannot be read.
    """
    state = await store.read(comparison.read)
    if state.first_lost:
        return state.first_lost
    end = await checkpoints.find_end()
    start = end if state.next_offset is None else state.next_offset
    is_skipped = is_routine and state.is_same_server and end - start > _BUSY_MESSAGES
    if not is_skipped and (record := await find_lost_record(store, checkpoints, keys, range(start, end))):
        await store.write(partial(_store_if_lost, record=record))
        return (await store.read(comparison.read)).first_lost
    await store.write(lambda tx: comparison.advance(tx, state, end))
    return None


async def find_lost_record_from(
    store: Store, checkpoints: JournalCheckpoints, keys: Mapping[str, bytes], start_offset: int
) -> ChangeRecord | None:
    """Do as ``find_lost_record`` up to the end of the journal. Raise ``NoJournal`` if there is none."""
    await checkpoints.publish()  # Unlike reading, this tells a missing journal from an unavailable one.
    return await find_lost_record(store, checkpoints, keys, range(start_offset, await checkpoints.find_end()))


async def find_lost_record(
    store: Store, checkpoints: JournalCheckpoints, keys: Mapping[str, bytes], offsets: range
) -> ChangeRecord | None:
    """Return the first change record at these stream offsets that the database lacks. Store nothing."""
    if offsets:
        async with aclosing(checkpoints.read_records(offsets.start, offsets.stop, keys)) as records:
            async for record in records:
                if await store.read(partial(is_lost, record=record)):
                    return record
    return None


async def is_lost(tx: Transaction, record: ChangeRecord) -> bool:
    """Return whether the database lacks this change record of the journal."""
    return await comparison.lacks_record(tx, record.no, record.note_id)


async def _store_if_lost(tx: Transaction, record: ChangeRecord) -> None:
    # While two servers accept writes, this transaction may have reached the one that has the record.
    if await is_lost(tx, record):
        await comparison.record_loss(tx, LostCommit(record.no, record.noted_at))
