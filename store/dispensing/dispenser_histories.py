"""Load which days dispensers have reported and which they owe, and advance their last reported day (rule 42).

A parameter named ``dispenser`` or ``keys`` takes keys of the register, as in ``dispensers.py``.
"""

import json
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from datetime import date
from typing import NamedTuple

from store.contract import Row, Transaction
from store.dispensing import reported_days, reporting_gaps
from store.dispensing.dispensers import DispenserHistory, Kind, Period, list_closings, load_exemptions
from store.dispensing.reporting_gaps import Gap
from store.fields import build_from_row
from store.paging import SortColumn, paged


class Report(NamedTuple):
    """A dispenser's submission: its number, the last day that it covers, and the day on which it arrived (rule 42)."""

    number: str
    covered_to: str
    reported_on: str


async def record_reports(tx: Transaction, reports: Sequence[Report]) -> None:
    """Advance the day through which each dispenser has reported. Earlier days and unknown numbers are ignored."""
    if reports:
        await tx.run("dispensers.reported", reports=reports)


async def page_overdue(
    tx: Transaction, kind: Kind, *, covered_to: date, page: int = 1000
) -> AsyncIterator[Sequence[DispenserHistory]]:
    """Yield the dispensers of a kind that have gaps, or have reported nothing after a day, page by page (rule 42)."""
    after = {"after_day": SortColumn("covered_to", starts_after=""), "after": SortColumn("dispenser", starts_after="")}
    async for rows in paged(tx, "dispensers.behind", page=page, after=after, kind=kind, covered_to=covered_to):
        yield await read_with_periods(tx, rows)


async def load_histories(
    tx: Transaction, keys: Collection[str], *, with_rejected_days: bool = True
) -> Mapping[str, DispenserHistory]:
    """Return these dispensers by their key, with everything that decides which days they owe."""
    if not keys:
        return {}
    rows = await tx.rows("dispensers.with_keys", dispensers=sorted(keys))
    histories = await read_with_periods(tx, rows, with_rejected_days=with_rejected_days)
    return {history.dispenser: history for history in histories}


async def lock_histories(tx: Transaction, keys: Collection[str]) -> Mapping[str, DispenserHistory]:
    """Do the same as ``load_histories``, but let no other transaction change their gaps until this one ends."""
    if keys:
        await tx.rows("dispensers.lock", dispensers=sorted(keys))
    return await load_histories(tx, keys)


async def lock_history(tx: Transaction, dispenser: str) -> DispenserHistory:
    """Lock and return the history of one registered dispenser."""
    return (await lock_histories(tx, [dispenser]))[dispenser]


async def read_with_periods(
    tx: Transaction, rows: Sequence[Row], *, with_rejected_days: bool = True
) -> Sequence[DispenserHistory]:
    """Build dispensers from rows of the register, and load everything else that decides which days they owe."""
    if not rows:
        return []
    covered_to = {row["dispenser"]: date.fromisoformat(row["covered_to"]) for row in rows}
    keys = list(covered_to)
    zero_reports = await load_zero_periods(tx, keys)
    exemptions = await load_exemptions(tx, keys)
    closed_days = await _load_closed_days(tx, keys)
    gaps = await reporting_gaps.load_for_dispensers(tx, keys)
    fills = await _load_fills_around_open_days(tx, covered_to, gaps)
    rejected_days = await reported_days.load_rejected_days(tx, keys) if with_rejected_days else {}

    def build(row: Row) -> DispenserHistory:
        key = row["dispenser"]
        return build_from_row(
            DispenserHistory,
            row,
            zero_periods=tuple(zero_reports.get(key, ())),
            exemptions=tuple(exemption.period for exemption in exemptions[key]),
            closings=list_closings(exemptions[key]),
            closed_weekdays=closed_days[key].weekdays,
            last_closed_on=closed_days[key].last_closed_on,
            gaps=tuple(gaps[key]),
            fills=fills[key],
            rejected_days=frozenset(rejected_days.get(key, ())),
        )

    return [build(row) for row in rows]


class _ClosedDays(NamedTuple):
    weekdays: tuple[int, ...]
    last_closed_on: date | None


async def _load_closed_days(tx: Transaction, keys: Sequence[str]) -> dict[str, _ClosedDays]:
    closed_days = {}
    for row in await tx.rows("dispensers.closed_weekdays", dispensers=keys):
        last_closed_on = date.fromisoformat(row["last_closed_on"]) if row["last_closed_on"] else None
        closed_days[row["dispenser"]] = _ClosedDays(tuple(json.loads(row["closed_weekdays"])), last_closed_on)
    return closed_days


async def _load_fills_around_open_days(
    tx: Transaction, covered_to: Mapping[str, date], gaps: Mapping[str, Sequence[Gap]]
) -> Mapping[str, Mapping[date, int]]:
    """Return each dispenser's fills by day, for its gaps, the days from its last reported one, and some weeks before each."""
    periods = []
    for key, last_reported_on in covered_to.items():
        open_periods = [*(gap.period for gap in gaps[key]), (last_reported_on, date.max)]
        periods += reported_days.add_earlier_weeks(key, open_periods)
    return await reported_days.load_fills(tx, periods)


async def load_zero_periods(tx: Transaction, dispensers: Collection[str]) -> Mapping[str, Sequence[Period]]:
    """Return the periods of each dispenser's zero reports that come after its last reported day (rule 42)."""
    periods = defaultdict(list)
    for row in await tx.rows("dispensers.zero_periods", dispensers=sorted(dispensers)):
        periods[row["dispenser"]].append(_read_zero_period(row))
    return periods


async def load_zero_periods_between(tx: Transaction, dispenser: str, from_on: date, to_on: date) -> list[Period]:
    """Return the periods of a dispenser's zero reports that include one of these days."""
    days = {"from_on": from_on, "to_on": to_on}
    rows = await tx.rows("dispensers.zero_periods_between", dispenser=dispenser, **days)
    return [_read_zero_period(row) for row in rows]


def _read_zero_period(row: Row) -> Period:
    return date.fromisoformat(row["period_from"]), date.fromisoformat(row["period_to"])
