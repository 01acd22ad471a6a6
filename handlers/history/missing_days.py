"""Tell the reader of a patient report which days the patient's pharmacies have not reported (rule 42)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from handlers.dispensing.coverage import (
    MissingPeriod,
    find_last_day_before,
    find_last_reported_day,
    find_missing_periods,
    summarize_periods,
)
from handlers.dispensing.deadlines import compute_overdue_cutoff, find_overdue_periods
from handlers.program.policy import Policy
from messages.history import Period
from messages.history_report import Caution, Pharmacy
from store.contract import Transaction
from store.dispensing import dispensers


@dataclass(frozen=True, slots=True)
class MissingDays:
    """The effect of missing days on a patient report."""

    pharmacies: Mapping[str, Pharmacy]
    """The report's pharmacies by number. For one with a gap, ``reported_to`` is the day before it."""
    cautions: tuple[Caution, ...]
    """One caution for each pharmacy with overdue days."""


async def check_reported_days(
    tx: Transaction, pharmacies: Mapping[str, Pharmacy], period: Period, today: date, policy: Policy
) -> MissingDays:
    """Find the days of the report's period that its pharmacies have not reported, and warn of the overdue ones."""
    histories = await dispensers.load_incomplete(tx, pharmacies, compute_overdue_cutoff("pharmacy", today, policy))
    updated = {number: pharmacy.model_copy(update={"overdue_days": 0}) for number, pharmacy in pharmacies.items()}
    cautions: dict[str, Caution] = {}
    for number, history in histories.items():
        pharmacy = pharmacies[number]
        overdue = _select_overlapping(find_overdue_periods(history, today, policy), period)
        changes: dict[str, object] = {"overdue_days": sum(len(missing.days) for missing in overdue)}
        last_reported_on = pharmacy.reported_to and max(
            pharmacy.reported_to, find_last_reported_day(history, today, policy)
        )
        changes["reported_to"] = last_reported_on
        # A skipped day is not presented as reported, even before its deadline has passed.
        if skipped := _select_overlapping(find_missing_periods(history, history.covered_to, policy), period):
            changes |= {
                "reported_to": find_last_day_before(history, skipped[0], policy),
                "resumed_to": last_reported_on,
            }
        updated[number] = pharmacy.model_copy(update=changes)
        if overdue:
            cautions.setdefault(history.dispenser, _write_caution(pharmacy, overdue))
    return MissingDays(updated, tuple(cautions.values()))


def _select_overlapping(missing: Sequence[MissingPeriod], period: Period) -> list[MissingPeriod]:
    return [one for one in missing if one.days[0] <= period.to_on and one.days[-1] >= period.from_on]


def _write_caution(pharmacy: Pharmacy, overdue: Sequence[MissingPeriod]) -> Caution:
    dates = summarize_periods(overdue)
    text = f"{pharmacy.name} has not reported for {dates}. Any fills from those dates are not included in this report."
    return Caution(code="missing_days", text=text)
