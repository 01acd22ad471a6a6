"""Compute a person's age."""

from datetime import date


def compute_age(born_on: date, today: date) -> int:
    """Return the age in completed years. In a common year, somebody born on February 29 turns a year older on March 1."""
    is_before_birthday = (today.month, today.day) < (born_on.month, born_on.day)
    return today.year - born_on.year - is_before_birthday
