"""Copy the records and reviews of processed messages into the projection, and count them for their patients.

The messages of one step are read into memory as a ``Backlog``, which yields them in portions that each fit into one transaction.
The cursor moves last. So after a crash the step is repeated, and may find some of its records stored already.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import batched
from typing import NamedTuple

from handlers.reviews.backlog import Backlog
from handlers.reviews.counting import count_new_records
from handlers.reviews.projection import write_changed, write_new
from handlers.reviews.read_ahead import load_next_records, load_whole_histories
from handlers.reviews.similar_names import add_name_variants, link_searched_names
from store.accounts import prescriber_numbers
from store.contract import Row
from store.dispensing import unprojected_patients
from store.patients import similar_names
from store.reviews import catch_up, projection_progress, spans, treatments
from store.reviews.projection_progress import NewReview, Progress
from store.reviews.spans import Position
from store.reviews.treatments import PatientRecord
from workers.projection._projection_store import ProjectionStore

_PAGE_RECORDS = 2000  # Rows that are read or deleted at once.
_BACKLOG_MAX = 70_000  # Records and reviews that are sorted together. This limits memory.
_IMPORTED_ROWS_AT_ONCE = 2000
"""A new fill may have to wait for one step of an import, so each takes a few tenths of a second."""
_SEARCHED_NAMES_AT_ONCE = 500  # Each is compared with everybody who has its birth date, while other writers wait.
_NUMBER_PAIRS = 200
"""Pairs of DEA number and National Provider Identifier (NPI) that are matched with accounts in one transaction."""
_UNPROJECTED_ROWS_AT_ONCE = 500  # Each of these rows nearly fills a page of the database, so few are deleted at once.


class _Mode(NamedTuple):
    """How the records of a backlog are written."""

    may_exist: bool
    """Whether an earlier attempt, or reading ahead, may have stored some of them."""
    is_rebuilding: bool = False
    """A rebuild only stores the records. Their patients are recomputed when all records are there."""
    is_import: bool = False


class _Run(NamedTuple):
    """Consecutive messages that are all batches of an import, or none of them."""

    last_seq: int
    is_import: bool


@dataclass(frozen=True, slots=True)
class MessageProjector:
    """Projects messages. ``batch_seqs`` are the first batches of an import that the cursor has not passed."""

    db: ProjectionStore

    async def project_new(
        self, progress: Progress, batch_seqs: Sequence[int], *, is_rebuilding: bool, has_read_ahead: bool
    ) -> None:
        """Project some of the messages after the cursor, and then move the cursor."""
        cursor = progress.passed_seq
        run = _find_next_run(cursor, batch_seqs, upto=self.db.safe_seq)
        # A repeated step is not detected by a duplicate-key error, because PostgreSQL would log the key, which has patient data.
        # So ``begun_seq`` records how far a step may have written before the cursor moved.
        may_exist = has_read_ahead or progress.begun_seq > cursor
        backlog = await self._read_backlog(
            cursor, run.last_seq, _IMPORTED_ROWS_AT_ONCE if run.is_import else _BACKLOG_MAX
        )
        if backlog:  # This has its own transaction, so that the next attempt sees it after any failure.
            await self.db.write(partial(projection_progress.mark_begun, upto=backlog.upto))
        await self._apply_backlog(backlog, _Mode(may_exist, is_rebuilding, run.is_import))
        await self._link_searched_names(cursor, backlog.upto, is_import=run.is_import)
        await self._delete_unprojected_rows(cursor, backlog)
        await self.db.write(partial(projection_progress.mark_read, upto=backlog.upto, late=backlog.late))

    async def project_late(self, seq: int) -> None:
        """Project a message that took effect after the cursor had passed it."""
        backlog = await self._read_backlog(seq - 1, seq, _BACKLOG_MAX)
        await self._apply_backlog(backlog, _Mode(may_exist=True))
        await self._link_searched_names(seq - 1, seq, is_import=False)
        await self._delete_unprojected_rows(seq - 1, backlog)
        if backlog:
            await self.db.write(partial(catch_up.repeat_search_of_message, seq=seq))
        await self.db.write(lambda tx: projection_progress.delete_late(tx, seq))

    async def read_ahead(self, progress: Progress, batch_seqs: Sequence[int]) -> bool:
        """Project some of the records that pharmacies have sent since an unread batch. Return False if there are none."""
        if not batch_seqs:
            return False
        start = max(self.db.read_ahead_to, Position(batch_seqs[0]))
        rows, end = await self.db.read(partial(load_next_records, start=start, upto=self.db.safe_seq))
        if rows:
            await self._project_whole_histories(rows, cursor=progress.passed_seq)
        self.db.read_ahead_to = end
        return bool(rows)

    async def delete_projected_records(self) -> None:
        """Delete the projection's copy of the records, at the start of a rebuild."""
        for month in await self.db.read(treatments.load_record_months):
            after = ""
            while page := await self.db.read(
                partial(treatments.month_page, month=month, after=after, limit=_PAGE_RECORDS)
            ):
                await self.db.write(partial(treatments.drop_page, month=month, patient_keys=list(page)))
                after = next(reversed(page))

    async def _project_whole_histories(self, rows: Sequence[Row], *, cursor: int) -> None:
        histories = await self.db.read(partial(load_whole_histories, rows=rows, after=cursor, upto=self.db.safe_seq))
        await self.db.write(partial(projection_progress.mark_begun, upto=self.db.safe_seq))
        await self._apply_backlog(histories.backlog, _Mode(may_exist=True))
        # Only a recount of the whole history applies the imported reviews that are still unread.
        await self.db.write(partial(treatments.mark_for_recount, patient_keys=histories.patient_keys))

    async def _read_backlog(self, after_seq: int, last_seq: int, limit: int) -> Backlog:
        """Read the records and reviews of whole messages. A span is one page of them, and may end inside a large file."""
        backlog = Backlog(after_seq)
        position = Position(after_seq + 1)
        while backlog.upto < last_seq:
            span = await self.db.read(partial(spans.next_span, start=position, upto=last_seq, limit=_PAGE_RECORDS))
            backlog.add(await self.db.read(partial(projection_progress.load_page, span=span)))
            position = span.end
            if len(backlog) >= limit:  # Only finish the message that is begun.
                is_between_messages = position == Position(position.seq)
                last_seq = span.upto if is_between_messages else position.seq
        return backlog

    async def _delete_unprojected_rows(self, after_seq: int, backlog: Backlog) -> None:
        """Delete the rows that let a search find the patients of a large backlog while it awaited projection.

        The first page is left to the transaction that moves the cursor, which deletes whatever remains.
        """
        page_size = _UNPROJECTED_ROWS_AT_ONCE
        if len(backlog) <= page_size:
            return
        all_rows = await self.db.read(
            partial(unprojected_patients.load_deletable_rows, after=after_seq, upto=backlog.upto)
        )
        late_seqs = set(backlog.late)  # These may have taken effect since they were read.
        rows = [(seq, name_sound) for seq, name_sound in all_rows if seq not in late_seqs]
        for start in range(page_size, len(rows), page_size):
            await self.db.write(partial(unprojected_patients.drop_rows, rows=rows[start : start + page_size]))

    async def _apply_backlog(self, backlog: Backlog, mode: _Mode) -> None:
        await self._add_number_pairs(backlog)
        for name_variants in backlog.identities():
            await self.db.write(partial(add_name_variants, rows=name_variants, is_import=mode.is_import))
        for records, reviews in backlog.new():
            if mode.is_rebuilding:
                await self.db.write(partial(treatments.add_records, records=records))
            else:
                await self._add_new_records(records, reviews, mode)
        for changed_records in backlog.changed():
            await self.db.write(partial(write_changed, changed=changed_records, is_import=mode.is_import))

    async def _link_searched_names(self, after_seq: int, last_seq: int, *, is_import: bool) -> None:
        """Link the names that these messages were the first to search for."""
        names = await self.db.read(partial(similar_names.load_first_searched, after=after_seq, upto=last_seq))
        for batch in batched(names, _SEARCHED_NAMES_AT_ONCE):
            await self.db.write(partial(link_searched_names, names=batch, is_import=is_import))

    async def _add_number_pairs(self, backlog: Backlog) -> None:
        """Store the prescribers' numbers that are new, so that the records are counted for the right accounts."""
        pairs = backlog.list_number_pairs()
        if not pairs:
            return
        new_pairs = await self.db.read(partial(prescriber_numbers.find_unseen, pairs=pairs))
        for batch in batched(new_pairs, _NUMBER_PAIRS):
            await self.db.write(partial(prescriber_numbers.add_pairs, pairs=batch))

    async def _add_new_records(
        self, records: Sequence[PatientRecord], reviews: Sequence[NewReview], mode: _Mode
    ) -> None:
        results = await self.db.read(
            lambda tx: count_new_records(tx, records, reviews, self.db.policy, self.db.today())
        )
        await self.db.write(
            lambda tx: write_new(
                tx, records, reviews, results, today=self.db.today(), may_exist=mode.may_exist, is_import=mode.is_import
            )
        )


def _find_next_run(cursor: int, batch_seqs: Sequence[int], *, upto: int) -> _Run:
    """Return the run after the cursor. If the batches are 5, 6 and 9, the runs end at 4, 6, 8 and 9."""
    if not batch_seqs:
        return _Run(upto, is_import=False)
    if batch_seqs[0] > cursor + 1:
        return _Run(min(batch_seqs[0] - 1, upto), is_import=False)
    consecutive = [seq for position, seq in enumerate(batch_seqs, start=cursor + 1) if seq == position]
    return _Run(min(consecutive[-1], upto), is_import=True)
