"""Read the fills of a patient, a prescriber or a pharmacy, including the very newest ones (rules 88 to 90).

The projection reads messages in the order of their sequence numbers (``seq``). Messages and records that it has not
reached are called unread, and must be searched in other ways:

* Files, lists and imports have a temporary index of their patients by the sound of the name (``unprojected_patients``).
* All other unread messages are scanned by ranges of sequence numbers, called spans.

A late message is one that stored its records after the projection had passed its number. It counts as unread too.

A month is a number such as 202612.
"""

from __future__ import annotations

import json
import sys
from bisect import bisect
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from functools import partial
from itertools import pairwise

from store.contract import Row, Transaction, parse_timestamp
from store.dispensing import unprojected_patients
from store.dispensing.unprojected_patients import ReportedPatientValues
from store.fill_rows import KEY_COLUMNS
from store.reviews.treatments import load_record_months, to_month_number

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
    """Return the rows of the active, indexed records under these patient keys that were filled in a period."""
    return await tx.rows(
        "fills.of_keys",
        keys=json.dumps(sorted(keys)),
        from_month=to_month_number(from_on.isoformat()),
        to_month=to_month_number(to_on.isoformat()),
        from_on=from_on.isoformat(),
        to_on=to_on.isoformat(),
        most=limit,
    )


