"""Read the fills of a patient or a pharmacy, including the very newest ones (rules 88 to 90).

The projection indexes the records by patient, message by message in the order of their sequence numbers (``seq``). Messages and
records that it has not reached are called unread, or unprojected, and must be searched in other ways:

* Files, lists and imports have a temporary index of their patients by the sound of the name (``unprojected_patients``).
* All other unread messages are scanned by ranges of sequence numbers, called spans.
"""

import json
import sys
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import date, datetime

from store.contract import Row, Transaction, parse_timestamp
from store.dispensing import unprojected_patients
from store.dispensing.unprojected_patients import ReportedPatientValues
from store.fill_rows import KEY_COLUMNS
from store.history._unread_spans import (
    Progress,
    SeqSpan,
    exclude_messages,
    find_oldest_range,
    find_unread_spans,
    load_progress,
)
from store.reviews.treatments import to_month_number

Position = tuple[str | int, ...]
"""A fill's date filled, followed by its key."""

UNREAD_MAX = 5000
"""The most unread records that are scanned when all patients are needed. This takes about ten milliseconds."""
SEARCHED_MAX = 25_000
"""A search covers at most this many unread files, lists and imports of any size, and this many unread single records."""


@dataclass(frozen=True, slots=True)
class FillSearchResult:
    """The records that a search found."""

    rows: Sequence[Row]
    complete_to: datetime | None
    """None if the result is complete. Otherwise there were too many unread records, and those received later are missing."""


async def load_by_patient_keys(
    tx: Transaction, keys: Collection[str], *, from_on: date, to_on: date, limit: int
) -> Sequence[Row]:
    """Return the rows of the active, indexed records under these patient keys that were filled in a period, oldest first.

    If there are more than ``limit``, the oldest are left out.
    """
    rows = await tx.rows(
        "fills.of_keys",
        keys=sorted(keys),
        from_month=to_month_number(from_on.isoformat()),
        to_month=to_month_number(to_on.isoformat()),
        from_on=from_on,
        to_on=to_on,
        limit=limit,
    )
    return sorted(rows, key=get_position)


