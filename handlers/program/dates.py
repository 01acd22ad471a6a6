"""Compute business days and help desk hours, and format dates, durations and counts for people (rules 40, 72)."""

from calendar import SATURDAY
from collections.abc import Iterable
from datetime import date, datetime, timedelta
from math import ceil

from handlers.program.policy import Policy
from messages.values.date_display import format_date, format_datetime


def is_business_day(day: date, policy: Policy) -> bool:
    """Return whether a day is no weekend, no state holiday and no closing day of the program."""
    return day.weekday() < SATURDAY and day not in policy.holidays and day not in policy.closing_days


def next_business_day(day: date, policy: Policy) -> date:
    """Return the first business day after a local date."""
    day += timedelta(days=1)
    while not is_business_day(day, policy):
        day += timedelta(days=1)
    return day


def help_desk_is_open(timestamp: datetime, policy: Policy) -> bool:
    """Return whether the help desk is open at this moment (rule 72)."""
    local_time = timestamp.astimezone(policy.zone)
    is_in_hours = policy.help_desk_opens <= local_time.time() < policy.help_desk_closes
    return is_in_hours and is_business_day(local_time.date(), policy)


def next_help_desk_opening(timestamp: datetime, policy: Policy) -> datetime | None:
    """Return when the help desk opens next, or None if it is open (rule 74)."""
    if help_desk_is_open(timestamp, policy):
        return None
    local_time = timestamp.astimezone(policy.zone)
    day = local_time.date()
    if not (is_business_day(day, policy) and local_time.time() < policy.help_desk_opens):
        day = next_business_day(day, policy)
    return datetime.combine(day, policy.help_desk_opens, tzinfo=policy.zone)


def format_local_datetime(timestamp: datetime, policy: Policy) -> str:
    """Return a moment as emails show it: ``Monday, June 15, 2026, 11:00 AM EDT``."""
    return format_datetime(timestamp, policy.zone, weekday=True)


def format_long_date(day: date) -> str:
    """Return a day as emails show it: ``Monday, June 15, 2026``."""
    return format_date(day, weekday=True)


def clip_periods(periods: Iterable[tuple[date, date]], from_on: date, to_on: date) -> list[tuple[date, date]]:
    """Return the parts of these periods that lie between two days."""
    return [(max(first, from_on), min(last, to_on)) for first, last in periods if first <= to_on and from_on <= last]


def describe_periods(periods: Iterable[tuple[date, date]]) -> str:
    """Return periods for a sentence, such as ``June 9, 2026 and June 11 to June 15, 2026``."""
    texts = [_describe_period(*period) for period in periods]
    if len(texts) > 2:
        return f"{'; '.join(texts[:-1])}; and {texts[-1]}"
    return " and ".join(texts)


def _describe_period(first_day: date, last_day: date) -> str:
    last_text = format_date(last_day)
    if first_day == last_day:
        return last_text
    return f"{format_date(first_day, year=first_day.year != last_day.year)} to {last_text}"


# Durations and counts for display.


def format_age(since: datetime | None, now: datetime) -> str:
    """Return how long ago a moment was, such as ``4 min``; a dash for None."""
    return "–" if since is None else format_duration(now - since)


def format_duration(length: timedelta) -> str:
    """Return a length of time: ``40 s``, ``4 min``, ``3 h 20 min``, ``12 days``. A negative one begins with ``in``."""
    seconds = int(length.total_seconds())
    if seconds < 0:
        return f"in {format_duration(-length)}"
    if seconds < 60:
        return f"{seconds} s"
    if seconds < 3600:
        return f"{seconds // 60} min"
    if seconds < 86_400:
        hours, minutes = divmod(seconds // 60, 60)
        return f"{hours} h {minutes} min" if minutes else f"{hours} h"
    return format_count(seconds // 86_400, "day")


def format_upper_bound(length: timedelta) -> str:
    """Return a length of time, rounded up so that it can follow "up to": ``40 s``, ``4 min``, ``1 day 2 h``."""
    seconds = ceil(length.total_seconds())
    if seconds > 86_400:
        days, hours = divmod(ceil(seconds / 3600), 24)
        return format_count(days, "day") + (f" {hours} h" if hours else "")
    return format_duration(timedelta(minutes=ceil(seconds / 60)) if seconds > 60 else timedelta(seconds=seconds))


def format_count(number: int, singular: str, plural: str = "") -> str:
    """Return a number with its noun: ``1 attempt``, ``2 attempts``."""
    if number == 1:
        return f"{number:,} {singular}"
    plural_noun = plural or f"{singular}s"
    return f"{number:,} {plural_noun}"


def earliest_days[K](days: Iterable[tuple[K, str]]) -> dict[K, str]:
    """Return the earliest ISO 8601 date for each key."""
    earliest_by_key: dict[K, str] = {}
    for key, day in days:
        if day < earliest_by_key.setdefault(key, day):
            earliest_by_key[key] = day
    return earliest_by_key
