"""Parse dates and email addresses as people type them, or paste them from a chart or an email client."""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from messages.values.typed import MONTH_NUMBERS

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
_ADDRESS_GROUP: Final = re.compile(r'(?:"[^"\r\n]*"|[^;\r\n])+')
"""The text up to a line break, or up to a semicolon outside quotation marks. Either one ends a display name."""
_ADDRESS_WORD: Final = re.compile(r'([<(\[]?)([^\s,;<>()\[\]"]+)')
"""Captures a word, and the opening bracket before it if there is one."""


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
            month = int(parts["month"]) if parts["month"].isdigit() else MONTH_NUMBERS.get(parts["month"])
            return None if month is None else (int(parts["year"]), month, int(parts["day"]))
    return None


def parse_addresses(text: str) -> list[str]:
    """Return the distinct addresses in a text like ``Maple, Dana <dana@example.org>; mailto:lee@example.org``.

    Words are dropped as a display name only if a bracketed address follows them. Other words are returned, so that a
    mistyped address is rejected later instead of being lost.
    """
    addresses = (address for group in _ADDRESS_GROUP.findall(text) for address in _drop_display_names(group))
    return list(dict.fromkeys(addresses))


def _drop_display_names(text: str) -> list[str]:
    addresses: list[str] = []
    after_last_address = 0
    for bracket, word in _ADDRESS_WORD.findall(text):
        if "@" in word and bracket:
            del addresses[after_last_address:]
        addresses.append(word.removeprefix("mailto:").rstrip("."))
        if "@" in word:
            after_last_address = len(addresses)
    return addresses
