"""Find and void the imported fills that are missing from a later extract (rule 130).

An extract is imported in batches, each of which is a message with a sequence number (``seq``). A fill carries the time
and the message (a ``MessageStamp``) of the last extract that contained it, so the database knows what an extract lacks,
however many runs it took to import.

Fills are read in pages of whole messages, which keeps each transaction short.

The stored time of an extract is moved back by centuries (``backdate_extract_time``), so that it sorts before everything
that pharmacies send.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import date, datetime
from typing import Final, Literal, NamedTuple

from messages.import_ import (
    ComparedFills,
    ImportComparison,
    ImportFillsFinished,
    ImportWithdrawal,
    PharmacyMonth,
    WithdrawnFills,
)
from store.contract import Row, Transaction, parse_timestamp
from store.dispensing import dispensations, dispensers
from store.dispensing.dispensers import Dispenser
from store.dispensing.extracts import backdate_extract_time, restore_real_time
from store.dispensing.order import MessageStamp
from store.fill_rows import read_fill_key

_PAGE_ROWS: Final = 10_000
"""The size of a page is limited because other writers wait while it is read."""


class _Page(NamedTuple):
    """The records of the messages up to ``to_seq``."""

    to_seq: int
    is_last: bool

    @property
    def next_seq(self) -> int | None:
        """The ``after_seq`` with which to request the next page, or None if there is none."""
        return None if self.is_last else self.to_seq


_Age = Literal["older", "same", "newer"]


class _Extract(NamedTuple):
    """The extract with which the stored fills are compared."""

    reported_at: str
    batch_seqs: frozenset[int]
    """These are given only for an extract that has no time of its own. It is then recognized by its batches."""
    last_batch_seq: int

    def classify(self, group: Row) -> _Age:
        """Return whether the last extract that contained a group of fills is this one, an older one or a newer one."""
        stored_by = MessageStamp(group["said_at"], group["seq"])
        repeated_by = MessageStamp(group["confirmed_at"], group["confirmed_seq"])
        last_message = max(stored_by, repeated_by)
        is_same = last_message.seq in self.batch_seqs if self.batch_seqs else last_message.at == self.reported_at
        if is_same:
            return "same"
        return "older" if last_message < MessageStamp(self.reported_at, self.last_batch_seq) else "newer"


async def add_extract(tx: Transaction, reported_at: str) -> None:
    """Record that fills of this extract were imported."""
    await tx.run("snapshots.add_extract", said_at=reported_at)


async def find_newest_extract_time(tx: Transaction) -> datetime | None:
    """Return when the newest imported extract was made, or None if no fills were ever imported."""
    row = await tx.row("snapshots.newest_extract")
    return parse_timestamp(restore_real_time(row["said_at"])) if row else None


async def finish_run(tx: Transaction, run: ImportFillsFinished) -> int:
    """Store a run's counts, and return how many rejected rows of its extract are still to be corrected."""
    reported_at = backdate_extract_time(run.extracted_at)
    await tx.run("snapshots.put_run", said_at=reported_at, run=run.run, rejected_rows=run.rejected - run.corrected)
    return max(sum(row["rejected_rows"] for row in await tx.rows("snapshots.runs", said_at=reported_at)), 0)


async def compare_extract(tx: Transaction, request: ImportComparison, *, seq: int) -> ComparedFills:
    """Count the imported fills of the next page by whether this extract, an older one or a newer one last contained them.

    Active fills that only older extracts contained are the missing ones. ``seq`` is the request's own message.
    """
    # Only messages before ``before_seq`` are compared. By default, those are all messages before this request.
    page = await _find_page(tx, request.after_seq, request.before_seq or seq)
    rows = await tx.rows(
        "snapshots.imported",
        after_seq=request.after_seq,
        to_seq=page.to_seq,
        first_on=min(period.first_on for period in request.periods),
        last_on=max(period.last_on for period in request.periods),
    )
    batch_seqs = frozenset(request.batch_seqs)
    extract = _Extract(backdate_extract_time(request.extracted_at), batch_seqs, max(batch_seqs, default=0))
    active = defaultdict[_Age, list[Row]](list)
    voided = defaultdict[_Age, list[Row]](list)
    for group in _select_requested_rows(rows, request):
        groups_by_age = active if group["state"] == "active" else voided
        groups_by_age[extract.classify(group)].append(group)
    missing, present = active["older"], [*active["same"], *active["newer"]]
    return ComparedFills(
        older=_count_fills(missing),
        same=_count_fills(active["same"]),
        newer=_count_fills(active["newer"]),
        withdrawn_later=_count_fills(voided["newer"]),
        pharmacy_months=await _count_pharmacy_months(tx, missing, present) if request.by_pharmacy else (),
        next_seq=page.next_seq,
    )


