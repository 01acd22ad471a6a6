"""Store which days each submission reports, and keep track of the owed days that a dispenser has skipped (rule 42)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Sequence
from dataclasses import dataclass, replace
from datetime import date, timedelta
from operator import attrgetter
from typing import Final

from handlers.context import AnyContext, Context
from handlers.dispensing.coverage import (
    MissingPeriod,
    ReportedDays,
    find_last_day_before,
    find_periods_to_store,
    iter_days,
    list_periods_without_evidence,
)
from handlers.dispensing.deadlines import clamp_to_program_start, due_on, find_periods_to_remind_of
from handlers.dispensing.pickup import select_days_that_need_a_sale
from handlers.program.policy import Policy
from store.dispensing import dispensers, fill_ended_exemptions, reported_days, reporting_gaps
from store.dispensing.dispensers import Dispenser, OverdueDispenser, Period, Report
from store.dispensing.reporting_gaps import Gap

_DAY: Final = timedelta(days=1)
_RESTORED_MAX: Final = timedelta(weeks=8)
"""A site that was upgraded from release 0.6.0 knows the days with records only for the nine weeks before the upgrade."""


@dataclass(frozen=True, slots=True)
class DispenserSubmission:
    """The part of a message that concerns one registered dispenser."""

    context: AnyContext
    """The message."""
    dispenser: Dispenser
    """The dispenser, as it was registered before the message."""
    reported: ReportedDays
    """The days on which the message reports."""


async def record_coverage(submissions: Sequence[DispenserSubmission]) -> None:
    """Apply the submissions of one transaction. Dispensers that leave no day out cost two statements together.

    Dates sold and voids each add one more.
    """
    if not submissions:
        return
    tx = submissions[0].context.tx
    by_dispenser: dict[str, list[DispenserSubmission]] = defaultdict(list)
    for submission in submissions:
        by_dispenser[submission.dispenser.dispenser].append(submission)
    periods_by_dispenser = await _store_days(submissions)
    for submission in submissions:
        await _end_exemption_with_fill(submission)

    irregular = [key for key, periods in periods_by_dispenser.items() if _may_change_gaps(by_dispenser[key], periods)]
    histories = await dispensers.lock_histories(tx, irregular)
    reports = []
    for key, own_submissions in by_dispenser.items():
        context, dispenser = own_submissions[-1].context, own_submissions[-1].dispenser
        periods = periods_by_dispenser[key]
        covered_to = max((last_day for _, last_day in periods), default=date.min)
        if history := histories.get(key):
            started = _start_at_go_live(history, context.today, context.policy)
            gaps = _find_gaps(started, covered_to, periods, context.policy, seq=context.seq)
            advanced = replace(history, covered_to=max(covered_to, history.covered_to))
            await _store_gaps(context, advanced, gaps, sender=context.envelope.sender)
        received_on = max(submission.context.received_on for submission in own_submissions)
        reports.append(Report(dispenser.numbers[0], covered_to.isoformat(), received_on.isoformat()))
    await dispensers.record_reports(tx, reports)
    await resume_exemptions(
        submissions[-1].context, [one.dispenser for one in submissions if one.reported.voided_fills]
    )


async def _store_days(submissions: Sequence[DispenserSubmission]) -> dict[str, list[Period]]:
    """Store the days of the submissions' records. Return all periods that the submissions report, by dispenser."""
    tx = submissions[0].context.tx
    fills: dict[tuple[str, date], int] = defaultdict(int)
    sales: dict[tuple[str, date], int] = defaultdict(int)
    record_days: set[tuple[str, date]] = set()
    certain_days: set[tuple[str, date]] = set()
    periods_by_dispenser: dict[str, list[Period]] = defaultdict(list)
    for submission in submissions:
        key, received_on, reported = submission.dispenser.dispenser, submission.context.received_on, submission.reported
        periods_by_dispenser[key] += _list_periods_without_records(submission, received_on)
        for day in reported.dispensed_on:
            if day > received_on:  # A date sold may lie in the future.
                continue
            fills.setdefault((key, day), 0)
            sales[key, day] += reported.new_sales.get(day, 0)
            record_days.add((key, day))
            if day not in reported.only_filled_on or submission.dispenser.kind == "veterinarian":
                certain_days.add((key, day))
        for day, count in reported.new_fills.items():
            fills[key, day] += count
        for day, count in reported.voided_fills.items():
            fills[key, day] -= count
    record_days -= await select_days_that_need_a_sale(tx, record_days - certain_days)
    await reported_days.add(tx, fills, sales=sales, unreported=fills.keys() - record_days)
    for key, day in record_days:
        periods_by_dispenser[key].append((day, day))
    return periods_by_dispenser


