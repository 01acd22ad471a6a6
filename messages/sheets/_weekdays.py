"""Parse the weekdays on which a dispenser is closed, as people write them."""

import re
from typing import Final

from messages.dispenser import WEEKDAYS

_NO_CLOSED_WEEKDAYS: Final = frozenset({"none", "never", "no", "open daily", "open every day", "open 7 days"})
_WEEKDAY_RANGE_SIGN: Final = re.compile(r" ?[-–—] ?| (?:to|through|thru) ")
_WEEKDAY_FILLERS: Final = frozenset({"and", "closed", "on", "every", "only"})


def parse_weekdays(text: str) -> list[str]:
    """Return the days of a list such as ``Sat/Sun``, ``Sat-Mon`` or ``Weekends``. Any other word stays, and is invalid."""
    text = " ".join(text.casefold().replace(".", " ").split())
    if text in _NO_CLOSED_WEEKDAYS:
        return []
    entries = re.findall(r"[^\s;,/&+]+", _WEEKDAY_RANGE_SIGN.sub("-", text))
    days = [day for entry in entries if entry not in _WEEKDAY_FILLERS for day in _expand_weekdays(entry)]
    return list(dict.fromkeys(days)) or [text]  # "Closed" alone does not mean that no day is closed.


def _expand_weekdays(entry: str) -> list[str]:
    """Return the days of one entry. A range may continue into the next week."""
    if entry in ("weekend", "weekends"):
        return ["saturday", "sunday"]
    ends = [_find_weekday(word) for word in entry.split("-")]
    first, last = ends[0], ends[-1]
    if first is None or last is None or len(ends) > 2:
        return [entry]
    return [WEEKDAYS[(first + step) % 7] for step in range((last - first) % 7 + 1)]


def _find_weekday(word: str) -> int | None:
    """Return the number of the day that a word such as ``su``, ``weds`` or ``mondays`` names."""
    for name in (word, word.removesuffix("s")):
        for number, weekday in enumerate(WEEKDAYS):
            if len(name) >= 2 and weekday.startswith(name):
                return number
    return None
