"""Tell the reader of a patient report which days the patient's pharmacies have not reported (rule 42)."""

from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, replace
from datetime import date
from itertools import groupby

from handlers.dispensing.days.coverage import (
    MissingPeriod,
    find_last_day_before,
    find_last_reported_day,
    find_missing_periods,
    is_within,
    iter_days,
    summarize_periods,
)
from handlers.dispensing.days.deadlines import compute_overdue_cutoff, find_overdue_periods
from handlers.program.policy import Policy
from messages.history import Period
from messages.history_report import CAUTION_AGE_MAX, Caution, Pharmacy
from messages.values.typed import format_phone
from store.contract import Transaction
from store.dispensing import dispenser_histories, failed_files
from store.dispensing.dispensers import Dispenser, DispenserHistory


@dataclass(frozen=True, slots=True)
class MissingDays:
    """The effect of missing days on a patient report."""

    pharmacies: Mapping[str, Pharmacy]
    """The report's pharmacies by number. For one with a gap, ``reported_to`` is the day before it."""
    cautions: tuple[Caution, ...]
    """One caution for each pharmacy with recent days that are overdue, or whose records are awaited."""


@dataclass(frozen=True, slots=True)
class _Gaps:
    """What one pharmacy has not reported within a report's period."""

    overdue: Sequence[MissingPeriod]
    """The days whose usual deadline has passed."""
    skipped: Sequence[MissingPeriod]
    """The days before the last reported one. They are not presented as reported, even before their deadline has passed."""
    awaited_days: Set[date]
    """The days whose records were in a file that failed."""

    def list_unknown_periods(self, within: Period) -> tuple[Period, ...]:
        """Return the days of all three kinds, oldest first."""
        missing_days = _collect_days((missing.period for missing in (*self.overdue, *self.skipped)), within)
        runs = _group_into_runs({*self.awaited_days, *missing_days})
        return tuple(Period(from_on=run.days[0], to_on=run.days[-1]) for run in runs)


async def check_reported_days(
    tx: Transaction,
    pharmacies: Mapping[str, Pharmacy],
    period: Period,
    today: date,
    policy: Policy,
    *,
    is_clinical: bool,
    register: Mapping[str, Dispenser],
) -> MissingDays:
    """Find the days of the report's period that its pharmacies have not reported, and warn of the recent ones.

    If a pharmacy has not reported a phone number, a clinical reader gets that of its contact. ``register`` has the
    pharmacies' entries. A pharmacy without one has no missing days.
    """
    cutoff = compute_overdue_cutoff("pharmacy", today, policy)
    entries = {number: register[number] for number in pharmacies if number in register}
    keys = {number: entry.dispenser for number, entry in entries.items() if entry.may_lack_days(cutoff)}
    incomplete = await dispenser_histories.load_histories(tx, set(keys.values()), with_rejected_days=False)
    histories = {number: incomplete[key] for number, key in keys.items()}
    awaited_periods = await failed_files.load_awaited_periods(tx, incomplete.keys())
    updated = {number: pharmacy.model_copy(update={"overdue_days": 0}) for number, pharmacy in pharmacies.items()}
    cautions: dict[str, Caution] = {}
    for number, history in histories.items():
        pharmacy = pharmacies[number]
        # A temporary closing excuses the delay, but the fills from before it are missing all the same.
        with_usual_deadlines = replace(history, closings=())
        gaps = _Gaps(
            overdue=_select_overlapping(find_overdue_periods(with_usual_deadlines, today, policy), period),
            skipped=_select_overlapping(find_missing_periods(history, history.covered_to, policy), period),
            awaited_days=_collect_days(awaited_periods[history.dispenser], period),
        )
        late_periods = _select_overlapping(find_overdue_periods(history, today, policy), period)
        changes = {
            **_choose_reported_dates(pharmacy, history, gaps.skipped, today, policy),
            "overdue_days": sum(len(missing.days) for missing in late_periods),
            "missing_periods": gaps.list_unknown_periods(period) or None,
        }
        updated[number] = pharmacy.model_copy(update=changes)
        phone = pharmacy.phone or (history.contact_phone if is_clinical else "")
        if caution := _write_caution(pharmacy.name, phone, gaps, since=today - CAUTION_AGE_MAX):
            cautions.setdefault(history.dispenser, caution)
    return MissingDays(updated, tuple(cautions.values()))


def _choose_reported_dates(
    pharmacy: Pharmacy, history: DispenserHistory, skipped: Sequence[MissingPeriod], today: date, policy: Policy
) -> dict[str, date | None]:
    """Return the day through which a pharmacy has reported without a gap and, after a gap, the last day that it has reported."""
    last_reported_on = None  # A pharmacy that has reported through its closing has no date, unless it skipped days.
    if pharmacy.reported_to is not None:
        last_reported_on = max(pharmacy.reported_to, find_last_reported_day(history, today, policy))
    if not skipped:
        return {"reported_to": last_reported_on}
    return {
        "reported_to": find_last_day_before(history, skipped[0], policy),
        "resumed_to": last_reported_on or history.covered_to,
    }


def _select_overlapping(missing: Sequence[MissingPeriod], period: Period) -> list[MissingPeriod]:
    return [gap for gap in missing if gap.days[0] <= period.to_on and gap.days[-1] >= period.from_on]


def _collect_days(periods: Iterable[tuple[date, date]], within: Period) -> set[date]:
    return {day for first, last in periods for day in iter_days(max(first, within.from_on), min(last, within.to_on))}


def _group_into_runs(days: Iterable[date]) -> list[MissingPeriod]:
    """Return the runs of consecutive days, oldest first."""
    runs = groupby(enumerate(sorted(days)), lambda numbered: numbered[1].toordinal() - numbered[0])
    return [MissingPeriod([day for _, day in run]) for _, run in runs]


def _write_caution(name: str, phone: str, gaps: _Gaps, *, since: date) -> Caution | None:
    """Return the caution about the days from ``since`` on. A period that began earlier is named in full."""
    recent = [missing for missing in gaps.overdue if missing.days[-1] >= since]
    named_periods = [missing.period for missing in recent]
    awaited = _group_into_runs(day for day in gaps.awaited_days if day >= since and not is_within(day, named_periods))
    sentences = []
    if recent:
        sentences += [
            f"{name} has not reported for {summarize_periods(recent)}.",
            "Any fills from those dates are not included in this report.",
        ]
    if awaited:
        sentences += [
            f"Records from {name} for {summarize_periods(awaited)} could not be processed.",
            "Fills from those dates may be missing from this report.",
        ]
    if not sentences:
        return None
    if phone:
        sentences.append(f"To verify, call the pharmacy at {format_phone(phone)}.")
    return Caution(code="missing_days", text=" ".join(sentences))