async def _end_exemption_with_fill(submission: DispenserSubmission) -> None:
    """End an exemption for having nothing to report, if a newly stored fill was dispensed during it (rule 43)."""
    context, dispenser, reported = submission.context, submission.dispenser, submission.reported
    for exemption in dispenser.exemptions:
        if exemption.reason != dispensers.NOTHING_TO_REPORT:
            continue
        first_day, last_day = date.fromisoformat(exemption.from_on), date.fromisoformat(exemption.to_on)
        sold_days = (min(day, context.received_on) for day, count in reported.new_sales.items() if count)
        dispensed_on = min((day for day in sold_days if first_day <= day <= last_day), default=None)
        if dispensed_on is None:
            continue
        filled_days = (day for day, count in reported.new_fills.items() if count and day <= dispensed_on)
        await fill_ended_exemptions.end(
            context.tx, dispenser.dispenser, dispensed_on=dispensed_on, filled_on=max(filled_days, default=dispensed_on)
        )
        await restore_gaps(context, dispenser, dispensed_on, last_day)


async def resume_exemptions(context: Context, with_voids: Sequence[Dispenser]) -> None:
    """Resume the exemptions of these dispensers that were ended by a fill that is now voided (rule 43)."""
    by_key = {dispenser.dispenser: dispenser for dispenser in with_voids}
    if by_key:
        for key in sorted(await fill_ended_exemptions.resume(context.tx, by_key, today=context.today)):
            await update_gaps(context, by_key[key])


async def update_gaps(context: Context, dispenser: Dispenser) -> None:
    """Bring a dispenser's gaps and their open error up to date, after a deadline has passed or its duty has changed."""
    (history,) = (await dispensers.lock_histories(context.tx, [dispenser.dispenser])).values()
    gaps = _find_gaps(history, history.covered_to, (), context.policy, seq=0)
    await _store_gaps(context, history, gaps, sender=next(iter(dispenser.submitters), ""))


async def restore_gaps(
    context: AnyContext, dispenser: Dispenser, first_day: date, last_day: date, *, only: Container[date] | None = None
) -> None:
    """Find the gaps in a period whose days are owed after all, for example because a wrong exemption had excused them.

    With ``only``, the other days of the period stay as they are.
    """
    tx, key = context.tx, dispenser.dispenser
    (history,) = (await dispensers.lock_histories(tx, [key])).values()
    if history.kind == "veterinarian":  # The weeks that its timely submissions reported are not stored.
        return
    registered_on = await dispensers.load_registration_day(tx, key)
    first_day = max(first_day, registered_on + _DAY, context.today - _RESTORED_MAX)
    last_day = min(last_day, history.covered_to)
    if first_day > last_day:
        return
    fills = await reported_days.load_fills(tx, reported_days.add_earlier_weeks(key, [(first_day, last_day)]))
    history = replace(history, fills={**history.fills, **fills[key]})
    zero_periods = await dispensers.load_zero_periods_between(tx, key, first_day, last_day)
    settled = [*zero_periods, *(gap.period for gap in history.gaps)]
    if only is not None:
        settled += [(day, day) for day in iter_days(first_day, last_day) if day not in only]
    gaps = list(history.gaps)
    # Whether a weekend is owed depends on the earlier gaps, so they are found one by one, as they are when files arrive.
    for missing_from, missing_to in list_periods_without_evidence(history, first_day, last_day, settled):
        candidates = sorted(
            [*gaps, Gap(key, missing_from, missing_to, context.seq, number="")], key=attrgetter("period")
        )
        gaps = _find_gaps(replace(history, gaps=tuple(candidates)), history.covered_to, (), context.policy, seq=0)
    await _store_gaps(context, history, gaps, sender=next(iter(dispenser.submitters), ""))


async def retreat_to_last_reported_day(context: Context, dispenser: Dispenser) -> None:
    """Turn the gaps that no reported day follows back into days since the dispenser's last submission."""
    (history,) = (await dispensers.lock_histories(context.tx, [dispenser.dispenser])).values()
    gaps = list(history.gaps)
    covered_to = history.covered_to
    while gaps and gaps[-1].missing_to >= covered_to and not gaps[-1].is_dismissed:
        covered_to = find_last_day_before(history, MissingPeriod(gaps.pop().period), context.policy)
    if covered_to < history.covered_to:
        await reported_days.retreat(context.tx, dispenser.dispenser, covered_to)
        await _store_gaps(context, replace(history, covered_to=covered_to), gaps, sender="")


async def restore_gaps_of_former_veterinarian(
    context: AnyContext, dispenser: Dispenser, before: Dispenser | None
) -> None:
    """If a dispenser was wrongly registered as a veterinarian, find the days that the weekly rule has hidden."""
    if before is not None and before.kind == "veterinarian" and dispenser.kind != before.kind:
        await restore_gaps(context, dispenser, date.min, date.max)


async def restore_gaps_of_wrong_entry(
    context: AnyContext, dispenser: Dispenser, before: OverdueDispenser, *, is_reopened: bool
) -> None:
    """Find the days that wrongly recorded closed weekdays, or a wrong closing, have hidden."""
    if is_reopened and before.closed_on is not None and before.closed_on < context.today:
        await restore_gaps(context, dispenser, before.closed_on + _DAY, date.max)
    if weekdays := set(before.closed_weekdays).difference(dispenser.closed_weekdays):
        recent_days = iter_days(context.today - _RESTORED_MAX, context.today)
        days = {day for day in recent_days if day.weekday() in weekdays}
        await restore_gaps(context, dispenser, min(days), max(days), only=days)


