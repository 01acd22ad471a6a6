"""Store the days on which each dispenser has an accepted record that was filled or sold (rule 42)."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from store.contract import Transaction

WEEKS_COMPARED: Final = 8
"""Whether a Saturday or Sunday is owed depends on this many earlier ones. docs/warnings.md compares other numbers."""


async def add(tx: Transaction, fills: Mapping[tuple[str, date], int]) -> None:
    """Store days with records, by dispenser and day, and add the numbers of their newly stored fills."""
    # Concurrent transactions lock the rows in the same order, so they cannot deadlock.
    days = [(dispenser, day.isoformat(), count) for (dispenser, day), count in sorted(fills.items())]
    if days:
        await tx.run("reported_days.add", fills=json.dumps(days))


async def load_fills(tx: Transaction, periods: Iterable[tuple[str, date, date]]) -> dict[str, dict[date, int]]:
    """Return each dispenser's days with records, and their numbers of fills. A period is a dispenser and two days."""
    asked = [(dispenser, first_day.isoformat(), last_day.isoformat()) for dispenser, first_day, last_day in periods]
    fills: dict[str, dict[date, int]] = defaultdict(dict)
    for row in await tx.rows("reported_days.between", periods=json.dumps(asked)):
        fills[row["dispenser"]][date.fromisoformat(row["day"])] = row["fills"]
    return fills


async def list_below_share(
    tx: Transaction, period: tuple[date, date], *, earlier_from: date, divisor: int, earlier_min: int, open_on: date
) -> list[str]:
    """Return the open dispensers, except veterinarians, whose fills in a period are below a share of their earlier fills."""
    dates = {"earlier_from": earlier_from, "from_on": period[0], "to_on": period[1], "open_on": open_on}
    days = {name: day.isoformat() for name, day in dates.items()}
    rows = await tx.rows("reported_days.below_share", **days, divisor=divisor, earlier_min=earlier_min)
    return [row["dispenser"] for row in rows]


def add_earlier_weeks(dispenser: str, periods: Iterable[tuple[date, date]]) -> list[tuple[str, date, date]]:
    """Extend periods, which are given in order, by the weeks that their weekends are compared with. Join those that overlap."""
    extended: list[tuple[str, date, date]] = []
    for first_day, last_day in periods:
        from_on = first_day - timedelta(weeks=WEEKS_COMPARED)
        if extended and from_on <= extended[-1][2]:
            _, from_on, _ = extended.pop()
        extended.append((dispenser, from_on, last_day))
    return extended


async def load_rejected_days(tx: Transaction, dispensers: Collection[str]) -> dict[str, set[date]]:
    """Return the days on which each dispenser has a rejected record that still awaits its submitter's correction."""
    days: dict[str, set[date]] = defaultdict(set)
    for row in await tx.rows("reported_days.rejected", dispensers=json.dumps(sorted(dispensers))):
        with suppress(ValueError):  # A rejected record's date may be unreadable.
            days[row["dispenser"]].add(date.fromisoformat(row["filled_on"]))
    return days


async def has_voided_record(tx: Transaction, dispenser: str, day: date) -> bool:
    """Return whether a record that the dispenser filled on this day has been voided."""
    return await tx.row("reported_days.voided", dispenser=dispenser, day=day.isoformat()) is not None
