"""Compute when a ticket must be answered and solved (rules 71, 72).

Only the time counts in which the help desk is open: Monday to Friday, 8:00 to 17:00, without holidays. A business day is as long
as one such day. So two business days from Monday 15:00 end on Wednesday 15:00. For critical tickets all time counts.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta

from handlers.program.dates import is_business_day
from handlers.program.policy import Policy
from messages.ticket import Category
from store.help_desk.ticket_targets import TargetName, TargetTimes


def promise(what: TargetName, category: Category, since: datetime, policy: Policy) -> TargetTimes:
    """Return when to warn of a target, and when it is missed (rules 71, 74)."""
    target = (policy.ticket_response if what == "response" else policy.ticket_resolution).of(category)
    if category == "critical":
        whole = target.as_time(timedelta(days=1))
        return TargetTimes(since + _until_warning(whole, policy), since + whole)
    whole = target.as_time(_help_desk_day(policy))
    return TargetTimes(add_open_time(since, _until_warning(whole, policy), policy), add_open_time(since, whole, policy))


def add_open_time(start: datetime, duration: timedelta, policy: Policy) -> datetime:
    """Return the moment, in UTC, when the help desk was open for a time since the start."""
    left, moment = duration, start.astimezone(UTC)
    if left <= timedelta(0):
        return moment
    for opens_at, closes_at in _open_hours(moment, policy):
        begins_at = max(opens_at, moment)
        if closes_at - begins_at >= left:
            return begins_at + left
        left -= closes_at - begins_at
    raise AssertionError("The help desk always opens again.")


def _until_warning(whole: timedelta, policy: Policy) -> timedelta:
    return whole * policy.ticket_warning_percent / 100


def _help_desk_day(policy: Policy) -> timedelta:
    day = date(2000, 1, 1)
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
