"""Tell the reader of a patient report which days the patient's pharmacies have skipped (rule 42 in docs/rules.md)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta

from handlers.program.dates import describe_periods
from messages.history import Period
from messages.history_report import Caution, Pharmacy
from store.contract import Transaction
from store.dispensing import reporting_gaps
from store.dispensing.reporting_gaps import Gap


@dataclass(frozen=True, slots=True)
class MissingDays:
    """The effect of reporting gaps on a patient report."""

    pharmacies: Mapping[str, Pharmacy]
    """The report's pharmacies by number. For one with a gap, ``reported_to`` is the day before it."""
    cautions: tuple[Caution, ...]
    """One caution for each pharmacy with a gap."""


async def find_missing_days(tx: Transaction, pharmacies: Mapping[str, Pharmacy], period: Period) -> MissingDays:
    """Find the gaps of these pharmacies that overlap the report's period."""
    gaps_by_number = await reporting_gaps.load_by_number(tx, pharmacies)
    updated = dict(pharmacies)
    cautions: dict[str, Caution] = {}
    for number, pharmacy in pharmacies.items():
        gaps = [gap for gap in gaps_by_number.get(number, ()) if _overlaps(gap, period)]
        if not gaps:
            continue
        cautions.setdefault(gaps[0].dispenser, _write_caution(pharmacy, gaps))
        complete_to = gaps[0].missing_from - timedelta(days=1)
        updated[number] = pharmacy.model_copy(update={"reported_to": complete_to, "resumed_to": pharmacy.reported_to})
    return MissingDays(updated, tuple(cautions.values()))


def _overlaps(gap: Gap, period: Period) -> bool:
    return gap.missing_from <= period.to_on and gap.missing_to >= period.from_on


def _write_caution(pharmacy: Pharmacy, gaps: list[Gap]) -> Caution:
    dates = describe_periods(gap.period for gap in gaps)
    text = f"{pharmacy.name} has not reported for {dates}. Any fills from those dates are not included in this report."
    return Caution(code="missing_days", text=text)
