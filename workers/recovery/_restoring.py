"""Write the rows of change records into a restored backup, and move its head past them."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime

from store.contract import Transaction
from store.recovery import changes, coverage, journal, net_changes
from store.recovery.journal import JournalHead
from workers.recovery.record_format import ChangeRecord


async def restore_rows(
    tx: Transaction, backup: JournalHead, lines_by_record: Iterable[list[str]], last_record: ChangeRecord
) -> int:
    """Write the rows that the backup does not have yet. Return how many of the backup's own changes are in no record.

    A backup can contain captured changes that were put into a record only after it was made. Any others were made
    after the restore, which the caller reports.
    """
    if backup.noted_at:
        await _record_backup(tx, backup.noted_at)
    own_changes = await _OwnChanges.take(tx)
    await changes.stop_capturing(tx)
    tables = await changes.tables(tx)
    await net_changes.apply(tx, tables, own_changes.match(lines_by_record))
    # The restored rows have their own IDs, so the database's sequences must continue after them.
    await changes.advance_sequences(tx, tables)
    await changes.start_capturing(tx)
    await _advance_head(tx, backup, last_record)
    return own_changes.count_unmatched()


class _OwnChanges:
    """The changes that the backup has captured, but not put into a change record yet."""

    def __init__(self, lines: set[str]) -> None:
        self._unmatched = lines

    @classmethod
    async def take(cls, tx: Transaction) -> _OwnChanges:
        """Remove the changes from the database."""
        lines: set[str] = set()
        while page := await changes.take(tx):
            lines.update(page)
        return cls(lines)

    def match(self, lines_by_record: Iterable[list[str]]) -> Iterator[str]:
        """Cross off the changes that the records have, and yield the records' other lines."""
        for lines in lines_by_record:
            yield from (line for line in lines if line not in self._unmatched)
            self._unmatched.difference_update(lines)

    def count_unmatched(self) -> int:
        # `pmp prove` may be what told the operator to recover. Its stored result conflicts with nothing.
        return sum(changes.parse_table_name(line) != "proofs" for line in self._unmatched)


async def _record_backup(tx: Transaction, made_at: datetime) -> None:
    """Add the entry that the restored copy lacks, because a backup is recorded only after it is complete."""
    if state := await coverage.read_if_present(tx):
        await coverage.record_backup(tx, state, made_at)
        await coverage.clear_checkpoint(tx)  # The next check of the journal then begins at its end.


async def _advance_head(tx: Transaction, backup: JournalHead, last: ChangeRecord) -> None:
    await journal.delete_records(tx, last.no)  # The journal has these, so the backup need not publish them again.
    await journal.move_head(tx, replace(backup, note_no=last.no, note_id=last.note_id, noted_at=last.noted_at))
