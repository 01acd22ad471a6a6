"""Store the overdue days that a dispenser skipped when it resumed reporting (rule 42 in docs/rules.md).

A dispenser, usually a pharmacy, must report every day. The gaps that one message leaves share an open error, which is the
item that the program follows up on until the missing days have been reported.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime

from store.contract import Row, Transaction
from store.dispensing.dispensers import Period
from store.fields import build_from_row, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class Gap:
    """Consecutive days for which a dispenser still owes a submission, although it has reported later days."""

    dispenser: str
    """The dispenser's key in the register."""
    missing_from: date
    """The first missing day."""
    missing_to: date
    """The last missing day."""
    seq: int
    """The message that skipped these days."""
    number: str
    """The dispenser's number at that time. With ``seq``, it identifies the open error."""

    @property
    def period(self) -> Period:
        """Return the first and the last missing day."""
        return self.missing_from, self.missing_to


async def open_gaps(tx: Transaction, gaps: Sequence[Gap], *, sender: str, reported_on: date) -> None:
    """Store the gaps that one message left for one dispenser, with an open error that follows up on them."""
    for gap in gaps:
        await run_with_attribute_parameters(tx, "reporting_gaps.insert", gap)
    await run_with_attribute_parameters(
        tx, "reporting_gaps.open_error", gaps[0], sender=sender, reported_on=reported_on
    )


async def shrink(tx: Transaction, gap: Gap, remaining: Iterable[Period], *, now: datetime) -> None:
    """Replace a gap with the periods that are still missing. Close its open error if nothing is left."""
    await run_with_attribute_parameters(tx, "reporting_gaps.delete", gap)
    for first_day, last_day in remaining:
        await run_with_attribute_parameters(
            tx, "reporting_gaps.insert", replace(gap, missing_from=first_day, missing_to=last_day)
        )
    await run_with_attribute_parameters(tx, "reporting_gaps.close_error", gap, corrected_at=now)


async def load_for_dispenser(tx: Transaction, dispenser: str) -> Sequence[Gap]:
    """Return the gaps of the dispenser with this key, oldest first."""
    return _read_in_order(await tx.rows("reporting_gaps.of_dispenser", dispenser=dispenser))


async def load_by_number(tx: Transaction, numbers: Collection[str]) -> Mapping[str, Sequence[Gap]]:
    """Return the gaps of the dispensers with these numbers, oldest first."""
    rows_by_number = defaultdict(list)
    for row in await tx.rows("reporting_gaps.of_numbers", numbers=json.dumps(sorted(numbers))):
        requested_number = row["asked"]
        rows_by_number[requested_number].append(row)
    return {number: _read_in_order(rows) for number, rows in rows_by_number.items()}


async def load_for_error(tx: Transaction, seq: int, number: str) -> Sequence[Gap]:
    """Return the gaps of one open error, oldest first. They stay when an administrator closes the error."""
    return _read_in_order(await tx.rows("reporting_gaps.of_error", seq=seq, number=number))


def _read_in_order(rows: Iterable[Row]) -> list[Gap]:
    return sorted((build_from_row(Gap, row) for row in rows), key=lambda gap: gap.missing_from)