async def load_all_by_patient_keys(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the rows of all active, indexed records under these patient keys."""
    return await load_by_patient_keys(tx, keys, from_on=date.min, to_on=date.max, limit=sys.maxsize)


async def load_newest_by_variant(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the newest active record of each name variant (spelling and ZIP code) under these patient keys."""
    return await tx.rows("fills.newest", keys=json.dumps(sorted(keys)))


@dataclass(frozen=True, slots=True)
class NpiSearch:
    """How to find a prescriber's records under DEA numbers that no account has."""

    dea_numbers: Collection[str]
    """The numbers that were reported with the prescriber's NPI. Other prescribers may use them too."""
    select_own_rows: Callable[[Sequence[Row]], Awaitable[Sequence[Row]]]
    """Returns the prescriber's records among some candidates."""


async def load_by_prescriber(
    tx: Transaction,
    numbers: Collection[str],
    *,
    from_on: date,
    to_on: date,
    limit: int,
    by_npi: NpiSearch | None = None,
) -> FillSearchResult:
    """Return the active records under a prescriber's DEA numbers and NPI that were filled in a period, newest first."""
    possible_numbers = by_npi.dea_numbers if by_npi else ()
    # Without birth dates, this loads the unread records of all patients.
    unprojected = await load_unprojected(tx, born_on=(), from_on=from_on, to_on=to_on)
    select_rows = partial(_select_prescribed, numbers=numbers, by_npi=by_npi)
    return await load_selected(
        tx, {*numbers, *possible_numbers}, unprojected, select_rows, from_on=from_on, to_on=to_on, limit=limit
    )


async def load_selected(
    tx: Transaction,
    numbers: Collection[str],
    unprojected: FillSearchResult,
    select_rows: Callable[[Sequence[Row]], Awaitable[Sequence[Row]]],
    *,
    from_on: date,
    to_on: date,
    limit: int,
) -> FillSearchResult:
    """Return what ``select_rows`` keeps of the unread records and of those under some prescriber numbers, newest first.

    Whole months are read, newest first, until the limit is reached. The projection's index may still list a record that was
    corrected to another prescriber, so ``select_rows`` must check each row's numbers again.
    """
    period = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
    first_month = to_month_number(period["from_on"])
    last_month = to_month_number(period["to_on"])
    searched_numbers = json.dumps(sorted(numbers))
    rows_by_key = {row[KEY_COLUMNS]: row for row in await select_rows(unprojected.rows)}
    indexed_months = await load_record_months(tx)  # The months that have records, oldest first.
    for month in reversed(indexed_months):
        if not first_month <= month <= last_month:
            continue
        # Unread records of earlier months must not count, or they would displace this month's.
        if sum(to_month_number(row["filled_on"]) > month for row in rows_by_key.values()) >= limit:
            break
        rows = await tx.rows("fills.of_prescriber", month=month, numbers=searched_numbers, **period)
        rows_by_key |= {row[KEY_COLUMNS]: row for row in await select_rows(rows)}
    return FillSearchResult(_sort_newest_first(rows_by_key.values()), complete_to=unprojected.complete_to)


def _sort_newest_first(rows: Iterable[Row]) -> list[Row]:
    """Sort the fills of one day by their keys. PostgreSQL returns them in an order that each revision changes."""
    return sorted(rows, key=get_position, reverse=True)


def get_position(row: Row) -> Position:
    """Return a fill's place in a list that is sorted by date."""
    return row["filled_on"], *row[KEY_COLUMNS]


async def _select_prescribed(rows: Sequence[Row], numbers: Collection[str], by_npi: NpiSearch | None) -> list[Row]:
    """Return the prescriber's records among these."""
    own_rows = []
    candidates = []
    for row in rows:
        if _read_prescriber_number(row) in numbers:
            own_rows.append(row)
        elif by_npi and (
            _read_prescriber_number(row) in by_npi.dea_numbers or row["prescriber_npi"].strip() in numbers
        ):
            candidates.append(row)
    if by_npi and candidates:
        own_rows += await by_npi.select_own_rows(candidates)
    return own_rows


def _read_prescriber_number(row: Row) -> str:
    return str(row["prescriber_dea"].strip().upper() or row["prescriber_npi"].strip())


async def load_by_dispenser(
    tx: Transaction, dispenser: str, *, from_on: date, to_on: date, limit: int
) -> FillSearchResult:
    """Return the newest active records of a pharmacy that were filled between two days."""
    period = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
    rows = await tx.rows("fills.of_dispenser", dispenser=dispenser, **period, most=limit)
    return FillSearchResult(_sort_newest_first(rows), complete_to=None)


async def load_unprojected(
    tx: Transaction, born_on: Collection[str], *, from_on: date, to_on: date
) -> FillSearchResult:
    """Return the active, unread records of the people who were born on one of these days, or of everybody if none is given.

    Call this before reading the projection's tables. On PostgreSQL the projection may advance in between, and in the other
    order both reads could miss a record.
    """
    rows: list[Row] = []
    if born_on:
        scope = await find_unprojected_scope(tx)
        first_omitted_seq = scope.missing
        for day in sorted(set(born_on)):
            rows += await load_by_birth_date(tx, scope, day, from_on=from_on, to_on=to_on)
    else:
        after_seq, last_seq, first_omitted_seq = await _find_oldest_unread_range(tx, await _load_progress(tx))
        rows += await tx.rows(
            "fills.unread", after=after_seq, upto=last_seq, from_on=from_on.isoformat(), to_on=to_on.isoformat()
        )
    return FillSearchResult(rows, complete_to=await received_at(tx, first_omitted_seq))


async def received_at(tx: Transaction, seq: int | None) -> datetime | None:
    """Return when the message with this sequence number was received, or None if there is no such message."""
    message = await tx.row("fills.received_at", seq=seq) if seq else None
    return parse_timestamp(message["received_at"]) if message else None


@dataclass(frozen=True, slots=True)
class UnprojectedScope:
    """The unread messages that a search covers."""

    seqs: Sequence[int] = ()
    """The messages whose patients are in the temporary index."""
    spans: Sequence[tuple[int, int]] = ()
    """The first and last sequence number of each range of other messages. It is empty if nothing is unread."""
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
    return await tx.rows(
        "unread.born_on", born_on=born_on, **messages, from_on=from_on.isoformat(), to_on=to_on.isoformat()
    )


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
        spans = _exclude_messages(seqs, spans)
    indexed_patients = await unprojected_patients.load_by_sound(tx, seqs, sound) if seqs else []
    scanned_rows = await tx.rows("unread.persons", spans=json.dumps(spans)) if spans else ()
    return [*indexed_patients, *map(tuple, scanned_rows)]


async def load_all_patients(tx: Transaction, scope: UnprojectedScope) -> set[ReportedPatientValues] | None:
    """Return all patients in these unread messages, or None if the messages have more than ``UNREAD_MAX`` records."""
    spans = json.dumps([*scope.spans, *((seq, seq) for seq in scope.seqs)])
    if await _has_more_records(tx, spans, limit=UNREAD_MAX):
        return None
    return {tuple(row) for row in await tx.rows("unread.persons", spans=spans)}


async def _has_more_records(tx: Transaction, spans_json: str, *, limit: int) -> bool:
    return await tx.row("unread.beyond", spans=spans_json, most=limit) is not None


async def find_unprojected_scope(tx: Transaction, *, attempts: int = 3) -> UnprojectedScope:
    """Return the unread messages that a search must cover. The result stays valid even if the projection advances.

    If there are too many, it covers only the oldest. The count is tried up to ``attempts`` times if concurrent writes disturb it.
    """
    progress = await _load_progress(tx)
    if progress["late_seq"] is None and progress["unread_seq"] is None:
        return UnprojectedScope(missing=progress["unkeyed_seq"])
    first_seq = min(filter(None, (progress["unkeyed_seq"], progress["late_seq"], progress["unread_seq"])))
    indexed_seqs = await unprojected_patients.load_message_seqs(tx, limit=SEARCHED_MAX + 1)
    late_seqs = {row["seq"] for row in await tx.rows("unread.late")} if progress["late_seq"] else set()
    spans = [(seq, seq) for seq in late_seqs]
    # The last span has no end, because on PostgreSQL a concurrent revision may give a record a newer sequence number.
    spans.append((progress["passed_seq"] + 1, sys.maxsize - 1))
    spans = _exclude_messages(indexed_seqs, spans)
    spans = await _split_at_gaps(tx, spans, progress)
    if len(indexed_seqs) <= SEARCHED_MAX and not await _has_more_records(tx, json.dumps(spans), limit=SEARCHED_MAX):
        return UnprojectedScope(seqs=indexed_seqs, spans=spans, missing=progress["unkeyed_seq"], first=first_seq)
    # On PostgreSQL, a file may have been stored or projected between these statements. Its records then counted as single ones.
    if attempts > 1 and await _has_changed(tx, progress, indexed_seqs):
        return await find_unprojected_scope(tx, attempts=attempts - 1)
    after_seq, last_seq, first_omitted_seq = await _find_oldest_unread_range(tx, progress)
    return UnprojectedScope(seqs=(), spans=[(after_seq + 1, last_seq)], missing=first_omitted_seq, first=first_seq)


async def _has_changed(tx: Transaction, progress: Row, indexed_seqs: list[int]) -> bool:
    """Return whether the projection has advanced, or the temporary index has changed, since these were read."""
    current_progress = await _load_progress(tx)
    if current_progress["passed_seq"] != progress["passed_seq"]:
        return True
    return await unprojected_patients.load_message_seqs(tx, limit=SEARCHED_MAX + 1) != indexed_seqs


def _exclude_messages(seqs: Sequence[int], spans: Sequence[tuple[int, int]]) -> list[tuple[int, int]]:
    """Cut sorted sequence numbers out of spans. For example, cutting 5 out of (1, 9) leaves (1, 4) and (6, 9)."""
    remaining = []
    for first, last in spans:
        excluded = seqs[bisect(seqs, first - 1) : bisect(seqs, last)]
        for before, after in pairwise([first - 1, *excluded, last + 1]):
            if after - before > 1:
                remaining.append((before + 1, after - 1))
    return remaining


async def _split_at_gaps(tx: Transaction, spans: Sequence[tuple[int, int]], progress: Row) -> list[tuple[int, int]]:
    """Give each gap in the sequence numbers its own span.

    A gap may belong to a file that another transaction is still storing. The statements skip a span without a visible message.
    """
    boundaries = {progress["newest_seq"] + 1}
    for gap in await tx.rows("unread.gaps", after=progress["passed_seq"]):
        boundaries.update((gap["first"], gap["last"] + 1))
    starts = sorted(boundaries)
    split_spans = []
    for first, last in spans:
        inner_starts = starts[bisect(starts, first) : bisect(starts, last)]
        for start, next_start in pairwise([first, *inner_starts, last + 1]):
            split_spans.append((start, next_start - 1))
    return split_spans


async def _find_oldest_unread_range(tx: Transaction, progress: Row) -> tuple[int, int, int | None]:
    """Return the range of the oldest unread messages that have at most ``UNREAD_MAX`` records together.

    The result is the sequence number before the range, the last one in it, and the first message that is left out, if any.
    """
    after_seq = progress["passed_seq"]
    last_seq = progress["newest_seq"]
    first_omitted_seq = progress["unkeyed_seq"] or progress["late_seq"]
    if overflow := await tx.row("stream.page_end", after=after_seq, upto=last_seq, most=UNREAD_MAX):
        last_seq = overflow["seq"] - 1
        first_omitted_seq = first_omitted_seq or overflow["seq"]
    return after_seq, last_seq, first_omitted_seq


async def _load_progress(tx: Transaction) -> Row:
    """Return a row of sequence numbers that say how far the projection has come. The last three may be None.

    * ``passed_seq``: the last message that it has read.
    * ``newest_seq``: the newest message.
    * ``unread_seq``: the first later message that may have records.
    * ``late_seq``: the first late message.
    * ``unkeyed_seq``: the first message with records, as long as patient keys are being recomputed after an upgrade.
    """
    (progress,) = await tx.rows("fills.unread_messages")  # The migration creates the row.
    return progress
