"""Format dates and times for people: ``December 27, 2026, 11:41 PM EST``.

Every page, email, error and command uses these functions. Logs, JSON and CSV files use ISO 8601 instead.
"""

from contextlib import suppress
from datetime import UTC, date, datetime, time, tzinfo
from itertools import product


def format_date(day: date, *, weekday: bool = False, short: bool = False, year: bool = True) -> str:
    """Return a date such as ``December 27, 2026``.

    Args:
        day: The date.
        weekday: Begin with the day of the week, as for a deadline: ``Sunday, December 27, 2026``.
        short: Abbreviate the names, for a table or a chart: ``Dec 27, 2026``.
        year: Include the year. Leave it out only if the surrounding text gives it.
    """
    text = f"{day:%b} {day.day}" if short else f"{day:%B} {day.day}"
    if year:
        text = f"{text}, {day.year}"
    if weekday:
        text = f"{day:%a}, {text}" if short else f"{day:%A}, {text}"
    return text


def format_time(value: datetime | time, *, seconds: bool = False) -> str:
    """Return a time of day such as ``11:41 PM EST``. The time zone is left out if the value has none."""
    clock = f"{value.hour % 12 or 12}:{value.minute:02}"
    if seconds:
        clock = f"{clock}:{value.second:02}"
    half_of_day = "AM" if value.hour < 12 else "PM"
    zone_name = value.tzname()
    return f"{clock} {half_of_day} {zone_name}" if zone_name else f"{clock} {half_of_day}"


def format_datetime(
    timestamp: datetime,
    zone: tzinfo | None = None,
    *,
    weekday: bool = False,
    short: bool = False,
    seconds: bool = False,
) -> str:
    """Return a date and time such as ``December 27, 2026, 11:41 PM EST``, in ``zone`` or else in the timestamp's own zone."""
    local = timestamp if zone is None else timestamp.astimezone(zone)
    return f"{format_date(local, weekday=weekday, short=short)}, {format_time(local, seconds=seconds)}"


def read_datetime(text: str, zone: tzinfo) -> datetime:
    """Read a time in ISO 8601, or one that was copied from ``format_datetime``, in ``zone`` or in UTC.

    The name of the time zone distinguishes the two hours that read alike when the clocks go back.

    Raises:
        ValueError: The text is in neither form, or names another time zone.
    """
    wall_time, _, zone_name = " ".join(text.split()).rpartition(" ")
    for month, clock, named_zone, fold in product(("%b", "%B"), ("%I:%M:%S", "%I:%M"), (zone, UTC), (0, 1)):
        with suppress(ValueError):
            parsed = datetime.strptime(wall_time, f"{month} %d, %Y, {clock} %p").replace(tzinfo=named_zone, fold=fold)
            if parsed.tzname() == zone_name:
                return parsed
    return datetime.fromisoformat(text)
