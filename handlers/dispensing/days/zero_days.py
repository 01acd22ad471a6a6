"""Find the missing days that one zero report may cover (rule 42).

A day is *held* if records for it may still come: it has rejected records, a failed file's records are awaited for it, or a
submission is waiting to be processed. A zero report would hide that those fills are missing.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from itertools import groupby

from handlers.context import Context
from handlers.dispensing.days.coverage import MissingPeriod, find_missing_periods, is_within, iter_days
from handlers.dispensing.days.deadlines import find_overdue_periods, load_postponed_periods
from handlers.outcomes import Refuse
from handlers.program.dates import clip_periods
from handlers.secrets.held_messages import load_held_submissions
from messages import dispenser as dispenser_messages
from messages.lists.dispensers import ListedDays, ZeroReportDays
from store.dispensing import failed_files, reported_days
from store.dispensing.dispensers import DispenserHistory, Period
from store.operations import unprocessed
from store.operations.waiting import waiting_since


@dataclass(frozen=True, slots=True)
class ZeroDays:
    """A dispenser's missing days, oldest first."""

    coverable: Sequence[Period]
    held: Sequence[Period]

    def confirm(self, shown: Iterable[dispenser_messages.Days]) -> list[Period]:
        """Return the periods that a user has confirmed. Reject them all if one may no longer be covered."""
        periods = sorted({(days.from_on, days.to_on) for days in shown})
        if any(clip_periods(self.coverable, *period) != [period] for period in periods):
            text = (
                "Some of these days are no longer missing, or have records that are rejected or not processed yet. Please review "
                "the missing days and try again."
            )
            raise Refuse("zero_report_refused", text, field="missing_periods")
        return periods


async def find_zero_days(
    context: Context, history: DispenserHistory, through: date, *, also_held: Iterable[Period] = ()
) -> ZeroDays:
    """Return a dispenser's missing days up to a day, whether or not their deadline has passed."""
    held_periods = {*await _load_held_periods(context, history.dispenser), *also_held}
    return _split_at_held_days(find_missing_periods(history, through, context.policy), held_periods)


def _split_at_held_days(missing_periods: Iterable[MissingPeriod], held_periods: Collection[Period]) -> ZeroDays:
    coverable: list[Period] = []
    held: list[Period] = []
    for missing in missing_periods:
        # A period is also split at a held day that is not owed, such as a holiday.
        for is_held, run in groupby(iter_days(*missing.period), lambda day: is_within(day, held_periods)):
            if owed := sorted(set(run).intersection(missing.days)):
                (held if is_held else coverable).append((owed[0], owed[-1]))
    return ZeroDays(coverable, held)


async def describe_zero_days(context: Context, history: DispenserHistory) -> ZeroReportDays:
    """Return the days that a portal shows before the user confirms a zero report. Today is not over, so it is left out."""
    dead_letter_periods = await _load_dead_letter_periods(context, history)
    yesterday = context.today - timedelta(days=1)
    days = await find_zero_days(context, history, yesterday, also_held=dead_letter_periods)
    newest = days.coverable[-dispenser_messages.ZERO_PERIODS_MAX :]
    overdue = find_overdue_periods(history, context.today, context.policy)
    overdue_to = overdue[-1].days[-1] if overdue else None
    return ZeroReportDays(coverable=_list_days(newest), held=_list_days(days.held), overdue_to=overdue_to)


async def _load_dead_letter_periods(context: Context, history: DispenserHistory) -> Sequence[Period]:
    """Return the days that a submission may report which we have failed to process.

    They are not offered, but a confirmation does not check them. The dead letter may be the zero report itself, which would
    then be rejected when it is replayed.
    """
    dead_letters = await load_held_submissions(context.tx, context.programme.vault, [history.number])
    postponed = await load_postponed_periods(context.tx, [history], dead_letters, context.today, context.policy)
    return postponed.get(history.dispenser, ())


def _list_days(periods: Iterable[Period]) -> tuple[ListedDays, ...]:
    return tuple(ListedDays(from_on=first_day, to_on=last_day) for first_day, last_day in periods)


async def _load_held_periods(context: Context, dispenser: str) -> set[Period]:
    tx = context.tx
    waiting = await waiting_since(tx)
    earlier_waits = waiting.list_before(context.policy.day_begins(context.today), context.now)
    is_broker_behind = any(not wait.is_in_backlog for wait in earlier_waits)
    # A waiting submission has not been read, so it may have any day.
    if waiting.paused_queues or is_broker_behind or await unprocessed.has_backlog_for(tx, dispenser):
        return {(date.min, date.max)}
    rejected_days = await reported_days.load_days_rejected_from_any_sender(tx, dispenser)
    awaited = await failed_files.load_awaited_periods(tx, [dispenser])
    return {(day, day) for day in rejected_days} | awaited[dispenser]