async def keep_days_before_closing(context: AnyContext, dispenser: Dispenser, before: OverdueDispenser) -> None:
    """If a closed dispenser has started again from today, keep the days that it owed at its closing as gaps."""
    if before.closed_on is None:
        return
    (history,) = (await dispensers.lock_histories(context.tx, [dispenser.dispenser])).values()
    if history.covered_to <= before.covered_to:
        return
    started = _start_at_go_live(before, context.today, context.policy)
    # A veterinarian's last days are owed only after a whole week has passed, so the days of the closing count too.
    gaps = _find_gaps(started, max(before.closed_on, context.today - _DAY), (), context.policy, seq=context.seq)
    if await dispensers.has_stopped_reminders(context.tx, dispenser.dispenser):
        gaps = [replace(gap, seq=context.seq, number=history.number, is_dismissed=True) for gap in gaps]
    await _store_gaps(context, history, gaps, sender=next(iter(dispenser.submitters), ""))


def has_outdated_gaps(history: OverdueDispenser, today: date, policy: Policy) -> bool:
    """Return whether ``update_gaps`` would change anything."""
    gaps = _find_gaps(history, history.covered_to, (), policy, seq=0)
    return _assign_open_error(history, gaps, today, policy) != list(history.gaps)


def _list_periods_without_records(submission: DispenserSubmission, received_on: date) -> list[Period]:
    """Return the periods of a submission's zero reports, up to the day of its receipt, and a veterinarian's week."""
    reported = submission.reported
    periods = [(first, min(last, received_on)) for first, last in reported.zero_periods if first <= received_on]
    if reported.is_routine and submission.dispenser.kind == "veterinarian":
        # A timely submission reports its whole week, and a late one only its own day.
        previous_on = date.fromisoformat(submission.dispenser.covered_to)
        is_on_time = previous_on < reported.made_on <= due_on("veterinarian", previous_on, submission.context.policy)
        periods.append((previous_on if is_on_time else reported.made_on, reported.made_on))
    return periods


def _may_change_gaps(submissions: Sequence[DispenserSubmission], periods: Sequence[Period]) -> bool:
    """Return whether one dispenser's submissions leave out a day, or may report a day that was left out before."""
    # A gap that another transaction stores at this moment would notice our records later, but not our zero report.
    if any(submission.reported.zero_periods for submission in submissions):
        return True
    dispenser = submissions[0].dispenser
    covered_to = reached = date.fromisoformat(dispenser.covered_to)
    for first_day, last_day in sorted(periods):
        if first_day > reached + _DAY or (dispenser.has_gaps and first_day < covered_to):
            return True
        reached = max(reached, last_day)
    return False


def _start_at_go_live(history: OverdueDispenser, today: date, policy: Policy) -> OverdueDispenser:
    """Keep the time between a dispenser's registration and the go-live date from becoming a gap when it first reports."""
    has_reported = any(day <= history.covered_to for day in history.fills)
    if has_reported:
        return history
    return replace(history, covered_to=clamp_to_program_start(history.covered_to, today, policy))


def _find_gaps(
    history: OverdueDispenser, covered_to: date, reported: Sequence[Period], policy: Policy, *, seq: int
) -> list[Gap]:
    """Return the gaps up to a new last reported day. What is left of an earlier gap keeps that gap's open error."""
    candidates = [*history.gaps, Gap(history.dispenser, history.covered_to + _DAY, covered_to, seq, number="")]
    advanced = replace(history, covered_to=max(covered_to, history.covered_to), gaps=tuple(candidates))
    gaps = []
    for source in candidates:
        is_stored = source is not candidates[-1]
        periods = find_periods_to_store(advanced, source.period, policy, excused=reported, is_stored=is_stored)
        gaps += [replace(source, missing_from=first_day, missing_to=last_day) for first_day, last_day in periods]
    return gaps


def _assign_open_error(history: OverdueDispenser, gaps: Sequence[Gap], today: date, policy: Policy) -> list[Gap]:
    """Give the dispenser's one open error to the gaps that are followed up today, and take it from the others."""
    reminded = find_periods_to_remind_of(replace(history, gaps=tuple(gaps)), today, policy)
    owner = next((gap for gap in history.gaps if gap.number and not gap.is_dismissed), None)
    assigned = []
    for gap in gaps:
        is_followed_up = any(gap.missing_from <= missing.days[0] <= gap.missing_to for missing in reminded)
        if is_followed_up and not gap.number:
            owner = owner or replace(gap, number=history.number)
            assigned.append(replace(gap, seq=owner.seq, number=owner.number))
        else:
            assigned.append(gap if is_followed_up or gap.is_dismissed else replace(gap, number=""))
    return assigned


async def _store_gaps(context: Context, history: OverdueDispenser, gaps: Sequence[Gap], *, sender: str) -> None:
    gaps = _assign_open_error(history, gaps, context.today, context.policy)
    await reporting_gaps.replace_gaps(
        context.tx, history.gaps, gaps, sender=sender, today=context.today, now=context.now
    )
