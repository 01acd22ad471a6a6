"""The schedule that registrations and link requests share (rule 12)."""

from dataclasses import dataclass, field
from datetime import date

from tests.simulation.model.calendar import DAY


@dataclass(slots=True)
class Wait:
    since: date
    is_announced: bool = True
    is_stranded: bool = False
    reminded_on: date = date.min
    promised_on: date = date.min
    readers: list[str] = field(default_factory=list)

    def step(self, today: date, *, is_stranded: bool, can_expire: bool = True, is_link: bool = False) -> str | None:
        """Return ``remind`` after 7 and 14 days and when the next step changes hands, and ``expire`` after 30 days."""
        is_over = can_expire and today >= max(self.since + 30 * DAY, self.promised_on)
        has_news = is_stranded != self.is_stranded
        if is_over and self.is_announced and not has_news:
            return "expire"
        reader = "supervisor" if is_link and not is_stranded else "requester"
        count = self.readers.count(reader)
        if has_news:
            is_sent = (is_stranded or is_link) and count < 3
        else:
            is_due = any(self.reminded_on + 2 * DAY < self.since + days * DAY <= today for days in (7, 14))
            is_sent = is_over or (is_due and count < (3 if is_stranded else 2))
        if can_expire and (has_news or (is_sent and not self.is_announced)):
            self.promised_on = today + 7 * DAY
        self.is_stranded = is_stranded
        if not is_sent:
            return None
        self.is_announced, self.reminded_on = can_expire, today
        self.readers.append(reader)
        return "remind"
