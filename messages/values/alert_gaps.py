"""Define the gaps that do not end a clinical alert (rule 29). Emails and the report page bridge the same ones."""

from datetime import date
from typing import Final

_GAP_DAYS_MAX: Final = 30
"""A gap of this many days below the threshold does not end an alert. A course of treatment allows the same by default."""


def is_short_gap(last_on: date, next_on: date) -> bool:
    """Return whether a risk that is reached again on ``next_on`` continues the one that lasted until ``last_on``."""
    days_between = (next_on - last_on).days - 1
    return days_between <= _GAP_DAYS_MAX
