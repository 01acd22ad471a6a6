"""The store keeps times as text. The texts have the same order as the times."""

from datetime import UTC, datetime, timedelta, timezone

from hypothesis import given
from hypothesis import strategies as st

from store.contract import format_db_timestamp, parse_timestamp

HERE = timezone(timedelta(hours=-5))
MOMENTS = st.floats(min_value=0, max_value=7e9).map(lambda seconds: datetime.fromtimestamp(seconds, HERE))


@given(MOMENTS)
def test_a_stored_time_is_read_back_equal(moment: datetime) -> None:
    """The text is in UTC, has microseconds and always 27 characters."""
    text = format_db_timestamp(moment)
    assert len(text) == 27
    assert parse_timestamp(text) == moment
    assert parse_timestamp(text).utcoffset() == timedelta(0)


@given(MOMENTS, MOMENTS)
def test_times_and_their_texts_have_the_same_order(one: datetime, other: datetime) -> None:
    """So the database can compare them."""
    assert (one < other) == (format_db_timestamp(one) < format_db_timestamp(other))


def test_a_whole_second_is_stored_with_microseconds() -> None:
    assert format_db_timestamp(datetime(2026, 11, 24, 8, 41, 42, tzinfo=UTC)) == "2026-11-24T08:41:42.000000Z"
