"""Parse values as people and spreadsheets write them: DEA numbers, NPIs, NCPDP numbers, phone numbers, ZIP codes and dates.

The ``read_…`` functions return the canonical form or raise ``ValueError``. The error's text follows the field's name,
shows an example, and never repeats the value. The other functions only normalize, and return unreadable input unchanged.
"""

import re
import unicodedata
from calendar import month_name
from contextlib import suppress
from datetime import date
from typing import Final

from messages.values.identifiers import dea_is_valid, ncpdp_is_valid, npi_is_valid

PHONE_PATTERN: Final = r"^[0-9 ()+.\-]+( ?(x|ext\.?) ?[0-9]+)?$"
PHONE_ADVICE: Final = "must be a phone number like 860-555-0123 or 860-555-0123 ext. 12"
_PHONE_DIGITS_MIN: Final = 7

_SEPARATORS: Final = re.compile(r"[\W_]+")
_DASHES: Final = str.maketrans("\u2010\u2011\u2012\u2013\u2014\u2212\u00a0", "------ ")  # word processors put them in
_WITH_SUFFIX: Final = re.compile(r"([A-Z][A-Z0-9][ -]?[0-9]{7})[ -]+([A-Z0-9]+)")
_PHONE: Final = re.compile(PHONE_PATTERN)
_EXTENSION: Final = re.compile(r"(?:extension|ext|x|#)[.:]? {0,3}([0-9]+)\Z", re.IGNORECASE)
_TEN_DIGIT_PHONE: Final = re.compile(r"\D*(?:1\D*)?(\d{3})\W*(\d{3})\W*(\d{4})\D*")
_ZIP: Final = re.compile(r"([0-9]{5})(?:[ -]{0,3}([0-9]{4})|-)?")
_YEAR_FIRST: Final = re.compile(r"(?P<year>[0-9]{4})([-/])(?P<month>[0-9]{1,2})\2(?P<day>[0-9]{1,2})")
_MONTH_FIRST: Final = re.compile(r"(?P<month>[0-9]{1,2})([-/])(?P<day>[0-9]{1,2})\2(?P<year>[0-9]{4})")
_AS_IN_ASAP: Final = re.compile(r"(?P<year>(?:18|19|20|99)[0-9]{2})(?P<month>[0-9]{2})(?P<day>[0-9]{2})")
_MONTH_NUMBERS: Final = {
    name.casefold()[:size]: number for number, name in enumerate(month_name) if name for size in (3, 4, 9)
}
"""Month numbers by the first three or four letters, or the full name: "sep", "sept" and "september"."""
_DATE_CHARS_MAX: Final = 40
"""The longest date, "September 30th, 1986", has half as many."""
_DATE_PATTERNS: Final = (
    re.compile(r"(?P<month>[0-9]{1,2}|[a-z]+) (?P<day>[0-9]{1,2}) (?P<year>[0-9]{4})"),
    re.compile(r"(?P<day>[0-9]{1,2}) (?P<month>[a-z]+) (?P<year>[0-9]{4})"),
    re.compile(r"(?P<year>[0-9]{4}) (?P<month>[0-9]{1,2}|[a-z]+) (?P<day>[0-9]{1,2})"),
    re.compile(r"(?P<month>0[1-9]|1[0-2])(?P<day>[0-9]{2})(?P<year>[0-9]{4})"),
    re.compile(r"(?P<year>(?:19|20)[0-9]{2})(?P<month>[0-9]{2})(?P<day>[0-9]{2})"),
)
_DATE_WORD: Final = re.compile(r"([0-9]+)(?:st|nd|rd|th)?|([^\W0-9_]+)")


def normalize_identifier(text: str) -> str:
    """Return the form in which two numbers are compared: capitals, without spaces, dots and dashes."""
    return _SEPARATORS.sub("", text).upper()


def split_dea(text: str) -> tuple[str, str]:
    """Return a DEA number and the suffix after it, which is empty for most: ``as1234563-012`` has the suffix ``012``."""
    match = _WITH_SUFFIX.fullmatch(text.translate(_DASHES).strip().upper())
    return (normalize_identifier(match[1]), match[2]) if match else (normalize_identifier(text), "")


