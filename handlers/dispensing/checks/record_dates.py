"""Read and judge the dates in a record's original text, which ASAP spells ``20260603`` and JSON spells ``2026-06-03``."""

from datetime import date
from functools import lru_cache

from handlers.patients.originals import Original
from messages.asap.values import iso_date


def read_record_day(original: Original, field: str) -> date | None:
    """Return the day in a field such as ``DSP17``, or None if the field is empty or has no real date."""
    return parse_record_day(original(field))


def keep_if_credible(filled_on: str, *, born_on: str, written_on: str, today: date) -> str:
    """Return the date filled of a record that was not accepted, or an empty text if that date may be its mistake.

    Birth, writing, filling and receipt must be in that order. A date in the future is itself the wrong one, and proves nothing.
    """
    received_on = today.isoformat()
    is_too_early = filled_on < born_on <= received_on or filled_on < written_on <= received_on
    return "" if is_too_early or filled_on > received_on else filled_on


def read_dispensed_on(original: Original, filled_on: str) -> str:
    """Return the day sold, or else the day filled, as YYYY-MM-DD. Deadlines and exemptions go by it (rules 40, 43)."""
    sold_on = read_record_day(original, "DSP17")
    return sold_on.isoformat() if sold_on else filled_on


@lru_cache(maxsize=4096)  # The records of some years have no more different days.
def parse_record_day(text: str) -> date | None:
    """Return the day in a field's value, or None if it is no real date."""
    day = iso_date(text.replace("-", ""))
    return date.fromisoformat(day) if day else None
