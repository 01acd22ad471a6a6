"""Find and withdraw the imported fills that a later extract lacks (rule 130).

A fill carries the time of the last extract that contained it. So the store knows what an extract lacks, however many runs brought
it. Fills are read in pages of whole messages, which keeps each transaction short.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import date, datetime
from typing import Final, NamedTuple

from messages.import_ import ComparedFills, ImportComparison, ImportWithdrawal, PharmacyMonth, WithdrawnFills
from store.contract import Row, Transaction
from store.dispensing import dispensations, dispensers
from store.dispensing.dispensers import Dispenser
from store.dispensing.extracts import said_at_of
from store.dispensing.order import Said
from store.fill_rows import read_fill_key

_PAGE_ROWS: Final = 10_000
"""Other writers wait while a page is read."""


class _Page(NamedTuple):
    """The records of the messages up to ``to_seq``."""

    to_seq: int
    is_last: bool

    @property
    def next_seq(self) -> int | None:
        return None if self.is_last else self.to_seq


async def compare(tx: Transaction, asked: ImportComparison, *, seq: int) -> ComparedFills:
    """Count the imported fills of the next page by the extract that last contained them."""
    page = await _page(tx, asked.after_seq, asked.before_seq or seq)
    rows = await tx.rows(
        "snapshots.imported",
        after_seq=asked.after_seq,
        to_seq=page.to_seq,
        first_on=min(period.first_on for period in asked.periods).isoformat(),
        last_on=max(period.last_on for period in asked.periods).isoformat(),
    )
    own_seqs, said_at = set(asked.batch_seqs), said_at_of(asked.extracted_at)
    extract, counts = Said(said_at, max(own_seqs, default=0)), Counter[str]()
    missing_rows: list[Row] = []
    present_rows: list[Row] = []
    for row in _in_scope(rows, asked):
        last = max(Said(row["said_at"], row["seq"]), Said(row["confirmed_at"], row["confirmed_seq"]))
        is_same = last.seq in own_seqs if own_seqs else last.at == said_at
        age = "same" if is_same else "older" if last < extract else "newer"
        if row["state"] == "active":
            counts[age] += row["fills"]
            same_age_rows = missing_rows if age == "older" else present_rows
            same_age_rows.append(row)
        elif age == "newer":
            counts["withdrawn_later"] += row["fills"]
    pharmacy_months = await _count_pharmacy_months(tx, missing_rows, present_rows) if asked.by_pharmacy else ()
    return ComparedFills(**counts, pharmacy_months=pharmacy_months, next_seq=page.next_seq)


async def _count_pharmacy_months(
    tx: Transaction, missing_rows: Sequence[Row], present_rows: Sequence[Row]
) -> tuple[PharmacyMonth, ...]:
    numbers = {row["dispenser"] for row in (*missing_rows, *present_rows)}
    register = await dispensers.by_number(tx, numbers) or {}
    missing = _group_by_pharmacy_month(missing_rows, register)
    present = _group_by_pharmacy_month(present_rows, register)
    return tuple(
        PharmacyMonth(
            dispenser=dispenser,
            month=month,
            missing=sum(row["fills"] for row in missing[dispenser, month]),
            present=sum(row["fills"] for row in present[dispenser, month]),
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
        number = pharmacy.numbers[0] if pharmacy else row["dispenser"]
        groups[number, row["filled_on"][:7]].append(row)
    return groups


def _find_last_day(rows: Sequence[Row]) -> date | None:
    return date.fromisoformat(max(row["filled_on"] for row in rows)) if rows else None


def _in_scope(rows: Sequence[Row], asked: ImportComparison) -> Iterator[Row]:
    periods = [(period.first_on.isoformat(), period.last_on.isoformat()) for period in asked.periods]
    days = {day for day in {row["filled_on"] for row in rows} if any(first <= day <= last for first, last in periods)}
    numbers = set(asked.dispensers)
    return (row for row in rows if row["filled_on"] in days and (not numbers or row["dispenser"] in numbers))


async def withdraw(tx: Transaction, asked: ImportWithdrawal, *, now: datetime, seq: int) -> WithdrawnFills:
    """Void the next active fills of the period that only older extracts have contained."""
    page, said_at = await _page(tx, asked.after_seq, seq), said_at_of(asked.extracted_at)
    rows = await tx.rows(
        "snapshots.older",
        after_seq=asked.after_seq,
        to_seq=page.to_seq,
        first_on=asked.period.first_on.isoformat(),
        last_on=asked.period.last_on.isoformat(),
        said_at=said_at,
        limit=asked.limit,
    )
    identities = [read_fill_key(row) for row in rows]
    withdrawn = 0
    # Read them again under their locks, because a pharmacy may just have sent one.
    for identity, last in (await dispensations.last_versions(tx, identities)).items():
        if last.is_active and last.said.at < said_at:
            await dispensations.void_stored(tx, identity, Said(said_at, seq), now=now)
            withdrawn += 1
    may_have_more = len(rows) == asked.limit
    return WithdrawnFills(withdrawn=withdrawn, next_seq=rows[-1]["seq"] - 1 if may_have_more else page.next_seq)


async def _page(tx: Transaction, after_seq: int, before_seq: int) -> _Page:
    row = await tx.row("snapshots.page_end", after_seq=after_seq, before_seq=before_seq, page_rows=_PAGE_ROWS)
    return _Page(before_seq - 1, is_last=True) if row is None else _Page(row["seq"], is_last=False)
