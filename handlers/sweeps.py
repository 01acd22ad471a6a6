"""Scheduled functions of the rules. Each gets the time in its context, and never asks for it.

* ``@daily("06:00")`` runs a function once a day in one transaction. It sends e-mails and events.
* ``@every(minutes=5)`` does the same every few minutes. The function finds everything that is due, so a missed run loses nothing.
* ``ChoreSweep`` deletes old rows once a day, in many short transactions.

Before the first day of duty, only sweeps with ``is_for_staff`` send e-mails. The others do their work in silence.

The name of the function is the name of the sweep. Its docstring appears in ``docs/reference/jobs.md``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, time, timedelta
from functools import cache
from types import MappingProxyType

from handlers.context import Context
from handlers.registry import feature_modules
from store.messaging.outbox import OutgoingMessage

Notices = Callable[[Context], AsyncIterator[None]]
"""Sends e-mails and events, and may change rows. At each ``yield``, what was sent so far is written to the outbox."""

Chore = Callable[[Context], Awaitable[int]]
"""Deletes some rows and returns their number. It is called until that is 0."""


@dataclass(frozen=True, slots=True)
class Sweep:
    """A function that runs once a day. ``context.now`` is the beginning of that day, also if it runs later."""

    name: str
    at: time
    notices: Notices
    is_for_staff: bool = False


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


def daily(at: str, *, is_for_staff: bool = False) -> Callable[[Notices], Sweep]:
    """Run the function once a day at this time, in the programme's time zone."""
    return lambda notices: Sweep(notices.__name__, time.fromisoformat(at), notices, is_for_staff)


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
