"""Store which days each submission reports, and keep track of the owed days that a dispenser has skipped (rule 42).

For example, a pharmacy has reported through Monday, and its next file has only Thursday's fills. Its ``covered_to`` becomes
Thursday, and Tuesday and Wednesday become a gap. A later file or zero report for those days removes the gap.
"""

from collections import defaultdict
from collections.abc import Container, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from typing import Final

from handlers.context import AnyContext, Context
from handlers.dispensing.days._day_tally import DayTally
from handlers.dispensing.days._gap_rules import (
    assign_open_error,
    extend_gaps,
    insert_gaps,
    recheck_gaps,
    start_at_go_live,
)
from handlers.dispensing.days.coverage import (
    MissingPeriod,
    ReportedDays,
    find_last_day_before,
    iter_days,
    list_periods_without_evidence,
)
from handlers.dispensing.days.deadlines import due_on
from handlers.program.policy import Policy
from store.dispensing import dispenser_histories, dispensers, fill_ended_exemptions, reported_days, reporting_gaps
from store.dispensing.dispenser_histories import Report
from store.dispensing.dispensers import Dispenser, DispenserHistory, Period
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


@dataclass(slots=True)
class _Coverage:
    """One dispenser's submissions in a transaction, and all periods that they report."""

    submissions: list[DispenserSubmission] = field(default_factory=list)
    periods: list[Period] = field(default_factory=list)

    @property
    def last_day(self) -> date:
        return max((last_day for _, last_day in self.periods), default=date.min)

    def may_change_gaps(self) -> bool:
        """Return whether the submissions leave out a day, or may report a day that was left out before."""
        # A gap that another transaction stores at this moment would notice our records later, but not our zero report.
        if any(submission.reported.zero_periods for submission in self.submissions):
            return True
        dispenser = self.submissions[0].dispenser
        previous_day = reached_day = date.fromisoformat(dispenser.covered_to)
        for first_day, last_day in sorted(self.periods):
            skips_day = first_day > reached_day + _DAY
            may_fill_gap = dispenser.has_gaps and first_day < previous_day
            if skips_day or may_fill_gap:
                return True
            reached_day = max(reached_day, last_day)
        return False

    def build_report(self) -> Report:
        number = self.submissions[-1].dispenser.numbers[0]
        received_on = max(submission.context.received_on for submission in self.submissions)
        return Report(number, covered_to=self.last_day.isoformat(), reported_on=received_on.isoformat())


async def record_coverage(submissions: Sequence[DispenserSubmission]) -> None:
    """Advance each dispenser's last reported day, and bring its gaps and exemptions in line with these submissions.

    They belong to one transaction. Dispensers that leave no day out cost two statements together. Dates sold and voids each add
    one more.
    """
    if not submissions:
        return
    tx = submissions[0].context.tx
    coverage_by_key = await _store_days(submissions)
    for submission in submissions:
        await _end_exemption_with_fill(submission)

    irregular_keys = [key for key, coverage in coverage_by_key.items() if coverage.may_change_gaps()]
    histories = await dispenser_histories.lock_histories(tx, irregular_keys)
    for key, coverage in coverage_by_key.items():
        if key in histories:
            await _advance_gaps(histories[key], coverage)
    await dispenser_histories.record_reports(tx, [coverage.build_report() for coverage in coverage_by_key.values()])

    with_voids = [submission.dispenser for submission in submissions if submission.reported.voided_fills]
    await resume_exemptions(submissions[-1].context, with_voids)


async def _store_days(submissions: Sequence[DispenserSubmission]) -> dict[str, _Coverage]:
    """Store the days of the submissions' records. Return what the submissions cover, by the key of their dispenser."""
    tally = DayTally()
    coverage_by_key: dict[str, _Coverage] = defaultdict(_Coverage)
    for submission in submissions:
        coverage = coverage_by_key[submission.dispenser.dispenser]
        coverage.submissions.append(submission)
        coverage.periods += _list_periods_without_records(submission)
        tally.add(submission.dispenser, submission.reported, submission.context.received_on)
    for key, day in await tally.store(submissions[0].context.tx):
        coverage_by_key[key].periods.append((day, day))
    return coverage_by_key


