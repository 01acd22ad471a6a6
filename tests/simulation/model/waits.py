"""The schedule that registrations and link requests share (rule 12)."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date

from tests.simulation.model.calendar import DAY


@dataclass(slots=True)
class Wait:
    since: date
    is_announced: bool = True
    is_stranded: bool = False
    reminded_on: date = date.min
    promised_on: date = date.min

    def step(self, today: date, *, is_stranded: bool, can_expire: bool = True) -> str | None:
        """Return ``remind`` after 7 and 14 days and when a supervisor leaves or returns, and ``expire`` after 30 days."""
        is_over = can_expire and today >= max(self.since + 30 * DAY, self.promised_on)
        has_news = is_stranded != self.is_stranded
        if is_over and self.is_announced and not has_news:
            return "expire"
        is_due = any(self.reminded_on < self.since + days * DAY <= today for days in (7, 14))
        if not (is_over or has_news or is_due):
            return None
        if can_expire and (has_news or not self.is_announced):
            self.promised_on = today + 7 * DAY
        self.is_announced, self.is_stranded, self.reminded_on = can_expire, is_stranded, today
        return "remind"
