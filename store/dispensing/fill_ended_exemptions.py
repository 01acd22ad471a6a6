"""End the exemption of a dispenser that had nothing to report, and resume it if the fill that ended it is voided (rule 43).

For example, an exemption is declared through December 31, and a fill on March 10 ends it on March 9. If that fill is voided, it
lasts through December 31 again. If there is another fill on June 5, it lasts only through June 4.
"""

import json
from collections.abc import Collection
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Final

from store.contract import Transaction
from store.fields import build_from_row, run_with_attribute_parameters

_DAY: Final = timedelta(days=1)
LATE_FILL_AGE_MAX: Final = timedelta(days=366)
"""The days after a late fill are owed again for this long."""
_RESUMED_AGE_MAX: Final = 2 * LATE_FILL_AGE_MAX
"""Even such a fill can be voided for a year. Finding the next fill reads all of a dispenser's records, which are few only
while it has not reported for long."""


@dataclass(frozen=True, slots=True)
class _EndedExemption:
    """An exemption that a fill has ended early."""

    no: int
    dispenser: str
    to_on: date
    """Its last day at present."""
    declared_to_on: date
    """The last day that it would have without any fill."""
    ending_fill_on: date
    """The date filled of the fill that ended it."""


async def end(tx: Transaction, dispenser: str, *, dispensed_on: date, filled_on: date) -> None:
    """End the exemptions that include the day on which a fill was handed out (``dispensed_on``), on the day before it.

    ``filled_on`` is the fill's date filled, by which ``resume`` finds it again.
    """
    days = {"dispensed_on": dispensed_on, "to_on": dispensed_on - _DAY, "filled_on": filled_on}
    await run_with_attribute_parameters(tx, "fill_ended_exemptions.end", dispenser=dispenser, **days)


async def resume(tx: Transaction, dispensers: Collection[str], *, today: date) -> set[str]:
    """Extend each exemption whose ending fill was voided up to the next active fill. Return the dispensers that had one."""
    resumed = set()
    for exemption in await _load_with_voided_fill(tx, dispensers, since=today - _RESUMED_AGE_MAX):
        next_fill_on = await _find_next_fill_day(tx, exemption)
        if next_fill_on == exemption.ending_fill_on:  # Another fill of that day is still active.
            continue
        to_on = _compute_resumed_end(exemption, next_fill_on)
        await tx.run("fill_ended_exemptions.resume", no=exemption.no, to_on=to_on, filled_on=next_fill_on)
        resumed.add(exemption.dispenser)
    return resumed


async def _load_with_voided_fill(tx: Transaction, dispensers: Collection[str], *, since: date) -> list[_EndedExemption]:
    keys = json.dumps(sorted(dispensers))
    rows = await tx.rows("fill_ended_exemptions.with_voided_fill", dispensers=keys, since=since)
    return [build_from_row(_EndedExemption, row) for row in rows]


async def _find_next_fill_day(tx: Transaction, exemption: _EndedExemption) -> date | None:
    """Return the first day with an active fill, from the day of the fill that ended the exemption."""
    (row,) = await tx.rows(
        "fill_ended_exemptions.next_fill", dispenser=exemption.dispenser, from_on=exemption.ending_fill_on
    )
    return date.fromisoformat(row["filled_on"]) if row["filled_on"] else None


def _compute_resumed_end(exemption: _EndedExemption, next_fill_on: date | None) -> date:
    """Return the day before the next fill, but never shorten the exemption, or extend it beyond its declared end."""
    if next_fill_on is None:
        return exemption.declared_to_on
    extended_to = max(next_fill_on - _DAY, exemption.to_on)
    return min(extended_to, exemption.declared_to_on)
