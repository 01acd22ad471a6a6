"""Keep a large import from delaying the alerts and reminders for the records that pharmacies send today.

The projection reads messages in the order of their sequence numbers, and an import puts thousands of batches into that line. So
the records that arrive behind those batches are read out of turn. A patient can be counted only with a whole history, so their
patients' imported records are read with them.

Nothing is skipped: the projection later passes all of these records in order, and finds them stored.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from handlers.patients.lookup import load_patient_lookup
from handlers.reviews.backlog import Backlog
from handlers.reviews.projection import read_patient_record
from store.contract import Row, Transaction
from store.fill_rows import read_fill_key
from store.history import fills
from store.patients import proposals
from store.patients.patients import KEY_DIGITS
from store.reviews import imported_history, projection_progress, spans
from store.reviews.projection_progress import Page
from store.reviews.spans import Position

_RECORDS_MAX = 100
"""Each birth date costs an index search in every unread batch, and a state's import has about 10,000 batches."""


class WholeHistories(NamedTuple):
    """Some of today's records, and whatever the unread batches have for their patients."""

    backlog: Backlog
    """All of those records, ready to be stored."""
    patient_keys: set[str]
    """The patients of today's records, whom the caller marks for a recount. That also covers their related keys."""


async def load_next_records(tx: Transaction, start: Position, *, upto: int) -> tuple[Sequence[Row], Position]:
    """Return the next records that pharmacies have sent in the messages through ``upto``, and the position after them."""
    seq = await imported_history.find_next_submission(tx, first=start.seq, upto=upto)
    if seq is None:
        return (), max(start, Position(upto + 1))
    last_seq = await _find_end_before_next_batch(tx, after_seq=seq, through_seq=upto)
    span = await spans.next_span(tx, max(start, Position(seq)), upto=last_seq, limit=_RECORDS_MAX)
    return (await projection_progress.load_page(tx, span)).records, span.end


async def _find_end_before_next_batch(tx: Transaction, *, after_seq: int, through_seq: int) -> int:
    """Return the last message of a range that can be read without running into a batch of an import."""
    batch_seqs = await imported_history.load_batch_seqs(tx, after=after_seq, limit=1)
    return min(through_seq, batch_seqs[0] - 1) if batch_seqs else through_seq


async def load_whole_histories(tx: Transaction, rows: Sequence[Row], *, after: int, upto: int) -> WholeHistories:
    """Add to today's rows their patients' imported records, from the batches between the messages ``after`` and ``upto``."""
    own_birth_dates = _map_birth_dates(rows)
    related_birth_dates = await _load_related_birth_dates(tx, own_birth_dates)
    keys = own_birth_dates.keys() | related_birth_dates.keys()
    # Unread records can be found only by birth date, so these include strangers.
    birth_dates = {*own_birth_dates.values(), *related_birth_dates.values()}
    imported = await imported_history.load_by_birth_dates(tx, birth_dates, after=after, upto=upto)
    needed = [row for row in imported if _may_concern(row, keys)]
    return WholeHistories(_build_backlog([*needed, *rows], through_seq=upto), patient_keys=set(own_birth_dates))


def _may_concern(row: Row, patient_keys: Collection[str]) -> bool:
    """Return whether a record is one of these patients', or may have been before an import corrected its name."""
    was_changed = row["revision"] > 1
    return was_changed or read_patient_record(row).patient_key in patient_keys


def _build_backlog(rows: Iterable[Row], *, through_seq: int) -> Backlog:
    """Return the records as the projection takes them, each fill once."""
    rows_by_fill = {read_fill_key(row): row for row in rows}
    backlog = Backlog(through_seq)
    backlog.add(Page(upto=through_seq, records=list(rows_by_fill.values()), reviews=(), late=()))
    return backlog


async def _load_related_birth_dates(tx: Transaction, birth_dates: Mapping[str, str]) -> dict[str, str]:
    """Return the birth date of each other key that counts with one of these, because of a merge or a pending match."""
    lookup = await load_patient_lookup(tx, birth_dates)
    partner_ids = await proposals.find_match_partners(tx, lookup.patients)
    other_keys = {patient_id[:KEY_DIGITS] for patient_id in (*lookup.keys, *partner_ids)} - birth_dates.keys()
    rows = await fills.load_all_by_patient_keys(tx, other_keys) if other_keys else ()
    return _map_birth_dates(rows)


def _map_birth_dates(rows: Iterable[Row]) -> dict[str, str]:
    """Return the birth date of each patient key."""
    return {read_patient_record(row).patient_key: row["patient_born_on"] for row in rows}
