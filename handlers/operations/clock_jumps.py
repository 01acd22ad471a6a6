"""Notice that the date has jumped ahead, before the daily jobs suspend accounts and delete data by it."""

from datetime import date, timedelta
from typing import Final

from handlers.program.schedule import DAILY_TIMES
from store.contract import Transaction
from store.operations import clocks

_GAP_MAX: Final = timedelta(days=7)
"""A single server has no second clock, so it cannot tell a longer outage from a wrong date."""


async def find_unconfirmed_jump(tx: Transaction, today: date) -> date | None:
    """Return the date of the last daily run if it is over a week ago, and `pmp clock` has not confirmed a date since."""
    last_run_on = await clocks.find_last_run_date(tx, DAILY_TIMES)
    if last_run_on is None or today - last_run_on <= _GAP_MAX:
        return None
    confirmed_on = await clocks.find_confirmed_date(tx, today)
    is_confirmed = confirmed_on is not None and today - confirmed_on <= _GAP_MAX
    return None if is_confirmed else last_run_on
