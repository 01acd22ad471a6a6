"""The facts of notices: what a template needs, and the check of what it gets.

``notice.toml`` gives each fact a shape. With ``?`` behind it, the fact may be missing; then it is None.

========== =======================================================================
``text``   one line; line breaks become spaces
``prose``  text with line breaks
``number`` a whole number
``date``   a day: ``2026-12-01`` becomes "Tuesday, December 1, 2026"; other text stays as it is
``texts``  a list of one-line texts
``pairs``  a list of [label, value]
``link``   an address on the portal, or its path (``/verify/…``)
a table    a list of objects with the fields of the table
========== =======================================================================

A fact called ``name``, ``…_name`` or ``supervisors``, and a pair with such a label, holds what somebody typed as a name.
It gets a space after each dot, so that no mail program takes "St.Clair" or "example.org" for a link.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from urllib.parse import urlsplit

from messages.errors import FieldFault, Invalid
from messages.values import sentences
from notifier.mime import Attachment

TEXT_CHARS_MAX = 10_000
"""A longer text is not a notice, and one message could fill a mailbox."""
ROWS_MAX = 5_000
"""A CSV file with so many rows has about 500 kB."""
ROWS_SHOWN = 25
"""So many rows of a long list are in the e-mail itself. Templates know it as ``rows_shown``."""

# Control characters, hidden characters, surrogates, and characters that change the direction of text, so that a name reads as
# another one. The joiners U+200C and U+200D stay, because Persian and Indic names need them.
_UNFIT = re.compile(
    "[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u00ad\u061c\u180e\u200b\u200e\u200f\u2028-\u202e"
    "\u2060-\u206f\ufeff\ufff9-\ufffb\ud800-\udfff\U000e0000-\U000e0fff]"
)
_LINE_BREAKS = re.compile(r"[\t\r\n]+")
_FOREIGN_BREAKS = re.compile(r"\r\n?")
_NAME = re.compile(r"(?!file_)(?:.*[_ ])?(?:name|supervisors?)", re.IGNORECASE)
_DOT_OF_A_HOST = re.compile(r"[.。．｡](?=[\w-]{2})")
_FORMULA = tuple("=+-@＝＋－＠")
"""A spreadsheet would run a cell that begins with one of these."""


@dataclass(frozen=True, slots=True)
class Fact:
    """A fact that a template declares. Only a table (shape ``rows``) has ``fields``."""

    name: str
    shape: str
    optional: bool = False
    fields: tuple[Fact, ...] = ()


def one_line(text: str) -> str:
    """Return the text on one line, without control characters and hidden ones."""
    return _LINE_BREAKS.sub(" ", _UNFIT.sub("", text)).strip()


def prose(text: str) -> str:
    """Return the text with its line breaks, but without control characters and hidden ones."""
    return _FOREIGN_BREAKS.sub("\n", _UNFIT.sub("", text)).replace("\t", " ").strip()


def without_optional(declared: Sequence[Fact], given: Mapping[str, object]) -> dict[str, object]:
    """Return only the facts that must be given, in tables too."""
    left: dict[str, object] = {}
    for fact in declared:
        value = given.get(fact.name)
        if fact.shape == "rows" and isinstance(value, list):
            left[fact.name] = [without_optional(fact.fields, row) for row in value]
        elif not fact.optional:
            left[fact.name] = value
    return left


def check_facts(
    declared: Sequence[Fact], given: Mapping[str, object], *, portal_url: str, path: str = "facts"
) -> dict[str, object]:
    """Return every declared fact in its shape. A missing optional fact is None.

    Raises:
        Invalid: a fact is missing, unknown or has the wrong shape. The error names it, but not its value.
    """
    for name in given.keys() - {fact.name for fact in declared}:
        raise _fault(f"{path}.{one_line(name)[:60]}", "unknown_fact", "is not declared by the template")
    checked: dict[str, object] = {}
    for fact in declared:
        value, where = given.get(fact.name), f"{path}.{fact.name}"
        if value is None and not fact.optional:
            raise _fault(where, "missing_fact", "is missing")
        checked[fact.name] = None if value is None else _shaped(fact, value, where, portal_url)
    return checked


def _shaped(fact: Fact, value: object, where: str, portal_url: str) -> object:
    if fact.shape == "link":
        return _link(_text(value, where), where, portal_url)
    if fact.shape == "rows":
        return [_row(fact, item, where, portal_url) for item in _items(value, where)]
    if fact.shape == "text":
        return _labeled_line(fact.name, value, where)
    if fact.shape == "texts":
        return [_labeled_line(fact.name, item, where) for item in _items(value, where)]
    return _SHAPED[fact.shape](value, where)


def _number(value: object, where: str) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise _fault(where, "wrong_shape", "must be a whole number")
    return value


def _text(value: object, where: str) -> str:
    if isinstance(value, int) and not isinstance(value, bool):
        return str(value)
    if not isinstance(value, str):
        raise _fault(where, "wrong_shape", "must be text")
    if len(value) > TEXT_CHARS_MAX:
        raise _fault(where, "too_long", f"is longer than {TEXT_CHARS_MAX} characters")
    return value


def _line(value: object, where: str) -> str:
    return one_line(_text(value, where))


def _labeled_line(label: str, value: object, where: str) -> str:
    line = _line(value, where)
    return _DOT_OF_A_HOST.sub(r"\g<0> ", line) if _NAME.fullmatch(label) else line


def _day(value: object, where: str) -> str:
    text = _line(value, where)
    try:
        return f"{date.fromisoformat(text):%A, %B %-d, %Y}"
    except ValueError:
        return text


def brief(day: str | None) -> str:
    """Return a day without its weekday and year, for subjects: "December 1". A missing day gives no text."""
    if day is None:
        return ""
    parts = day.split(", ")
    return parts[1] if len(parts) == 3 else day


joined = sentences.joined


_RANDOM_ID = re.compile(r"\b([0-9a-f]{8})(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}\b")


def is_quotable(reference: str) -> bool:
    """Return whether a person could read a reference out on the phone. Nobody does that with 32 random digits."""
    return _RANDOM_ID.fullmatch(reference) is None


def short_id(reference: str) -> str:
    """Return an id with only the beginning of its random part."""
    return _RANDOM_ID.sub(r"\1", reference)


def listed(row: str, noun: str = "") -> str:
    """Return a row of the daily e-mail with short ids and its noun. Only sites' copies of earlier templates use this."""
    row = short_id(row)
    return f"{noun} {row}" if noun and not re.fullmatch(r"and \d+ more", row) else row


