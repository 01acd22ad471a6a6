"""Store the owed days that a dispenser has skipped, although it has reported later ones (rule 42).

A dispenser's overdue gaps share one open error, through which administrators can dismiss them.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime

from store.contract import Row, Transaction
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
    """The message that skipped these days, or the first days of their open error."""
    number: str
    """The dispenser's number at that time. With ``seq``, it identifies the open error. It is empty if there is none yet."""
    is_dismissed: bool = False
    """Whether an administrator has closed the open error. The days are then missing without any reminder."""

    @property
    def period(self) -> tuple[date, date]:
        """Return the first and the last missing day."""
        return self.missing_from, self.missing_to


async def replace_gaps(
    tx: Transaction, stored: Sequence[Gap], gaps: Sequence[Gap], *, sender: str, today: date, now: datetime
) -> None:
    """Replace one dispenser's gaps. Open the error that they name, and close any that has no gap left."""
    removed = [gap for gap in stored if gap not in gaps]
    for gap in removed:
        await run_with_attribute_parameters(tx, "reporting_gaps.delete", gap)
    for gap in gaps:
        if gap not in stored:
            await run_with_attribute_parameters(tx, "reporting_gaps.insert", gap)
            if gap.number and not gap.is_dismissed:
                await run_with_attribute_parameters(
                    tx, "reporting_gaps.open_error", gap, sender=sender, reported_on=today
                )
    for gap in removed:
        await run_with_attribute_parameters(tx, "reporting_gaps.close_error", gap, corrected_at=now)


async def load_for_dispensers(tx: Transaction, dispensers: Collection[str]) -> Mapping[str, Sequence[Gap]]:
    """Return the gaps of the dispensers with these keys, oldest first."""
    gaps = defaultdict(list)
    for gap in _read_in_order(await tx.rows("reporting_gaps.of_dispensers", dispensers=sorted(dispensers))):
        gaps[gap.dispenser].append(gap)
    return gaps


async def load_for_error(tx: Transaction, seq: int, number: str) -> Sequence[Gap]:
    """Return the gaps of one open error, oldest first. They stay when an administrator closes the error."""
    return _read_in_order(await tx.rows("reporting_gaps.of_error", seq=seq, number=number))


def _read_in_order(rows: Iterable[Row]) -> list[Gap]:
    return sorted((build_from_row(Gap, row) for row in rows), key=lambda gap: gap.missing_from)
