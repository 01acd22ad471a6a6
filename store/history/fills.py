"""Read the dispensed supplies of a patient, also those that the projection has not read yet (rules 88 to 90)."""

from __future__ import annotations

import json
import sys
from bisect import bisect
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from itertools import pairwise

from store.contract import Row, Transaction, as_moment
from store.dispensing import unprojected_patients
from store.dispensing.unprojected_patients import Written
from store.fill_rows import KEY_COLUMNS, RecordKey
from store.reviews.treatments import month_of, months

UNREAD_MAX = 5000
"""So many new records are read for a list of all patients. This takes about ten milliseconds."""
SEARCHED_MAX = 25_000
"""A search covers so many unread files, lists and imports of any size, and so many unread single records."""


@dataclass(frozen=True, slots=True)
class Found:
    """Some records. If there were too many new ones to search, those that came after ``complete_to`` are missing."""

    rows: Sequence[Row]
    complete_to: datetime | None


async def of_keys(tx: Transaction, keys: Collection[str], *, from_on: date, to_on: date, most: int) -> Sequence[Row]:
    """Return the active records under these patient keys that were filled between two days."""
    return await tx.rows(
        "fills.of_keys",
        keys=json.dumps(sorted(keys)),
        from_month=month_of(from_on.isoformat()),
        to_month=month_of(to_on.isoformat()),
        from_on=from_on.isoformat(),
        to_on=to_on.isoformat(),
        most=most,
    )


