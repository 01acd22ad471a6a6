"""Store how often each supervisor was reminded to confirm their delegates, and who has ignored all reminders (rule 23).

A supervisor who ignores the last reminder is *listed* for administrators. Some of those are also a *task*, which stays open
until an administrator marks it as done.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime

from store.contract import Transaction, format_db_timestamp
from store.fields import build_from_row, read_count
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class Reminded:
    """A supervisor who was reminded and has not confirmed since."""

    supervisor_id: str
    reminders: int
    last_on: date
    """The day for which the latest reminder was scheduled."""
    is_listed: bool
    """Whether administrators see the supervisor, because the last reminder was ignored."""
    is_task: bool
    """Whether the delegates still search although the supervisor no longer uses the system."""
    searches: int
    """The number of the delegates' recent searches."""


@dataclass(frozen=True, slots=True)
class DoneMarks:
    """Which tasks count as done: those that an administrator has marked in this section of the digest since this time."""

    section: str
    since: datetime

    @property
    def parameters(self) -> dict[str, str]:
        """Return the values as the statements take them."""
        return {"section": self.section, "done_since": format_db_timestamp(self.since)}


async def iter_reminded(tx: Transaction, *, page: int = 500) -> AsyncIterator[Sequence[Reminded]]:
    """Yield all supervisors who were reminded, page by page."""
    after = {"after_id": SortColumn("supervisor_id", starts_after="")}
    async for rows in paged(tx, "roster_reminders.page", page=page, after=after):
        yield [build_from_row(Reminded, row) for row in rows]


async def count_rosters(tx: Transaction) -> int:
    """Return how many supervisors have delegates."""
    return await read_count(tx, "roster_reminders.count_rosters")


async def count_reminder(tx: Transaction, supervisor_id: str, scheduled_on: date) -> bool:
    """Store that the reminder for this day was sent. Return False if it was stored already."""
    return await tx.run("roster_reminders.count_reminder", supervisor_id=supervisor_id, last_on=scheduled_on) == 1


async def count_delegate_searches(tx: Transaction, supervisor_id: str, since: datetime) -> int:
    """Return how many searches delegates have made for a supervisor since a time."""
    return await read_count(tx, "roster_reminders.count_searches", supervisor_id=supervisor_id, since=since)


async def mark_listed(tx: Transaction, supervisor_id: str, *, is_task: bool, searches: int) -> None:
    """Show a supervisor to administrators, or update what they see."""
    await tx.run("roster_reminders.list", supervisor_id=supervisor_id, is_task=int(is_task), searches=searches)


async def delete(tx: Transaction, supervisor_id: str) -> None:
    """Forget a supervisor's reminders, so that the next period begins with the first one."""
    await tx.run("roster_reminders.delete", supervisor_id=supervisor_id)


async def count_tasks(tx: Transaction, done: DoneMarks) -> int:
    """Return how many listed supervisors are open tasks."""
    return await read_count(tx, "roster_reminders.count_tasks", **done.parameters)


async def list_tasks(tx: Transaction, done: DoneMarks, *, offset: int, limit: int) -> list[Reminded]:
    """Return a page of the open tasks, those with the most searches first."""
    rows = await tx.rows("roster_reminders.tasks", skipped=offset, limit=limit, **done.parameters)
    return [build_from_row(Reminded, row) for row in rows]


async def list_others(tx: Transaction, done: DoneMarks) -> list[Reminded]:
    """Return the listed supervisors who are not open tasks, those with the most searches first."""
    return [build_from_row(Reminded, row) for row in await tx.rows("roster_reminders.others", **done.parameters)]