def _items(value: object, where: str) -> Sequence[object]:
    if not isinstance(value, list | tuple):
        raise _fault(where, "wrong_shape", "must be a list")
    if len(value) > ROWS_MAX:
        raise _fault(where, "too_long", f"has more than {ROWS_MAX} entries")
    return value


def _pair(item: object, where: str) -> tuple[str, str]:
    pair = _items(item, where)
    if len(pair) != 2:
        raise _fault(where, "wrong_shape", "must be a list of [label, value]")
    label = _line(pair[0], where)
    return label, _labeled_line(label, pair[1], where)


def _row(fact: Fact, item: object, where: str, portal_url: str) -> dict[str, object]:
    if not isinstance(item, Mapping):
        raise _fault(where, "wrong_shape", "must be a list of objects")
    return check_facts(fact.fields, item, portal_url=portal_url, path=where)


def _link(value: str, where: str, portal_url: str) -> str:
    """Return the whole address. A link in a fact can only lead to the portal."""
    if not re.fullmatch(r"[\x21-\x7e]+", value) or "\\" in value:
        raise _fault(where, "wrong_shape", "must be a web address in plain ASCII")
    if value.startswith("/") and not value.startswith("//"):
        return portal_url.rstrip("/") + value
    if urlsplit(value)[:2] != urlsplit(portal_url)[:2]:
        raise _fault(where, "foreign_link", "must lead to the portal")
    return value


def _fault(where: str, code: str, text: str) -> Invalid:
    return Invalid(f"{where} {text}", faults=(FieldFault(where, code, text),))


_SHAPED: Mapping[str, Callable[[object, str], object]] = {
    "prose": lambda value, where: prose(_text(value, where)),
    "number": _number,
    "date": _day,
    "pairs": lambda value, where: [_pair(item, where) for item in _items(value, where)],
}
SHAPES = frozenset({*_SHAPED, "text", "texts", "link"})


@dataclass(frozen=True, slots=True)
class Table:
    """A list of facts that is attached as a CSV file if it has so many rows."""

    fact: Fact
    from_rows: int


def tables_of(tables: Mapping[str, Table], facts: Mapping[str, object]) -> Iterator[Attachment]:
    """Yield the CSV files of a notice (RFC 4180). Days and numbers are as in the facts. ``check_facts`` has checked these."""
    for name, table in tables.items():
        rows = facts.get(table.fact.name)
        if isinstance(rows, Sequence) and len(rows) >= table.from_rows:
            yield Attachment(name, "text/csv", _csv([field.name for field in table.fact.fields], rows))


def _csv(columns: Sequence[str], rows: Sequence[Mapping[str, object]]) -> str:
    written = io.StringIO()
    table = csv.writer(written)
    table.writerow(columns)
    table.writerows([_cell(row.get(name)) for name in columns] for row in rows)
    return written.getvalue()


def _cell(value: object) -> str:
    text = "" if value is None else one_line(str(value))
    return f"'{text}" if text.startswith(_FORMULA) else text
