"""Hide the follow-ups that are done.

A *follow-up* is a task that is dealt with outside the system, such as by a phone call, so an administrator marks it as done.
"""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Final

from handlers.context import Context
from handlers.digest._entry import DigestEntry
from handlers.digest._rows import SectionRows, first_rows
from store.operations import follow_ups

_DONE_FLAG_LIFETIME: Final = timedelta(days=30)
"""A task that still exists after this time comes back, because the call has not helped."""
_EPOCH: Final = datetime.fromtimestamp(0, UTC)


async def filter_open_tasks(
    context: Context, follow_up: str, tasks: Iterable[DigestEntry], *, stays_done: bool = False
) -> SectionRows:
    """Return the tasks that nobody has marked as done, or that have had a newer event since then."""
    tasks = list(tasks)
    if not tasks:  # Most sections are empty, and on PostgreSQL the Dashboard's time goes into round trips.
        return first_rows([])
    done_since = _EPOCH if stays_done else context.now - _DONE_FLAG_LIFETIME
    done_through = await follow_ups.list_done(context.tx, follow_up, since=done_since)
    open_tasks = [task for task in tasks if _is_open(task, done_through)]
    return first_rows(open_tasks, number=sum(task.number for task in open_tasks))


def _is_open(entry: DigestEntry, done_through: Mapping[str, str]) -> bool:
    """Compare a task's latest event with the one that it had when it was marked as done."""
    return entry.task not in done_through or done_through[entry.task] < entry.newest
