"""Find and read the dates and ages in the cells of a pasted list."""

import re
from collections.abc import Iterable
from contextlib import suppress
from datetime import date
from typing import Final

from frontends.portal.fields import Mistake
from messages.values.ages import compute_age
from messages.values.typed import parse_date_parts

DATE_ADVICE: Final = "Write it like 3/9/1971 or 1971-03-09."
_AGE_MAX_YEARS: Final = 120
_AGE_LIKELY_MAX_YEARS: Final = 105
"""Older patients are too rare to ask about every schoolchild whose year of birth has two digits."""
_NEAR_DAYS: Final = 31
"""A date this close to today is more likely that of the schedule than a birthday."""
_MONTH: Final = (
    r"(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?"
    r"|nov(?:ember)?|dec(?:ember)?)\.?"
)
_DAY: Final = r"\d{1,2}(?:st|nd|rd|th)?"
_DATE: Final = re.compile(
    rf"(?<![\w/.-])(?:\d{{1,2}}[-/.]\d{{1,2}}[-/.](?:\d{{4}}|\d\d)|\d{{4}}[-/.]\d{{1,2}}[-/.]\d{{1,2}}"
    rf"|{_MONTH}[- ]{_DAY}[- ]\d{{4}}|{_DAY}[- ]{_MONTH}[- ](?:\d{{4}}|\d\d)|\d\d{_MONTH}\d{{4}})(?![\d/-]|:\d)",
    re.IGNORECASE,
)
_BIRTH_LABEL: Final = r"\b(?:d\.?o\.?b\.?|date of birth|birth ?date|born:|(?-i:born))\W{0,3}"
DATE_PHRASE: Final = re.compile(rf"\(?(?:{_BIRTH_LABEL})?({_DATE.pattern})\)?", re.IGNORECASE)
"""A date with its label and parentheses, as in "(DOB: 3/9/1971)". The only group is the date."""
LABELED_BIRTH_DATE: Final = re.compile(_BIRTH_LABEL + _DATE.pattern, re.IGNORECASE)
TIME: Final = r"\b\d{1,2}(?::\d\d){1,2}(?: ?[ap]\.?m\b\.?|[ap]\b)?|\b\d{1,2} ?[ap]m\b"
AGE: Final = re.compile(r"\b(\d{1,3}) ?y[./]?o\.?(?:[ /]*(?:[fm]|(?:fe)?male))?(?!\w)", re.IGNORECASE)
_COMMA_IN_DATE: Final = re.compile(rf"\b({_MONTH} {_DAY}), ?(?=\d{{4}}\b)", re.IGNORECASE)
_MIDNIGHT: Final = re.compile(rf"({_DATE.pattern})[ T](?:0?0:00(?::00)?(?:\.0+)?Z?|12:00(?::00)? ?AM)", re.IGNORECASE)
_SHORT_YEAR: Final = re.compile(r"(\d{1,2}[-/. ]\w+[-/. ])(\d\d)")
_NUMERIC_DATE: Final = re.compile(r"(?<![\d/.-])(\d{1,2})[-/.](\d{1,2})[-/.]\d{2,4}")


def simplify_dates(text: str) -> str:
    """Remove the comma in "March 9, 1971", which is no separator, and the midnight that databases add to a date."""
    return _MIDNIGHT.sub(r"\1", _COMMA_IN_DATE.sub(r"\1 ", text))


def find_dates(*cells: str) -> list[str]:
    """Return the dates as they are written. One without separators, such as 19710309, must fill its cell."""
    return [written for cell in cells for written in _DATE.findall(cell) or ([cell] if parse_date_parts(cell) else [])]


def has_short_year(written: str) -> bool:
    """Return whether a date's year has two digits."""
    return bool(_SHORT_YEAR.fullmatch(written))


def parse_date(written: str, century: int) -> date | None:
    """Return the date, or None if there is no such day. A two-digit year is in the century, such as 2000."""
    if short := _SHORT_YEAR.fullmatch(written):
        written = f"{short[1]}{century + int(short[2])}"
    if parts := parse_date_parts(written):
        with suppress(ValueError):
            return date(*parts)
    return None


def parse_past_date(written: str, today: date) -> date | None:
    """Return the date like ``parse_date``. A two-digit year is the latest one that does not put it in the future."""
    century = today.year // 100 * 100
    day = parse_date(written, century)
    return parse_date(written, century - 100) if day and day > today else day


def is_near(written: str, today: date) -> bool:
    """Return whether a date is within a month of today."""
    day = parse_date(written, today.year // 100 * 100)
    return day is not None and abs((day - today).days) <= _NEAR_DAYS


def is_century_unclear(written: str, born_on: date, today: date) -> bool:
    """Return whether a small child's date of birth, such as 3/4/25, may as well be that of a centenarian."""
    return has_short_year(written) and compute_age(born_on, today) + 100 <= _AGE_LIKELY_MAX_YEARS


def read_birth_date(cell: str, today: date) -> date:
    """Return the date of birth in a cell.

    Raises:
        Mistake: the cell does not have exactly one date, or nobody can have been born on it.
    """
    if not cell:
        raise Mistake("The date of birth is missing.")
    dates = find_dates(cell)
    if len(dates) != 1:
        raise Mistake(f"The date of birth could not be read. {DATE_ADVICE}")
    born_on = parse_past_date(dates[0], today)
    if born_on is None:
        raise Mistake(f"The date does not exist. The month comes before the day. {DATE_ADVICE}")
    check_birth_date(born_on, today)
    return born_on


def check_birth_date(born_on: date, today: date) -> None:
    """Raise ``Mistake`` if no patient can have been born on a day."""
    if born_on >= today:
        raise Mistake("The date of birth must be in the past.")
    if born_on.year < today.year - _AGE_MAX_YEARS:
        raise Mistake(f"The date of birth is more than {_AGE_MAX_YEARS} years ago.")


def is_day_first(texts: Iterable[str]) -> bool:
    """Return whether some dates in these texts can only have the day first, and none can only have the month first."""
    pairs = [(int(first), int(second)) for text in texts for first, second in _NUMERIC_DATE.findall(text)]
    return any(first > 12 for first, _ in pairs) and not any(second > 12 for _, second in pairs)


def depends_on_order(cell: str) -> bool:
    """Return whether the cell has a date such as 9/3/1971, which is another one if the day comes first."""
    return any(int(first) != int(second) for first, second in _NUMERIC_DATE.findall(cell))
