"""Read today's records ahead of an import that the projection has not read yet, together with their patients' imported records.

Nothing is skipped: the projection's cursor passes all of these records again, and finds them stored.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from handlers.patients.keys import KEY_DIGITS
from handlers.patients.lookup import load_patient_lookup
from handlers.reviews.backlog import Backlog
from handlers.reviews.projection import read_patient_record
from store.contract import Row, Transaction
from store.fill_rows import read_fill_key
from store.history import fills
from store.patients import proposals
from store.reviews import imported_history, projection_progress, spans
from store.reviews.projection_progress import Page
from store.reviews.spans import Position

_RECORDS_MAX = 100
"""Each birth date costs an index search in every unread batch, and a state's import has about 10,000 batches."""


class WholeHistories(NamedTuple):
    """Some of today's records, and whatever the unread batches have for their patients."""

    backlog: Backlog
    patient_keys: set[str]


async def load_next_records(tx: Transaction, start: Position, *, upto: int) -> tuple[Sequence[Row], Position]:
    """Return the next records that pharmacies have sent, and the position after them."""
    seq = await imported_history.find_next_submission(tx, first=start.seq, upto=upto)
    if seq is None:
        return (), max(start, Position(upto + 1))
    next_batches = await imported_history.load_batch_seqs(tx, after=seq, limit=1)
    last_seq = min([upto, *(batch_seq - 1 for batch_seq in next_batches)])
    span = await spans.next_span(tx, max(start, Position(seq)), upto=last_seq, limit=_RECORDS_MAX)
    return (await projection_progress.load_page(tx, span)).records, span.end


async def load_whole_histories(tx: Transaction, rows: Sequence[Row], *, after: int, upto: int) -> WholeHistories:
    """Add the imported records of the same patients, from the batches in a range of messages."""
    birth_dates = {read_patient_record(row).patient_key: row["patient_born_on"] for row in rows}
    related_birth_dates = await _load_related_birth_dates(tx, birth_dates)
    keys = birth_dates.keys() | related_birth_dates.keys()
    days = {*birth_dates.values(), *related_birth_dates.values()}
    imported = await imported_history.load_by_birth_dates(tx, days, after=after, upto=upto)
    # An extract that corrected a name has moved the record away from its patient, so every changed record is included.
    needed = (row for row in imported if row["revision"] > 1 or read_patient_record(row).patient_key in keys)
    distinct = {read_fill_key(row): row for row in (*needed, *rows)}
    backlog = Backlog(upto)
    backlog.add(Page(upto=upto, records=list(distinct.values()), reviews=(), late=()))
    return WholeHistories(backlog, set(birth_dates))


async def _load_related_birth_dates(tx: Transaction, birth_dates: Mapping[str, str]) -> dict[str, str]:
    """Return the birth date of each other key that counts with one of these, because of a merge or a pending match."""
    lookup = await load_patient_lookup(tx, birth_dates)
    partner_ids = await proposals.find_match_partners(tx, lookup.patients)
    other_keys = {patient_id[:KEY_DIGITS] for patient_id in (*lookup.keys, *partner_ids)} - birth_dates.keys()
    rows = await fills.load_all_by_patient_keys(tx, other_keys) if other_keys else ()
    return {read_patient_record(row).patient_key: row["patient_born_on"] for row in rows}
