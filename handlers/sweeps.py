"""Scheduled functions of the rules. Each gets the time in its context, and never asks for it.

* ``@daily("06:00")`` runs a function once a day. It sends e-mails and events.
* ``@every(minutes=5)`` does the same every few minutes. The function finds everything that is due, so a missed run loses nothing.
* ``ChoreSweep`` deletes old rows once a day, in many short transactions.

A function only reads ``context.tx``, outside any write transaction, and gives its writes to ``change``. The scheduler writes
them and the e-mails in short steps. After a crash, or on a second machine, the function runs again from its start. So the
occasion of an e-mail must not depend on the run, and a change must check that it is still due.

Before the first day of duty, only sweeps with ``is_for_staff`` send e-mails. The others do their work in silence.

The name of the function is the name of the sweep. Its docstring appears in ``docs/reference/jobs.md``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, time, timedelta
from functools import cache
from types import MappingProxyType

from handlers.context import Context
from handlers.registry import feature_modules
from store.messaging.outbox import OutgoingMessage

Notices = Callable[[Context], AsyncIterator[None]]
"""Sends e-mails and events, and asks for changes. At each ``yield``, the scheduler may write what has gathered."""

Change = Callable[[Context], Awaitable[object]]
"""Writes a few rows, and sends what depends on them. It must not read more rows when the store grows."""

Chore = Callable[[Context], Awaitable[int]]
"""Deletes some rows and returns their number. It is called until that is 0."""


@dataclass(slots=True, kw_only=True)
class ReadingContext(Context):
    """The context of a sweep that the scheduler runs. Its changes wait for a write transaction."""

    changes: list[Change] = field(default_factory=list)


async def change(context: Context, write: Change) -> None:
    """Make a change in one of the sweep's next steps, or at once if the context is in a write transaction."""
    if isinstance(context, ReadingContext):
        context.changes.append(write)
    else:
        await write(context)


@dataclass(frozen=True, slots=True)
class Sweep:
    """A function that runs once a day. ``context.now`` is the beginning of that day, also if it runs later."""

    name: str
    at: time
    notices: Notices
    is_for_staff: bool = False
    catches_up: bool = False
    """Whether it also sends the notices of missed days. A run that was cut off is no missed day, so it is finished first."""
    waits_for_reports: bool = False
    """Whether it is due only when the pharmacies' reports that arrived before its hour are processed."""


@dataclass(frozen=True, slots=True)
class IntervalSweep:
    """A function that runs every few minutes."""

    name: str
    every: timedelta
    notices: Notices
    is_for_staff: bool = False

    def slot(self, moment: datetime) -> datetime:
        """Return the beginning of the interval of a moment. It is the same on every machine."""
        return moment - (moment - datetime(1970, 1, 1, tzinfo=moment.tzinfo)) % self.every


@dataclass(frozen=True, slots=True)
class ChoreSweep:
    """Functions that delete old rows once a day."""

    name: str
    at: time
    chores: tuple[Chore, ...]


AnySweep = Sweep | IntervalSweep | ChoreSweep


def daily(
    at: str, *, is_for_staff: bool = False, catches_up: bool = False, waits_for_reports: bool = False
) -> Callable[[Notices], Sweep]:
    """Run the function once a day at this time, in the programme's time zone."""
    return lambda notices: Sweep(
        notices.__name__, time.fromisoformat(at), notices, is_for_staff, catches_up, waits_for_reports
    )


def every(*, minutes: int, is_for_staff: bool = False) -> Callable[[Notices], IntervalSweep]:
    """Run the function every few minutes."""
    return lambda notices: IntervalSweep(notices.__name__, timedelta(minutes=minutes), notices, is_for_staff)


async def pages_of(sweep: Sweep | IntervalSweep, context: Context) -> AsyncIterator[Sequence[OutgoingMessage]]:
    """Run a sweep. Yield what it sends, a page at a time; the last page may be empty."""
    is_silent = context.today < context.policy.first_day and not sweep.is_for_staff

    def take_page() -> Sequence[OutgoingMessage]:
        page, context.outgoing = context.outgoing, []
        return [one for one in page if one.channel != "mail"] if is_silent else page

    async for _ in sweep.notices(context):
        yield take_page()
    yield take_page()


@cache
def sweeps() -> Mapping[str, AnySweep]:
    """Return all sweeps by name. They are in the file ``sweeps.py`` of each feature."""
    modules = feature_modules("sweeps")
    found = [value for module in modules for value in vars(module).values() if isinstance(value, AnySweep)]
    return MappingProxyType({sweep.name: sweep for sweep in sorted(found, key=lambda sweep: sweep.name)})
