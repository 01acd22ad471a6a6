"""Record how far dispensers have reported, and keep track of the overdue days that they skipped (rule 42 in docs/rules.md).

``context.seq`` is the inbox sequence number of the message being handled. ``context.today`` is the day on which it is
processed, and ``context.received_on`` the day on which it first arrived, which is earlier if it waited or was replayed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.coverage import Duty, ReportedDays, advance, fill_gap, list_owed_periods
from handlers.dispensing.deadlines import clamp_to_program_start, compute_next_deadline, extend_coverage
from store.dispensing import dispensers, reporting_gaps
from store.dispensing.dispensers import Dispenser, OverdueDispenser, Period, Report
from store.dispensing.reporting_gaps import Gap

_DAY: Final = timedelta(days=1)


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
    """Apply the submissions of one transaction in their order. Dispensers that are on time cost one statement together."""
    if not submissions:
        return
    tx = submissions[0].context.tx
    by_dispenser: dict[str, list[DispenserSubmission]] = defaultdict(list)
    for submission in submissions:
        by_dispenser[submission.dispenser.dispenser].append(submission)
    irregular = {submission.dispenser.dispenser for submission in submissions if _needs_history(submission)}
    histories = await dispensers.load_histories(tx, irregular)

    reports = []
    for key, own_submissions in by_dispenser.items():
        reports.append(await _apply_submissions(own_submissions, histories.get(key)))
    await dispensers.record_reports(tx, reports)


async def excuse_days(context: AnyContext, dispenser: Dispenser, period: Period) -> None:
    """Remove the days of a temporary closing from a dispenser's gaps."""
    duty = Duty(dispenser.kind, context.policy, excused=[period])
    for gap in await reporting_gaps.load_for_dispenser(context.tx, dispenser.dispenser):
        await _shrink_gap(context, gap, list_owed_periods(duty, gap.period))


def _needs_history(submission: DispenserSubmission) -> bool:
    """Return whether the dispenser's zero reports, exemptions or closing day can change what the submission covers."""
    dispenser = submission.dispenser
    reported = submission.reported
    if reported.zero_periods:
        return True
    deadline = compute_next_deadline(
        dispenser.kind, date.fromisoformat(dispenser.covered_to), submission.context.policy
    )
    # ``made_on`` is the day on which the submission was created, and ``dispensed_on`` has the days of its new records.
    return deadline < max([reported.made_on, *reported.dispensed_on])


async def _apply_submissions(submissions: Sequence[DispenserSubmission], history: OverdueDispenser | None) -> Report:
    """Update the gaps of one dispenser, and return its new last reported day.

    A gap is an overdue period that a later submission skipped. ``covered_to`` is the last reported day. ``history`` has the
    dispenser's zero reports, exemptions and closing day, and is None if they cannot affect the result.
    """
    dispenser = submissions[0].dispenser
    first_context = submissions[0].context
    policy = first_context.policy
    # A ``Duty`` describes what the dispenser must report. The excused periods need no submission.
    duty = Duty(dispenser.kind, policy, excused=_list_excused_periods(history))
    # Days before the cutover from the previous system count as reported.
    covered_to = clamp_to_program_start(date.fromisoformat(dispenser.covered_to), first_context.today, policy)
    has_gaps = dispenser.has_gaps

    for submission in submissions:
        if has_gaps:
            await _fill_gaps(submission, duty)
        # This returns the new last reported day, and the overdue periods before it that the submission left out.
        progress = advance(duty, covered_to, submission.reported)
        covered_to = progress.covered_to
        # No deadlines apply before ``first_day``, the cutover from the previous system.
        if progress.skipped and submission.context.today >= policy.first_day:
            await _open_gaps(submission, progress.skipped)
            has_gaps = True

    if history is not None:
        # Zero reports that directly follow the last reported day extend it.
        covered_to = extend_coverage(dispenser.kind, covered_to, history.zero_periods, policy)
    received_on = max(submission.context.received_on for submission in submissions)
    # ``numbers`` are the dispenser's current identifiers, such as its DEA number. The store finds it by any of them.
    return Report(number=dispenser.numbers[0], covered_to=covered_to.isoformat(), reported_on=received_on.isoformat())


def _list_excused_periods(history: OverdueDispenser | None) -> list[Period]:
    if history is None:
        return []
    periods = [*history.zero_periods, *history.exemptions]
    if history.closed_on is not None and history.closed_on < date.max:
        periods.append((history.closed_on + _DAY, date.max))
    return periods


async def _fill_gaps(submission: DispenserSubmission, duty: Duty) -> None:
    for gap in await reporting_gaps.load_for_dispenser(submission.context.tx, submission.dispenser.dispenser):
        await _shrink_gap(submission.context, gap, fill_gap(duty, gap.period, submission.reported))


async def _shrink_gap(context: AnyContext, gap: Gap, remaining: Sequence[Period]) -> None:
    if list(remaining) != [gap.period]:
        await reporting_gaps.shrink(context.tx, gap, remaining, now=context.now)


async def _open_gaps(submission: DispenserSubmission, periods: Sequence[Period]) -> None:
    context = submission.context
    dispenser = submission.dispenser
    gaps = [
        Gap(
            dispenser=dispenser.dispenser,
            missing_from=first_day,
            missing_to=last_day,
            seq=context.seq,
            number=dispenser.numbers[0],
        )
        for first_day, last_day in periods
    ]
    await reporting_gaps.open_gaps(context.tx, gaps, sender=context.envelope.sender, reported_on=context.today)