async def all_of_keys(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the active records of all times under these patient keys."""
    return await of_keys(tx, keys, from_on=date.min, to_on=date.max, most=sys.maxsize)


async def newest(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the newest active record of each written form under these patient keys."""
    return await tx.rows("fills.newest", keys=json.dumps(sorted(keys)))


@dataclass(frozen=True, slots=True)
class NpiSearch:
    """How to find a prescriber's records under DEA numbers that no account has."""

    dea_numbers: Collection[str]
    """The numbers that were reported with the prescriber's NPI. Other prescribers may use them too."""
    select_own_rows: Callable[[Sequence[Row]], Awaitable[Sequence[Row]]]
    """Returns the prescriber's records among some candidates."""


async def of_prescriber(
    tx: Transaction, numbers: Collection[str], *, from_on: date, to_on: date, most: int, by_npi: NpiSearch | None = None
) -> Found:
    """Return the active records under these numbers of a prescriber, the newest months first, until there are ``most``.

    The projection's index finds them. A record that was corrected to another prescriber is still in it for a while.
    """
    span = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
    searched_numbers = json.dumps(sorted({*numbers, *(by_npi.dea_numbers if by_npi else ())}))
    new = await unread(tx, (), from_on=from_on, to_on=to_on)
    found = await _select_prescribed(new.rows, numbers, by_npi)
    for month in reversed(await months(tx)):
        if month_of(span["from_on"]) <= month <= month_of(span["to_on"]) and len(found) < most:
            rows = await tx.rows("fills.of_prescriber", month=month, numbers=searched_numbers, **span)
            found |= await _select_prescribed(rows, numbers, by_npi)
    return Found(sorted(found.values(), key=lambda row: str(row["filled_on"]), reverse=True), new.complete_to)


async def _select_prescribed(
    rows: Sequence[Row], numbers: Collection[str], by_npi: NpiSearch | None
) -> dict[RecordKey, Row]:
    """Return the prescriber's records among these, by their keys."""
    own_rows = []
    candidates = []
    for row in rows:
        if _prescriber(row) in numbers:
            own_rows.append(row)
        elif by_npi and (_prescriber(row) in by_npi.dea_numbers or row["prescriber_npi"].strip() in numbers):
            candidates.append(row)
    if by_npi and candidates:
        own_rows += await by_npi.select_own_rows(candidates)
    return {row[KEY_COLUMNS]: row for row in own_rows}


def _prescriber(row: Row) -> str:
    return str(row["prescriber_dea"].strip().upper() or row["prescriber_npi"].strip())


async def of_dispenser(tx: Transaction, dispenser: str, *, from_on: date, to_on: date, most: int) -> Found:
    """Return the newest active records of a pharmacy that were filled between two days."""
    span = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
    return Found(await tx.rows("fills.of_dispenser", dispenser=dispenser, **span, most=most), None)


async def unread(tx: Transaction, born_on: Collection[str], *, from_on: date, to_on: date) -> Found:
    """Return the active records that the projection has not read yet, of people who were born on one of these days.

    Without a day, it returns the records of all.

    Call this before you read the tables of the projection. On PostgreSQL it may move on meanwhile, and both would lack a record.
    """
    rows: list[Row] = []
    if born_on:
        among = await searched(tx)
        missing = among.missing
        for day in sorted(set(born_on)):
            rows += await of_birth_date(tx, among, day, from_on=from_on, to_on=to_on)
    else:
        passed, upto, missing = await _first_records(tx, await _progress(tx))
        rows += await tx.rows(
            "fills.unread", after=passed, upto=upto, from_on=from_on.isoformat(), to_on=to_on.isoformat()
        )
    return Found(rows, await received_at(tx, missing))


async def received_at(tx: Transaction, seq: int | None) -> datetime | None:
    """Return when a message was received, if one is given."""
    message = await tx.row("fills.received_at", seq=seq) if seq else None
    return as_moment(message["received_at"]) if message else None


@dataclass(frozen=True, slots=True)
class Searched:
    """The unread messages that a search covers, the first one that it leaves out, and the ``first`` of them all.

    The patients of ``seqs`` are in ``unread_persons``. All other messages lie in ``spans``, each with its first and last number.
    There is no span if nothing is unread.
    """

    seqs: Sequence[int] = ()
    spans: Sequence[tuple[int, int]] = ()
    missing: int | None = None
    first: int | None = None


async def of_birth_date(tx: Transaction, among: Searched, born_on: str, *, from_on: date, to_on: date) -> Sequence[Row]:
    """Return the active records of a birth date in these messages."""
    if not among.spans:
        return ()
    where = {"seqs": json.dumps(among.seqs), "spans": json.dumps(among.spans)}
    return await tx.rows(
        "unread.born_on", born_on=born_on, **where, from_on=from_on.isoformat(), to_on=to_on.isoformat()
    )


async def patients_of_sound(tx: Transaction, among: Searched, sound: int) -> Sequence[Written]:
    """Return patients in these messages: all whose names have this sound, and maybe others.

    Call this before you read the written forms that the projection has stored, because it deletes a file's patients afterwards.
    """
    seqs, spans = among.seqs, among.spans
    # On PostgreSQL a file may have been committed since. A span would read it whole.
    if spans and among.missing is None:
        seqs = sorted({*seqs, *await unprojected_patients.messages(tx, most=SEARCHED_MAX + 1)})
        spans = _without(seqs, spans)
    found = await unprojected_patients.of_sound(tx, seqs, sound) if seqs else []
    rows = await tx.rows("unread.persons", spans=json.dumps(spans)) if spans else ()
    return [*found, *map(tuple, rows)]


async def all_patients(tx: Transaction, among: Searched) -> set[Written] | None:
    """Return all patients in these messages, or None if they have more than ``UNREAD_MAX`` records."""
    spans = json.dumps([*among.spans, *((seq, seq) for seq in among.seqs)])
    if await tx.row("unread.beyond", spans=spans, most=UNREAD_MAX):
        return None
    return {tuple(row) for row in await tx.rows("unread.persons", spans=spans)}


async def searched(tx: Transaction, *, looks: int = 3) -> Searched:
    """Return which messages are unread. That stays enough for a whole request, even if the projection moves on."""
    progress = await _progress(tx)
    if progress["late_seq"] is None and progress["unread_seq"] is None:
        return Searched(missing=progress["unkeyed_seq"])
    first = min(filter(None, (progress["unkeyed_seq"], progress["late_seq"], progress["unread_seq"])))
    seqs = await unprojected_patients.messages(tx, most=SEARCHED_MAX + 1)
    late = {row["seq"] for row in await tx.rows("unread.late")} if progress["late_seq"] else set()
    # The last span has no end, because on PostgreSQL a revision may give a record a newer message meanwhile.
    spans = _without(seqs, [*((seq, seq) for seq in late), (progress["passed_seq"] + 1, sys.maxsize - 1)])
    spans = await _with_gaps_apart(tx, spans, progress)
    if len(seqs) <= SEARCHED_MAX and not await tx.row("unread.beyond", spans=json.dumps(spans), most=SEARCHED_MAX):
        return Searched(seqs, spans, progress["unkeyed_seq"], first)
    # On PostgreSQL a file may have been stored or read between these statements. Its records then counted as single ones.
    if looks > 1 and (
        (await _progress(tx))["passed_seq"] != progress["passed_seq"]
        or await unprojected_patients.messages(tx, most=SEARCHED_MAX + 1) != seqs
    ):
        return await searched(tx, looks=looks - 1)
    passed, upto, missing = await _first_records(tx, progress)
    return Searched((), [(passed + 1, upto)], missing, first)


def _without(seqs: Sequence[int], spans: Sequence[tuple[int, int]]) -> list[tuple[int, int]]:
    """Cut messages, which are in order, out of spans."""
    return [
        (before + 1, after - 1)
        for first, last in spans
        for before, after in pairwise([first - 1, *seqs[bisect(seqs, first - 1) : bisect(seqs, last)], last + 1])
        if after - before > 1
    ]


async def _with_gaps_apart(tx: Transaction, spans: Sequence[tuple[int, int]], progress: Row) -> list[tuple[int, int]]:
    """Give the numbers of unfinished messages their own spans, so that statements can skip a file while it is being stored."""
    gaps = await tx.rows("unread.gaps", after=progress["passed_seq"])
    starts = sorted({progress["newest_seq"] + 1, *(one for gap in gaps for one in (gap["first"], gap["last"] + 1))})
    return [
        (start, next_start - 1)
        for first, last in spans
        for start, next_start in pairwise([first, *starts[bisect(starts, first) : bisect(starts, last)], last + 1])
    ]


async def _first_records(tx: Transaction, progress: Row) -> tuple[int, int, int | None]:
    """Return the messages after which and up to which the first unread records came, and the first message that is left out."""
    passed, upto = progress["passed_seq"], progress["newest_seq"]
    missing = progress["unkeyed_seq"] or progress["late_seq"]
    if beyond := await tx.row("stream.page_end", after=passed, upto=upto, most=UNREAD_MAX):
        upto, missing = beyond["seq"] - 1, missing or beyond["seq"]
    return passed, upto, missing


async def _progress(tx: Transaction) -> Row:
    (progress,) = await tx.rows("fills.unread_messages")  # The migration makes the row.
    return progress
