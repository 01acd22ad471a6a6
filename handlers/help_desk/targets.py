"""Compute a ticket's targets: the deadlines for the first response and for the resolution (rules 71, 72).

Only business hours count: Monday to Friday, 8:00 to 17:00, except holidays. One business day equals the opening hours
of one day, so two business days from Monday 15:00 end on Wednesday 15:00. For critical tickets, the clock never stops.
"""

from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta

from handlers.program.dates import is_business_day
from handlers.program.policy import Policy
from messages.ticket import Category
from store.help_desk.ticket_targets import TargetName, TargetTimes


def compute_target_times(target_name: TargetName, category: Category, since: datetime, policy: Policy) -> TargetTimes:
    """Return when to warn of a target, and when it is missed (rules 71, 74)."""
    # A target is a setting such as "2 business days", and ``as_time`` converts it for a given length of a business day.
    targets = policy.ticket_response if target_name == "response" else policy.ticket_resolution
    target = targets.of(category)
    if category == "critical":
        allowed_time = target.as_time(timedelta(days=1))
        return TargetTimes(warn_at=since + _time_before_warning(allowed_time, policy), due_at=since + allowed_time)
    allowed_time = target.as_time(_business_day_length(policy))
    warn_at = add_business_hours(since, _time_before_warning(allowed_time, policy), policy)
    due_at = add_business_hours(since, allowed_time, policy)
    return TargetTimes(warn_at=warn_at, due_at=due_at)


def add_business_hours(start: datetime, duration: timedelta, policy: Policy) -> datetime:
    """Return the time, in UTC, at which the help desk has been open for ``duration`` since ``start``."""
    remaining = duration
    start_utc = start.astimezone(UTC)
    if remaining <= timedelta(0):
        return start_utc
    for opens_at, closes_at in _open_hours(start_utc, policy):
        begins_at = max(opens_at, start_utc)
        if closes_at - begins_at >= remaining:
            return begins_at + remaining
        remaining -= closes_at - begins_at
    raise AssertionError("The help desk always opens again.")


def _time_before_warning(allowed_time: timedelta, policy: Policy) -> timedelta:
    return allowed_time * policy.ticket_warning_percent / 100


def _business_day_length(policy: Policy) -> timedelta:
    day = date(2000, 1, 1)  # any date will do, but times of day cannot be subtracted without one
    return datetime.combine(day, policy.help_desk_closes) - datetime.combine(day, policy.help_desk_opens)


def _open_hours(since: datetime, policy: Policy) -> Iterator[tuple[datetime, datetime]]:
    """Yield when the help desk opens and closes on each business day, in UTC. Days that ended before ``since`` are left out."""
    day = policy.local_date(since)
    while True:
        if is_business_day(day, policy):
            opens_at, closes_at = (
                datetime.combine(day, hour, tzinfo=policy.zone).astimezone(UTC)
                for hour in (policy.help_desk_opens, policy.help_desk_closes)
            )
            if closes_at > since:
                yield opens_at, closes_at
        day += timedelta(days=1)