def _list_periods_without_records(submission: DispenserSubmission) -> list[Period]:
    """Return the periods of a submission's zero reports, up to the day of its receipt, and a veterinarian's week."""
    reported, received_on = submission.reported, submission.context.received_on
    periods = [(first, min(last, received_on)) for first, last in reported.zero_periods if first <= received_on]
    if reported.is_routine and submission.dispenser.kind == "veterinarian":
        # A timely submission reports its whole week, and a late one only its own day.
        previous_on = date.fromisoformat(submission.dispenser.covered_to)
        is_on_time = previous_on < reported.made_on <= due_on("veterinarian", previous_on, submission.context.policy)
        periods.append((previous_on if is_on_time else reported.made_on, reported.made_on))
    return periods


async def _advance_gaps(history: DispenserHistory, coverage: _Coverage) -> None:
    """Remove the reported days from a dispenser's gaps, and add the days that its submissions have skipped."""
    context = coverage.submissions[-1].context
    started = start_at_go_live(history, context.today, context.policy)
    gaps = extend_gaps(started, context.policy, through=coverage.last_day, seq=context.seq, reported=coverage.periods)
    advanced = replace(history, covered_to=max(coverage.last_day, history.covered_to))
    await _store_gaps(context, advanced, gaps, sender=context.envelope.sender)


async def _end_exemption_with_fill(submission: DispenserSubmission) -> None:
    """End an exemption for having nothing to report, if a newly stored fill was dispensed during it (rule 43)."""
    context, dispenser, reported = submission.context, submission.dispenser, submission.reported
    for exemption in dispenser.exemptions:
        if exemption.reason != dispensers.NOTHING_TO_REPORT:
            continue
        first_day, last_day = exemption.period
        sold_days = (min(day, context.received_on) for day, count in reported.new_sales.items() if count)
        dispensed_on = min((day for day in sold_days if first_day <= day <= last_day), default=None)
        if dispensed_on is None:
            continue
        filled_days = (day for day, count in reported.new_fills.items() if count and day <= dispensed_on)
        filled_on = max(filled_days, default=dispensed_on)
        await fill_ended_exemptions.end(context.tx, dispenser.dispenser, dispensed_on=dispensed_on, filled_on=filled_on)
        # No other day of the exemption has a fill, so even the days from before an upgrade are known.
        await restore_gaps(context, dispenser, dispensed_on, last_day, age_max=fill_ended_exemptions.LATE_FILL_AGE_MAX)


async def resume_exemptions(context: Context, with_voids: Sequence[Dispenser]) -> None:
    """Resume the exemptions of these dispensers that were ended by a fill that is now voided (rule 43)."""
    by_key = {dispenser.dispenser: dispenser for dispenser in with_voids}
    if by_key:
        for key in sorted(await fill_ended_exemptions.resume(context.tx, by_key, today=context.today)):
            await update_gaps(context, by_key[key])


async def update_gaps(context: Context, dispenser: Dispenser) -> None:
    """Bring a dispenser's gaps and their open error up to date, after a deadline has passed or its duty has changed."""
    history = await dispenser_histories.lock_history(context.tx, dispenser.dispenser)
    gaps = recheck_gaps(history, context.policy)
    await _store_gaps(context, history, gaps, sender=_get_first_submitter(dispenser))


