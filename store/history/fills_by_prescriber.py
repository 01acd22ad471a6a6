"""Read a prescriber's fills month by month, including those that the projection has not read yet (rules 90, 100)."""

import json
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import date
from functools import partial

from store.contract import Row, Transaction
from store.fill_rows import KEY_COLUMNS
from store.history.fills import FillSearchResult, load_unread_fills, sort_newest_first
from store.reviews.treatments import load_record_months, to_month_number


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
    unprojected = await load_unread_fills(tx, from_on=from_on, to_on=to_on)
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

    Whole months are read until there are at least ``limit`` rows, so the result may have more. The projection's index may still
    list a record that was corrected to another prescriber, so ``select_rows`` must check each row's numbers again.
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
        if _count_newer_rows(rows_by_key.values(), month) >= limit:
            break
        rows = await tx.rows("fills.of_prescriber", month=month, numbers=searched_numbers, **period)
        rows_by_key |= {row[KEY_COLUMNS]: row for row in await select_rows(rows)}
    return FillSearchResult(sort_newest_first(rows_by_key.values()), complete_to=unprojected.complete_to)


def _count_newer_rows(rows: Iterable[Row], month: int) -> int:
    """Count the rows of later months. Unread records of earlier months must not count, or they would displace this month's."""
    return sum(to_month_number(row["filled_on"]) > month for row in rows)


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
