"""Make tests independent of the hour: a clock for their own process, and a time zone for other processes."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta


@dataclass
class Clock:
    """A clock that stands still until the test sets or advances it."""

    now: datetime

    def __call__(self) -> datetime:
        return self.now

    def later(self, **by: float) -> None:
        self.now += timedelta(**by)


def find_zone_at_noon():
    """Return a time zone in which it is about noon. There, no daily job is still to run for yesterday."""
    return f"Etc/GMT{datetime.now(UTC).hour - 12:+d}"