def _count_fills(groups: Sequence[Row]) -> int:
    return sum(group["fills"] for group in groups)


async def _count_pharmacy_months(
    tx: Transaction, missing_rows: Sequence[Row], present_rows: Sequence[Row]
) -> tuple[PharmacyMonth, ...]:
    numbers = {row["dispenser"] for row in (*missing_rows, *present_rows)}
    register = await dispensers.load_by_number(tx, numbers) or {}
    missing = _group_by_pharmacy_month(missing_rows, register)
    present = _group_by_pharmacy_month(present_rows, register)
    return tuple(
        PharmacyMonth(
            dispenser=dispenser,
            month=month,
            missing=_count_fills(missing[dispenser, month]),
            present=_count_fills(present[dispenser, month]),
            last_missing_on=_find_last_day(missing[dispenser, month]),
            last_present_on=_find_last_day(present[dispenser, month]),
        )
        for dispenser, month in sorted({*missing, *present})
    )


def _group_by_pharmacy_month(
    rows: Sequence[Row], register: Mapping[str, Dispenser]
) -> defaultdict[tuple[str, str], list[Row]]:
    """Group rows by pharmacy and month. A registered pharmacy is the same under each of its numbers."""
    groups = defaultdict[tuple[str, str], list[Row]](list)
    for row in rows:
        pharmacy = register.get(row["dispenser"])
        number = pharmacy.numbers[0] if pharmacy else row["dispenser"]  # The first is its DEA number, if it has one.
        month = row["filled_on"][: len("YYYY-MM")]
        groups[number, month].append(row)
    return groups


def _find_last_day(rows: Sequence[Row]) -> date | None:
    return date.fromisoformat(max(row["filled_on"] for row in rows)) if rows else None


def _select_requested_rows(rows: Sequence[Row], request: ImportComparison) -> Iterator[Row]:
    """Return the rows in the requested periods and, if the request names any, of the requested pharmacies."""
    periods = [(period.first_on.isoformat(), period.last_on.isoformat()) for period in request.periods]
    all_days = {row["filled_on"] for row in rows}
    days = {day for day in all_days if any(first <= day <= last for first, last in periods)}
    numbers = set(request.dispensers)
    return (row for row in rows if row["filled_on"] in days and (not numbers or row["dispenser"] in numbers))


async def withdraw_missing(tx: Transaction, request: ImportWithdrawal, *, now: datetime, seq: int) -> WithdrawnFills:
    """Void the next active fills of the period that only older extracts have contained."""
    page = await _find_page(tx, request.after_seq, seq)
    reported_at = backdate_extract_time(request.extracted_at)
    rows = await tx.rows(
        "snapshots.older",
        after_seq=request.after_seq,
        to_seq=page.to_seq,
        first_on=request.period.first_on,
        last_on=request.period.last_on,
        said_at=reported_at,
        limit=request.limit,
    )
    keys = [read_fill_key(row) for row in rows]
    withdrawn = 0
    # Read them again under their locks, because a pharmacy may just have sent one.
    current_versions = await dispensations.lock_last_versions(tx, keys)
    for key, version in current_versions.items():
        # ``version.said.at`` is the time of the last extract or submission that contained the fill.
        if version.is_active and version.said.at < reported_at:
            await dispensations.void_stored(tx, key, MessageStamp(reported_at, seq), now=now)
            withdrawn += 1
    # If the limit was reached, the last message may have more fills, so the next request starts with it again.
    next_seq = rows[-1]["seq"] - 1 if len(rows) == request.limit else page.next_seq
    return WithdrawnFills(withdrawn=withdrawn, next_seq=next_seq)


async def _find_page(tx: Transaction, after_seq: int, before_seq: int) -> _Page:
    row = await tx.row("snapshots.page_end", after_seq=after_seq, before_seq=before_seq, page_rows=_PAGE_ROWS)
    return _Page(before_seq - 1, is_last=True) if row is None else _Page(row["seq"], is_last=False)
