"""Summarize the past periods of a risk indicator in one line, however often its threshold was reached (rule 92)."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date

from frontends.patient_report.wording import count, format_date_without_current_year, format_period
from messages.history_report import Indicator
from messages.values.alert_gaps import is_short_gap


def describe_days(indicators: Iterable[Indicator], report_from_on: date, today: date) -> str:
    """Write when one rule's threshold was reached, such as "on 150 days from July 10 to December 11".

    Short gaps do not end a period. If there are several periods, the latest is named.
    """
    ordered = sorted(indicators, key=lambda indicator: indicator.day)
    first_on = ordered[0].day
    last_on = ordered[-1].last_day
    perhaps_before = " and possibly earlier" if first_on == report_from_on else ""
    if len(ordered) == 1:
        return format_period(first_on, last_on, today) + perhaps_before
    days = sum((indicator.last_day - indicator.day).days + 1 for indicator in ordered)
    text = (
        f"on {count(days, 'day')} from {format_date_without_current_year(first_on, today)} to "
        f"{format_date_without_current_year(last_on, today)}{perhaps_before}"
    )
    period_starts = _find_period_starts(ordered)
    if len(period_starts) == 1:
        return text
    return f"{text}, in {count(len(period_starts), 'period')} (most recently {format_period(period_starts[-1], last_on, today)})"


def _find_period_starts(ordered: Iterable[Indicator]) -> list[date]:
    starts = []
    last_on = date.min
    for indicator in ordered:
        if not is_short_gap(last_on, indicator.day):
            starts.append(indicator.day)
        last_on = indicator.last_day
    return starts
