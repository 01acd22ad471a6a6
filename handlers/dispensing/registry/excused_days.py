"""Question a change that would newly excuse a day with a fill, as a date in the wrong year does (rule 43).

Only a message with ``expects_no_fills`` is refused. Its sender asks the user, and sends it again without that field.
"""

from collections.abc import Collection
from datetime import date, timedelta

from handlers.context import AnyContext
from handlers.outcomes import Refuse
from handlers.program.dates import format_long_date
from store.dispensing import reported_days
from store.dispensing.dispensers import Dispenser, DispenserHistory

_DAY = timedelta(days=1)


async def question_period(context: AnyContext, dispenser: Dispenser, from_on: date, to_on: date) -> None:
    """Refuse a period that has a fill on a day that no exemption or closing excuses yet."""
    excused = [exemption.period for exemption in dispenser.exemptions]
    to_on = min(to_on, date.fromisoformat(dispenser.closed_on)) if dispenser.closed_on else to_on
    while day := await reported_days.find_last_day_with_fills(context.tx, dispenser.dispenser, from_on, to_on):
        excused_from = min((first for first, last in excused if first <= day <= last), default=None)
        if excused_from is None:
            raise _refuse_fill(day)
        to_on = excused_from - _DAY


async def question_closing(context: AnyContext, dispenser: Dispenser, closed_on: date) -> None:
    """Refuse a closing before a fill, or before any other day on which the dispenser was thought to be open."""
    if closed_on >= context.today:
        return
    await question_period(context, dispenser, closed_on + _DAY, date.max)
    open_through = date.fromisoformat(min(dispenser.covered_to, dispenser.closed_on or dispenser.covered_to))
    if closed_on < open_through:
        raise _refuse(f"This dispenser was listed as open through {format_long_date(open_through)}.")


def question_closed_weekdays(before: DispenserHistory, closed_weekdays: Collection[int]) -> None:
    """Refuse a new closed weekday that had fills in the weeks before a day that can still be missing."""
    added = set(closed_weekdays).difference(before.closed_weekdays)
    if days := [day for day, count in before.fills.items() if count and day.weekday() in added]:
        raise _refuse_fill(max(days))


def _refuse_fill(day: date) -> Refuse:
    return _refuse(
        f"This dispenser has reported a prescription filled on {format_long_date(day)}, a day that this change would excuse."
    )


def _refuse(text: str) -> Refuse:
    return Refuse("period_has_fills", text, field="expects_no_fills")
