"""Tell a section of the digest who reads it, and which periods its rows should cover.

For example, on a Monday the last email was on Sunday, and the last one on a business day was on Friday. ``since_last`` then
covers Sunday, ``while_new`` Friday through Sunday, and ``while_listed`` the last 30 days. The Dashboard adds Monday to each.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from typing import NamedTuple

from handlers.context import Context
from handlers.digest._rows import ROWS_MAX
from handlers.program.dates import is_business_day

TASK_DAYS = 30
"""For how many days an event that needs a follow-up stays listed, if nobody marks it as done."""


class _Period(NamedTuple):
    start: datetime
    end: datetime


@dataclass(slots=True, kw_only=True)
class DigestContext(Context):
    """The context of a section."""

    last_on: date | None = None
    """The day of the last email, if there has been one."""
    includes_today: bool = False
    """Whether the periods below include today. The email leaves today for tomorrow, but the Dashboard does not."""
    reader: str | None = None
    """The administrator who reads the Dashboard, or the email if the section ``depends_on_reader``."""
    page_rows: int = ROWS_MAX
    """How many rows the reader takes at first from a list that the database pages."""
    writes: list[Callable[[Context], Awaitable[object]]] = field(default_factory=list)
    """What the sections want to remember for later days. The email's job stores it, and the Dashboard does not."""
    missed_emails: Mapping[date, date] = field(default_factory=dict)
    """The recent days whose email lacked this section, each with the last day before it whose email had it."""

    @property
    def is_dashboard(self) -> bool:
        """Return whether the rows are for the Dashboard, which is the only reader that includes today."""
        return self.includes_today

    @property
    def since_last(self) -> _Period:
        """Return the period since the last digest, for a section that adds up what each one finds."""
        last_on = self.last_on or self.today - timedelta(days=1)
        until_on = self.today + timedelta(days=1) if self.includes_today else self.today
        return _Period(self.policy.day_begins(last_on), self.policy.day_begins(until_on))

    @property
    def baseline_on(self) -> date:
        """Return the last business day that had an email. Whatever that email lacked is new."""
        day = self.last_on or self.today - timedelta(days=1)
        while day in self.missed_emails or not is_business_day(day, self.policy):
            day = self.missed_emails.get(day, day - timedelta(days=1))
        return day

    @property
    def while_new(self) -> _Period:
        """Return the period whose events are new."""
        return _Period(self.policy.day_begins(self.baseline_on), self.since_last.end)

    @property
    def while_listed(self) -> _Period:
        """Return the period whose events are tasks until they are done: the last ``TASK_DAYS`` days."""
        new = self.while_new
        listed_since = self.policy.day_begins(self.today - timedelta(days=TASK_DAYS))
        return _Period(min(new.start, listed_since), new.end)

    def format_days_since(self, moment: datetime) -> str:
        """Format the number of calendar days since a time: ``today``, ``1 day``, ``12 days``."""
        days = (self.today - self.policy.local_date(moment)).days
        if days <= 0:
            return "today"
        return "1 day" if days == 1 else f"{days} days"

    def ago(self, moment: datetime) -> str:
        """Format how long ago a time was: ``today``, ``1 day ago``."""
        days = self.format_days_since(moment)
        return days if days == "today" else f"{days} ago"

    def with_age(self, event: str, moment: datetime, *, instead: str = "") -> str:
        """Format a task's event: ``filed 3 days ago``. The Dashboard has a column for ages, so it omits this one."""
        return (instead or event) if self.is_dashboard else f"{event} {self.ago(moment)}"
