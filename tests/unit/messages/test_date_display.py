"""Dates and times are shown in one American format."""

from datetime import UTC, date, datetime, time
from zoneinfo import ZoneInfo

import pytest

from messages.values.date_display import format_date, format_datetime, format_time, read_datetime

EASTERN = ZoneInfo("America/New_York")


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({}, "December 6, 2026"),
        ({"weekday": True}, "Sunday, December 6, 2026"),
        ({"short": True}, "Dec 6, 2026"),
        ({"short": True, "weekday": True, "year": False}, "Sun, Dec 6"),
    ],
)
def test_a_date_has_the_month_first(options, text):
    assert format_date(date(2026, 12, 6), **options) == text


@pytest.mark.parametrize(
    ("value", "text"),
    [(time(0, 5), "12:05 AM"), (time(6, 30), "6:30 AM"), (time(12), "12:00 PM"), (time(23, 41), "11:41 PM")],
)
def test_a_time_uses_the_twelve_hour_clock(value, text):
    assert format_time(value) == text


def test_a_timestamp_is_shown_in_the_given_zone_with_the_name_of_that_zone():
    winter = datetime(2026, 12, 28, 4, 41, 7, tzinfo=UTC)
    assert format_datetime(winter, EASTERN) == "December 27, 2026, 11:41 PM EST"
    assert format_datetime(winter, seconds=True) == "December 28, 2026, 4:41:07 AM UTC"
    assert format_datetime(datetime(2026, 7, 1, 16, tzinfo=UTC), EASTERN, short=True) == "Jul 1, 2026, 12:00 PM EDT"


@pytest.mark.parametrize("hour", [5, 6, 17], ids=["1:30 AM EDT", "1:30 AM EST", "12:30 PM EST"])
def test_a_displayed_time_is_read_as_the_same_moment(hour: int) -> None:
    moment = datetime(2026, 11, 1, hour, 30, tzinfo=UTC)
    for text in (format_datetime(moment, EASTERN, short=True, seconds=True), format_datetime(moment)):
        assert read_datetime(text, EASTERN).astimezone(UTC) == moment


@pytest.mark.parametrize("text", ["Nov 24, 2026, 3:00 PM CST", "Nov 24, 2026, 3:00 PM EDT", "soon", ""])
def test_a_time_in_another_zone_is_not_guessed(text: str) -> None:
    with pytest.raises(ValueError, match="isoformat"):
        read_datetime(text, EASTERN)
