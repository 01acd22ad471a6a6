"""Find a patient's last and first name in the cells of a pasted row."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from workers.portal.fields import Mistake

UNCLEAR_COLUMNS: Final = (
    "It is unclear which columns have the name. Add a header row, such as “Last name, First name, DOB”."
)
_ASIDE: Final = re.compile(
    r'\([^()]*\)|\[[^\[\]]*\]|(?<=\s)["“][^"“”]*["”]|^\d{1,2}:\d\d(?: ?[ap]m\b)?|\bdob:?$'
    r"|^\d{1,3}[.)] |\b\d{1,3} ?(?:y[./]?o|yrs?|y)\b\.?",
    re.IGNORECASE,
)
"""A nickname or record number in brackets, the time or row number before a name, or the age or label after it."""
_NOT_A_PATIENT: Final = re.compile(
    r"[fmux]|(fe)?male|[ap]m|dr\b.*|.*[ ,](md|np|aprn|pa-c|dds|dmd)|follow[- ]?up|new patient|(office|annual) visit|consult",
    re.IGNORECASE,
)
"""What schedules often have next to the name: the sex, the provider, or the type of visit."""
_TITLES: Final = frozenset({"mr", "mrs", "ms", "miss", "dr"})
_SUFFIXES: Final = frozenset({"jr", "sr", "ii", "iii", "iv"})
_PARTICLES: Final = frozenset(
    {"da", "de", "del", "della", "der", "di", "dos", "du", "la", "le", "los", "st", "van", "von"}
)
_INCOMPLETE: Final = (
    "A first and a last name are required. If the patient has only one name, enter FNU as the first name."
)


def is_name(cell: str) -> bool:
    """Return whether a cell may be a name, or a part of one."""
    text = _ASIDE.sub("", cell).strip()
    return any(map(str.isalpha, text)) and not re.search(r"[\d@:/=<>]", text)


def may_be_full_name(text: str) -> bool:
    """Return whether a text has enough words for a first and a last name. "De La Cruz" does not."""
    return sum(_normalize(word) not in _PARTICLES for word in text.split()) > 1


def find_name(*, before: Sequence[str], after: Sequence[str]) -> tuple[str, str]:
    """Return the last and first name from the cells before the birth date or, if they have none, after it.

    Raises:
        Mistake: there is no name, or it is unclear which cells have it.
    """
    cells = _select_names(before)
    if not cells:
        cells = _select_names(after)
        cells = cells[:1] if cells and " " in cells[0] else cells[:2]
    with_comma = [cell for cell in cells if "," in cell]
    if len(with_comma) == 1:
        cells = with_comma
    if len(cells) > 2 or len(with_comma) > 1:
        raise Mistake(UNCLEAR_COLUMNS)
    return split_full_name(", ".join(cells))


def _select_names(cells: Sequence[str]) -> list[str]:
    texts = [_ASIDE.sub("", cell).strip() for cell in cells if is_name(cell)]
    return [
        text for text in texts if _split_words(text) and not _NOT_A_PATIENT.fullmatch(text) and len(text.strip(".")) > 1
    ]


def split_full_name(text: str) -> tuple[str, str]:
    """Return the last and first name of "Last, First M." or "First Middle Last".

    Raises:
        Mistake: one of them is missing.
    """
    if not any(map(str.isalpha, text)):
        raise Mistake("No name was found.")
    if not is_name(text):
        raise Mistake("The name contains digits or symbols.")
    parts = [words for part in _ASIDE.sub("", text).split(",") if (words := _split_words(part))]
    if len(parts) > 1:
        given = [word for word in parts[1] if len(word.strip(".")) > 1] or parts[1]
        return " ".join(parts[0]), " ".join(given)
    words = parts[0] if parts else []
    has_empty_column = text.strip().startswith(",") or text.strip().endswith(",")
    if len(words) < 2 or has_empty_column:
        raise Mistake(_INCOMPLETE)
    start = len(words) - 1
    while start > 1 and _normalize(words[start - 1]) in _PARTICLES:
        start -= 1
    return " ".join(words[start:]), words[0]


def _split_words(text: str) -> list[str]:
    """Return the words of a name without a title or suffix. A search ignores both."""
    words = text.replace('"', " ").split()
    if len(words) > 1 and _normalize(words[0]) in _TITLES:
        del words[0]
    return words[:-1] if words and _normalize(words[-1]) in _SUFFIXES else words


def _normalize(word: str) -> str:
    return word.strip(".").casefold()
