"""Remind supervisors to confirm their roster of delegates, and list those who ignore the reminders for administrators (rule 23).

No link ends by itself, because a supervisor who works only in an EHR may have no password with which to confirm.
"""

import math
from collections.abc import AsyncIterator, Iterable
from datetime import date, timedelta
from functools import partial
from typing import Final

from handlers.context import Context
from handlers.program.schedule import compute_due_time
from handlers.rights.users import can_have_delegates
from handlers.sweeps import change, get_gate, skipping_failure
from store.accounts import delegates, last_uses, roster_reminders
from store.accounts.delegates import Roster
from store.accounts.roster_reminders import Reminded

REMINDERS_MAX: Final = 3
ABSENT_DAYS: Final = 180
SEARCH_DAYS: Final = 90
"""Delegates still search if they did so within this time. Long-term patients are reviewed this often."""

_FIRST_REMINDERS_MIN: Final = 10
"""This many supervisors may become due on one day by chance, even at a small site."""
_CATCH_UP_FACTOR: Final = 1.25
"""The daily share is above the average, so that everyone is asked before the first ones are due again."""


async def follow_up_rosters(context: Context) -> AsyncIterator[None]:
    """Take the next step for each roster that is due. Like a scheduled job, this yields wherever it may be paused."""
    reminded_by_id = await _load_reminded(context)
    asked_today = sum(row.reminders == 1 and row.last_on == context.today for row in reminded_by_id.values())
    due_ids = set()
    never_asked = []
    # A roster is due if it was last confirmed on a day at least ``roster_days`` ago.
    before = context.policy.day_begins(context.today - timedelta(days=context.policy.roster_days - 1))
    async for rosters in delegates.rosters_unconfirmed(context.tx, before=before):
        for roster in rosters:
            due_ids.add(roster.supervisor_id)
            with skipping_failure(context):
                if reminded := reminded_by_id.get(roster.supervisor_id):
                    await _take_next_step(context, roster, reminded)
                elif await can_have_delegates(context, roster.supervisor_id):
                    never_asked.append(roster)
        yield

    for supervisor_id in reminded_by_id:
        if supervisor_id not in due_ids:  # For example, the roster is empty now.
            await change(context, partial(_forget, supervisor_id=supervisor_id))
    await _send_first_reminders(context, never_asked, asked_today)
    yield


async def _load_reminded(context: Context) -> dict[str, Reminded]:
    pages = roster_reminders.iter_reminded(context.tx)
    return {reminded.supervisor_id: reminded async for page in pages for reminded in page}


async def _send_first_reminders(context: Context, rosters: Iterable[Roster], asked_today: int) -> None:
    """Remind as many supervisors as today's share still allows, beginning with the oldest rosters."""
    remaining_count = max(await _compute_daily_share(context) - asked_today, 0)
    for roster in sorted(rosters, key=lambda roster: roster.since)[:remaining_count]:
        await change(context, partial(_remind, roster=roster, scheduled_on=context.today))


async def _compute_daily_share(context: Context) -> int:
    """Return how many first reminders may be sent in a day. Imported rosters all become due together, and this spreads them."""
    daily_average = await roster_reminders.count_rosters(context.tx) / context.policy.roster_days
    return max(math.ceil(daily_average * _CATCH_UP_FACTOR), _FIRST_REMINDERS_MIN)


async def _take_next_step(context: Context, roster: Roster, reminded: Reminded) -> None:
    """Once the date in the latest reminder has come, remind the supervisor again or list them."""
    if not await can_have_delegates(context, roster.supervisor_id):
        await change(context, partial(_forget, supervisor_id=roster.supervisor_id))
        return
    interval = timedelta(days=context.policy.roster_reminder_days)
    elapsed_intervals = (context.today - reminded.last_on) // interval
    if elapsed_intervals < 1:
        return
    if reminded.reminders < REMINDERS_MAX:
        scheduled_on = reminded.last_on + elapsed_intervals * interval
        await change(context, partial(_remind, roster=roster, scheduled_on=scheduled_on))
    elif reminded.is_listed or not _postpone_if_queue_is_late(context, confirm_by=reminded.last_on + interval):
        await _list_for_administrators(context, reminded)


def _postpone_if_queue_is_late(context: Context, confirm_by: date) -> bool:
    """Postpone the listing, and return True, if a timely confirmation may still be waiting in a queue."""
    return get_gate(context).postpone(compute_due_time("delegate_roster", confirm_by, context.policy.zone))


async def _list_for_administrators(context: Context, reminded: Reminded) -> None:
    """List a supervisor. Administrators get a task only if delegates still search on behalf of one who is absent."""
    supervisor_id = reminded.supervisor_id
    searches_since = context.policy.day_begins(context.today - timedelta(days=SEARCH_DAYS))
    searches = await roster_reminders.count_delegate_searches(context.tx, supervisor_id, searches_since)
    used_on = await last_uses.get(context.tx, supervisor_id)
    is_absent = used_on is None or (context.today - used_on).days >= ABSENT_DAYS
    is_task = is_absent and searches > 0
    if not reminded.is_listed or (is_task, searches) != (reminded.is_task, reminded.searches):
        await change(context, partial(_mark_listed, supervisor_id=supervisor_id, is_task=is_task, searches=searches))


async def _remind(context: Context, roster: Roster, scheduled_on: date) -> None:
    if not await roster_reminders.count_reminder(context.tx, roster.supervisor_id, scheduled_on):
        return
    confirm_by = scheduled_on + timedelta(days=context.policy.roster_reminder_days)
    context.notify(
        "delegate.roster_due",
        roster.email,
        {"name": roster.name, "due_on": confirm_by.isoformat(), "delegates": roster.delegates},
        dedup_key=f"{roster.supervisor_id}:{scheduled_on.isoformat()}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


async def _mark_listed(context: Context, supervisor_id: str, *, is_task: bool, searches: int) -> None:
    await roster_reminders.mark_listed(context.tx, supervisor_id, is_task=is_task, searches=searches)


async def _forget(context: Context, supervisor_id: str) -> None:
    await roster_reminders.delete(context.tx, supervisor_id)