def read_dea(text: str) -> str:
    """Return the DEA number of a pharmacy or an institution, which has no suffix."""
    if not dea_is_valid(number := normalize_identifier(text)):
        raise ValueError("is not a valid DEA number. Check its two letters and seven digits, like AB1234563")
    return number


def read_prescriber_dea(text: str) -> str:
    """Return a DEA number, with its suffix if it has one: ``AS1234563-012`` (21 CFR 1301.22(c))."""
    number, suffix = split_dea(text)
    return f"{read_dea(number)}-{suffix}" if suffix else read_dea(number)


def read_npi(text: str) -> str:
    """Return an NPI."""
    if not npi_is_valid(number := normalize_identifier(text)):
        raise ValueError("is not a valid NPI. Check its ten digits, like 1234567893")
    return number


def read_ncpdp(text: str) -> str:
    """Return an NCPDP provider ID."""
    if not ncpdp_is_valid(number := normalize_identifier(text)):
        raise ValueError("is not a valid NCPDP number. Check its seven digits, like 1234563")
    return number


def normalize_registrant(text: str) -> str:
    """Normalize a DEA number, an NPI or an NCPDP number, whichever the text is."""
    for read in (read_prescriber_dea, read_npi, read_ncpdp):
        with suppress(ValueError):
            return read(text)
    return text.strip()


def normalize_phone(text: str) -> str:
    """Return a phone number as it was written, but with ordinary dashes and one way to write an extension."""
    number = text.translate(_DASHES).strip().replace("/", "-")
    if not _PHONE.fullmatch(number) and (extension := _EXTENSION.search(number)):
        number = f"{number[: extension.start()].rstrip(' ,;')} ext. {extension[1]}"
    return number if _PHONE.fullmatch(number) else text


def format_phone(text: str) -> str:
    """Write 8605550107 as 860-555-0107. Any other number, such as one with an extension, stays as it was written."""
    match = _TEN_DIGIT_PHONE.fullmatch(text)
    return "-".join(match.groups()) if match else text


def is_ten_digit_phone(text: str) -> bool:
    """Return whether this is a North American number with its area code and no extension, which a link can dial."""
    return _TEN_DIGIT_PHONE.fullmatch(text) is not None


def read_phone_with_remark(text: str) -> str:
    """Return a phone number that may have words with it, as registration forms allow: ``860-555-0123 (cell)``."""
    if sum(map(str.isdecimal, text)) < _PHONE_DIGITS_MIN:
        raise ValueError(PHONE_ADVICE)
    return normalize_phone(text)


def normalize_zip(text: str) -> str:
    """Return a ZIP code as five or nine digits, as ASAP writes it. A foreign postal code stays as it is."""
    match = _ZIP.fullmatch(text.translate(_DASHES).strip())
    return match[1] + (match[2] or "") if match else text


class AmbiguousDate(ValueError):
    """A text can be read as two different dates."""


def parse_date_parts(text: str) -> tuple[int, int, int] | None:
    """Return year, month and day of 4/28/1986, April 28th, 1986, 28-APR-1986, 1986-04-28 or 04281986. It may be no real day.

    Nothing is guessed: of two numbers the month is first, and a year has four digits.
    """
    if len(text) > _DATE_CHARS_MAX:
        return None
    normalized = unicodedata.normalize("NFKC", text).casefold()
    words = " ".join(map("".join, _DATE_WORD.findall(normalized)))  # "April 28th, 1986" becomes "april 28 1986"
    for pattern in _DATE_PATTERNS:
        if parts := pattern.fullmatch(words):
            month = int(parts["month"]) if parts["month"].isdigit() else _MONTH_NUMBERS.get(parts["month"])
            return None if month is None else (int(parts["year"]), month, int(parts["day"]))
    return None


def read_date(text: str) -> date:
    """Return the date of 1980-01-31, 1/31/1980 or 19800131. A year of two digits could mean two people, so it is refused."""
    text = text.strip()
    if match := _YEAR_FIRST.fullmatch(text) or _MONTH_FIRST.fullmatch(text) or _AS_IN_ASAP.fullmatch(text):
        with suppress(ValueError):
            return date(int(match["year"]), int(match["month"]), int(match["day"]))
    raise ValueError("must be a date like 1980-01-31 or 1/31/1980")