async def load_all_by_patient_keys(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the rows of all active, indexed records under these patient keys."""
    return await load_by_patient_keys(tx, keys, from_on=date.min, to_on=date.max, limit=sys.maxsize)


async def load_newest_by_variant(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the newest active record of each name variant (spelling and ZIP code) under these patient keys."""
    return await tx.rows("fills.newest", keys=sorted(keys))


def sort_newest_first(rows: Iterable[Row]) -> list[Row]:
    """Sort by date, and within a day by key. PostgreSQL returns fills in an order that each revision changes."""
    return sorted(rows, key=get_position, reverse=True)


def get_position(row: Row) -> Position:
    """Return a fill's place in a list that is sorted by date."""
    return row["filled_on"], *row[KEY_COLUMNS]


async def load_by_dispenser(
    tx: Transaction, dispenser: str, *, from_on: date, to_on: date, limit: int
) -> FillSearchResult:
    """Return the newest active records of a pharmacy that were filled between two days."""
    period = {"from_on": from_on, "to_on": to_on}
    rows = await tx.rows("fills.of_dispenser", dispenser=dispenser, **period, limit=limit)
    return FillSearchResult(sort_newest_first(rows), complete_to=None)


async def load_unread_fills(tx: Transaction, *, from_on: date, to_on: date) -> FillSearchResult:
    """Return the active, unread records of all patients, or only the oldest if there are more than ``UNREAD_MAX``.

    Call this before reading the projection's tables. On PostgreSQL the projection may advance in between, and in the other
    order both reads could miss a record.
    """
    oldest = await find_oldest_range(tx, await load_progress(tx), limit=UNREAD_MAX)
    period = {"from_on": from_on, "to_on": to_on}
    rows = await tx.rows("fills.unread", after=oldest.after_seq, upto=oldest.last_seq, **period)
    return FillSearchResult(list(rows), complete_to=await received_at(tx, oldest.first_omitted_seq))


async def received_at(tx: Transaction, seq: int | None) -> datetime | None:
    """Return when the message with this sequence number was received, or None if there is no such message."""
    message = await tx.row("fills.received_at", seq=seq) if seq else None
    return parse_timestamp(message["received_at"]) if message else None


@dataclass(frozen=True, slots=True)
class UnprojectedScope:
    """The unread messages that a search covers."""

    seqs: Sequence[int] = ()
    """The messages whose patients are in the temporary index."""
    spans: Sequence[SeqSpan] = ()
    """The ranges of the other messages. It is empty if nothing is unread."""
    missing: int | None = None
    """The first message that the search leaves out, or None if it covers everything."""
    first: int | None = None
    """The oldest unread message."""


async def load_by_birth_date(
    tx: Transaction, scope: UnprojectedScope, born_on: str, *, from_on: date, to_on: date
) -> Sequence[Row]:
    """Return the active records in these unread messages whose patient was born on this day."""
    if not scope.spans:
        return ()
    messages = {"seqs": json.dumps(scope.seqs), "spans": json.dumps(scope.spans)}
    return await tx.rows("unread.born_on", born_on=born_on, **messages, from_on=from_on, to_on=to_on)


async def load_patients_by_sound(
    tx: Transaction, scope: UnprojectedScope, sound: int
) -> Sequence[ReportedPatientValues]:
    """Return the patients in these unread messages whose names have this phonetic code, and possibly others.

    Call this before reading the projection's name variants, because it deletes a file's temporary index after storing them.
    """
    seqs = scope.seqs
    spans = scope.spans
    # On PostgreSQL, another file may have been committed since. A span would scan all of its records.
    if spans and scope.missing is None:
        seqs = sorted({*seqs, *await unprojected_patients.load_message_seqs(tx, limit=SEARCHED_MAX + 1)})
        spans = exclude_messages(seqs, spans)
    indexed_patients = await unprojected_patients.load_by_sound(tx, seqs, sound) if seqs else []
    scanned_rows = await tx.rows("unread.persons", spans=spans) if spans else ()
    return [*indexed_patients, *map(tuple, scanned_rows)]


async def load_all_patients(tx: Transaction, scope: UnprojectedScope) -> set[ReportedPatientValues] | None:
    """Return all patients in these unread messages, or None if the messages have more than ``UNREAD_MAX`` records."""
    spans = json.dumps([*scope.spans, *((seq, seq) for seq in scope.seqs)])
    if await _has_more_records(tx, spans, limit=UNREAD_MAX):
        return None
    return {tuple(row) for row in await tx.rows("unread.persons", spans=spans)}


async def _has_more_records(tx: Transaction, spans_json: str, *, limit: int) -> bool:
    return await tx.row("unread.beyond", spans=spans_json, limit=limit) is not None


async def find_unprojected_scope(tx: Transaction, *, attempts: int = 3) -> UnprojectedScope:
    """Return the unread messages that a search must cover. The result stays valid even if the projection advances.

    If there are too many, it covers only the oldest. The count is tried up to ``attempts`` times if concurrent writes disturb it.
    """
    progress = await load_progress(tx)
    if progress.late_seq is None and progress.unread_seq is None:
        return UnprojectedScope(missing=progress.unkeyed_seq)
    first_seq = min(filter(None, (progress.unkeyed_seq, progress.late_seq, progress.unread_seq)))
    indexed_seqs = await unprojected_patients.load_message_seqs(tx, limit=SEARCHED_MAX + 1)
    spans = await find_unread_spans(tx, progress, excluded_seqs=indexed_seqs)
    if await _fits_one_search(tx, indexed_seqs, spans):
        return UnprojectedScope(seqs=indexed_seqs, spans=spans, missing=progress.unkeyed_seq, first=first_seq)
    # On PostgreSQL, a file may have been stored or projected between these statements. Its records then counted as single ones.
    if attempts > 1 and await _has_changed(tx, progress, indexed_seqs):
        return await find_unprojected_scope(tx, attempts=attempts - 1)
    oldest = await find_oldest_range(tx, progress, limit=UNREAD_MAX)
    return UnprojectedScope(
        spans=[(oldest.after_seq + 1, oldest.last_seq)], missing=oldest.first_omitted_seq, first=first_seq
    )


async def _fits_one_search(tx: Transaction, indexed_seqs: Sequence[int], spans: Sequence[SeqSpan]) -> bool:
    return len(indexed_seqs) <= SEARCHED_MAX and not await _has_more_records(tx, json.dumps(spans), limit=SEARCHED_MAX)


async def _has_changed(tx: Transaction, progress: Progress, indexed_seqs: list[int]) -> bool:
    """Return whether the projection has advanced, or the temporary index has changed, since these were read."""
    current_progress = await load_progress(tx)
    if current_progress.passed_seq != progress.passed_seq:
        return True
    return await unprojected_patients.load_message_seqs(tx, limit=SEARCHED_MAX + 1) != indexed_seqs