async def restore_gaps(
    context: AnyContext,
    dispenser: Dispenser,
    first_day: date,
    last_day: date,
    *,
    only: Container[date] | None = None,
    age_max: timedelta = _RESTORED_MAX,
) -> None:
    """Find the gaps in a period whose days are owed after all, for example because a wrong exemption had excused them.

    With ``only``, the other days of the period stay as they are.
    """
    tx, key = context.tx, dispenser.dispenser
    history = await dispenser_histories.lock_history(tx, key)
    if history.kind == "veterinarian":  # The weeks that its timely submissions reported are not stored.
        return
    registered_on = await dispensers.load_registration_day(tx, key)
    first_day = max(first_day, registered_on + _DAY, context.today - age_max)
    last_day = min(last_day, history.covered_to)
    if first_day > last_day:
        return
    fills = await reported_days.load_fills(tx, reported_days.add_earlier_weeks(key, [(first_day, last_day)]))
    history = replace(history, fills={**history.fills, **fills[key]})
    zero_periods = await dispenser_histories.load_zero_periods_between(tx, key, first_day, last_day)
    settled = [*zero_periods, *(gap.period for gap in history.gaps)]
    if only is not None:
        settled += [(day, day) for day in iter_days(first_day, last_day) if day not in only]
    stretches = list_periods_without_evidence(history, first_day, last_day, settled)
    gaps = insert_gaps(history, stretches, context.policy, seq=context.seq)
    await _store_gaps(context, history, gaps, sender=_get_first_submitter(dispenser))


async def retreat_to_last_reported_day(context: Context, dispenser: Dispenser) -> None:
    """Turn the gaps that no reported day follows back into days since the dispenser's last submission."""
    history = await dispenser_histories.lock_history(context.tx, dispenser.dispenser)
    gaps = list(history.gaps)
    covered_to = history.covered_to
    while gaps and gaps[-1].missing_to >= covered_to and not gaps[-1].is_dismissed:
        last_gap = gaps.pop()
        covered_to = find_last_day_before(history, MissingPeriod(last_gap.period), context.policy)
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
    context: AnyContext, dispenser: Dispenser, before: DispenserHistory, *, is_reopened: bool
) -> None:
    """Find the days that wrongly recorded closed weekdays, or a wrong closing, have hidden."""
    if is_reopened and before.closed_on is not None and before.closed_on < context.today:
        await restore_gaps(context, dispenser, before.closed_on + _DAY, date.max)
    if weekdays := set(before.closed_weekdays).difference(dispenser.closed_weekdays):
        recent_days = iter_days(context.today - _RESTORED_MAX, context.today)
        days = {day for day in recent_days if day.weekday() in weekdays}
        await restore_gaps(context, dispenser, min(days), max(days), only=days)


async def keep_days_before_closing(context: AnyContext, dispenser: Dispenser, before: DispenserHistory) -> None:
    """If a closed dispenser has started again from today, keep the days that it owed at its closing as gaps."""
    if before.closed_on is None:
        return
    history = await dispenser_histories.lock_history(context.tx, dispenser.dispenser)
    if history.covered_to <= before.covered_to:
        return
    started = start_at_go_live(before, context.today, context.policy)
    # A veterinarian's last days are owed only after a whole week has passed, so the days of the closing count too.
    last_day = max(before.closed_on, context.today - _DAY)
    gaps = extend_gaps(started, context.policy, through=last_day, seq=context.seq)
    if await dispensers.has_stopped_reminders(context.tx, dispenser.dispenser):
        gaps = [replace(gap, seq=context.seq, number=history.number, is_dismissed=True) for gap in gaps]
    await _store_gaps(context, history, gaps, sender=_get_first_submitter(dispenser))


def has_outdated_gaps(history: DispenserHistory, today: date, policy: Policy) -> bool:
    """Return whether ``update_gaps`` would change anything."""
    gaps = recheck_gaps(history, policy)
    return assign_open_error(history, gaps, today, policy) != list(history.gaps)


def _get_first_submitter(dispenser: Dispenser) -> str:
    return next(iter(dispenser.submitters), "")


async def _store_gaps(context: Context, history: DispenserHistory, gaps: Sequence[Gap], *, sender: str) -> None:
    gaps = assign_open_error(history, gaps, context.today, context.policy)
    await reporting_gaps.replace_gaps(
        context.tx, history.gaps, gaps, sender=sender, today=context.today, now=context.now
    )
