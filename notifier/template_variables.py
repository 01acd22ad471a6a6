"""Declare, validate and format the template variables of emails. A notice is a type of email, and a fact is one variable.

``notice.toml`` gives each fact a shape, which is its type. A trailing ``?`` makes the fact optional, and a missing one is None.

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
from messages.values.date_display import format_date
from notifier.mime import Attachment

TEXT_CHARS_MAX = 10_000
"""No notification needs a longer text, and one message could otherwise fill a mailbox."""
ROWS_MAX = 5_000
"""A CSV file with so many rows has about 500 kB."""
ROWS_SHOWN = 25
"""How many rows of a long list the email itself shows. Templates know it as ``rows_shown``."""

# Control characters, hidden characters, surrogates, and characters that change the direction of text, so that a name reads as
# another one. The joiners U+200C and U+200D stay, because Persian and Indic names need them.
_UNSAFE_CHARS = re.compile(
    "[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u00ad\u061c\u180e\u200b\u200e\u200f\u2028-\u202e"
    "\u2060-\u206f\ufeff\ufff9-\ufffb\ud800-\udfff\U000e0000-\U000e0fff]"
)
_LINE_BREAKS = re.compile(r"[\t\r\n]+")
_CARRIAGE_RETURNS = re.compile(r"\r\n?")
_NAME_LABEL = re.compile(r"(?!file_)(?:.*[_ ])?(?:name|supervisors?)", re.IGNORECASE)
_DOT_IN_HOST_NAME = re.compile(r"[.。．｡](?=[\w-]{2})")
_FORMULA_PREFIXES = tuple("=+-@＝＋－＠")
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
    return _LINE_BREAKS.sub(" ", _UNSAFE_CHARS.sub("", text)).strip()


def prose(text: str) -> str:
    """Return the text with its line breaks, but without control characters and hidden ones."""
    return _CARRIAGE_RETURNS.sub("\n", _UNSAFE_CHARS.sub("", text)).replace("\t", " ").strip()


def without_optional(declared: Sequence[Fact], values: Mapping[str, object]) -> dict[str, object]:
    """Return only the required variables, in the rows of tables too."""
    required: dict[str, object] = {}
    for fact in declared:
        value = values.get(fact.name)
        if fact.shape == "rows" and isinstance(value, list):
            required[fact.name] = [without_optional(fact.fields, row) for row in value]
        elif not fact.optional:
            required[fact.name] = value
    return required


def validate_variables(
    declared: Sequence[Fact], values: Mapping[str, object], *, portal_url: str, path: str = "facts"
) -> dict[str, object]:
    """Return every declared variable, converted to its shape. A missing optional variable is None.

    Raises:
        Invalid: a fact is missing, unknown or has the wrong shape. The error names it, but not its value.
    """
    for name in values.keys() - {fact.name for fact in declared}:
        raise _validation_error(f"{path}.{one_line(name)[:60]}", "unknown_fact", "is not declared by the template")
    checked: dict[str, object] = {}
    for fact in declared:
        value = values.get(fact.name)
        field_path = f"{path}.{fact.name}"
        if value is None and not fact.optional:
            raise _validation_error(field_path, "missing_fact", "is missing")
        checked[fact.name] = None if value is None else _convert_value(fact, value, field_path, portal_url)
    return checked


def _convert_value(fact: Fact, value: object, field_path: str, portal_url: str) -> object:
    if fact.shape == "link":
        return _convert_link(_require_text(value, field_path), field_path, portal_url)
    if fact.shape == "rows":
        return [_convert_row(fact, item, field_path, portal_url) for item in _require_list(value, field_path)]
    if fact.shape == "text":
        return _convert_labeled_line(fact.name, value, field_path)
    if fact.shape == "texts":
        return [_convert_labeled_line(fact.name, item, field_path) for item in _require_list(value, field_path)]
    return _CONVERTERS[fact.shape](value, field_path)


def _require_integer(value: object, field_path: str) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise _validation_error(field_path, "wrong_shape", "must be a whole number")
    return value


def _require_text(value: object, field_path: str) -> str:
    if isinstance(value, int) and not isinstance(value, bool):
        return str(value)
    if not isinstance(value, str):
        raise _validation_error(field_path, "wrong_shape", "must be text")
    if len(value) > TEXT_CHARS_MAX:
        raise _validation_error(field_path, "too_long", f"is longer than {TEXT_CHARS_MAX} characters")
    return value


def _convert_line(value: object, field_path: str) -> str:
    return one_line(_require_text(value, field_path))


def _convert_labeled_line(label: str, value: object, field_path: str) -> str:
    """Convert one line. If its label says that it is a person's name, keep mail clients from turning it into a link."""
    line = _convert_line(value, field_path)
    return _DOT_IN_HOST_NAME.sub(r"\g<0> ", line) if _NAME_LABEL.fullmatch(label) else line


def _format_date(value: object, field_path: str) -> str:
    text = _convert_line(value, field_path)
    try:
        return format_date(date.fromisoformat(text), weekday=True)
    except ValueError:
        return text


def brief(day: str | None) -> str:
    """Shorten "Tuesday, December 1, 2026" to "December 1", for subjects. A missing date gives an empty string."""
    if day is None:
        return ""
    parts = day.split(", ")
    return parts[1] if len(parts) == 3 else day


def without_weekday(day: str) -> str:
    """Shorten "Tuesday, December 1, 2026" to "December 1, 2026", for lists and tables. Other text is unchanged."""
    parts = day.split(", ")
    return ", ".join(parts[1:]) if len(parts) == 3 else day


joined = sentences.join_with_and


_RANDOM_ID = re.compile(r"\b([0-9a-f]{8})(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}\b")


def is_quotable(reference: str) -> bool:
    """Return whether a person could read a reference out on the phone. Nobody does that with 32 random digits."""
    return _RANDOM_ID.fullmatch(reference) is None


def short_id(reference: str) -> str:
    """Return an id with only the beginning of its random part."""
    return _RANDOM_ID.sub(r"\1", reference)


def format_highlights(counts: Sequence[int | None]) -> str:
    """Format the numbers of urgent, newly late, new and (optionally) still late items, as in "1 urgent, 12 new"."""
    labeled = zip(counts, ("urgent", "newly late", "new", "still late"), strict=False)
    return ", ".join(f"{count:,} {label}" for count, label in labeled if count)


def listed(row: str, noun: str = "") -> str:
    """Format a row of the daily digest with short IDs and its noun. Only sites' copies of earlier templates use this."""
    row = short_id(row)
    return f"{noun} {row}" if noun and not re.fullmatch(r"and \d+ more", row) else row


def _require_list(value: object, field_path: str) -> Sequence[object]:
    if not isinstance(value, list | tuple):
        raise _validation_error(field_path, "wrong_shape", "must be a list")
    if len(value) > ROWS_MAX:
        raise _validation_error(field_path, "too_long", f"has more than {ROWS_MAX} entries")
    return value


def _convert_pair(item: object, field_path: str) -> tuple[str, str]:
    pair = _require_list(item, field_path)
    if len(pair) != 2:
        raise _validation_error(field_path, "wrong_shape", "must be a list of [label, value]")
    raw_label, value = pair
    label = _convert_line(raw_label, field_path)
    return label, _convert_labeled_line(label, value, field_path)


def _convert_row(fact: Fact, item: object, field_path: str, portal_url: str) -> dict[str, object]:
    if not isinstance(item, Mapping):
        raise _validation_error(field_path, "wrong_shape", "must be a list of objects")
    return validate_variables(fact.fields, item, portal_url=portal_url, path=field_path)


def _convert_link(value: str, field_path: str, portal_url: str) -> str:
    """Return the whole address. A link in a fact can only lead to the portal."""
    if not re.fullmatch(r"[\x21-\x7e]+", value) or "\\" in value:
        raise _validation_error(field_path, "wrong_shape", "must be a URL with only ASCII characters")
    if value.startswith("/") and not value.startswith("//"):
        return portal_url.rstrip("/") + value
    try:
        link = urlsplit(value)
    except ValueError:
        raise _validation_error(field_path, "wrong_shape", "must be a valid URL") from None
    portal = urlsplit(portal_url)
    if (link.scheme, link.netloc) != (portal.scheme, portal.netloc):
        raise _validation_error(field_path, "foreign_link", "must be a link to the portal")
    return value


def _validation_error(field_path: str, code: str, text: str) -> Invalid:
    return Invalid(f"{field_path} {text}", faults=(FieldFault(field=field_path, code=code, text=text),))


_CONVERTERS: Mapping[str, Callable[[object, str], object]] = {
    "prose": lambda value, field_path: prose(_require_text(value, field_path)),
    "number": _require_integer,
    "date": _format_date,
    "pairs": lambda value, field_path: [_convert_pair(item, field_path) for item in _require_list(value, field_path)],
}
SHAPES = frozenset({*_CONVERTERS, "text", "texts", "link"})


@dataclass(frozen=True, slots=True)
class CsvAttachmentRule:
    """A list variable that is attached as a CSV file if it has at least ``from_rows`` rows."""

    fact: Fact
    from_rows: int


def build_csv_attachments(tables: Mapping[str, CsvAttachmentRule], facts: Mapping[str, object]) -> Iterator[Attachment]:
    """Yield the CSV files of a notice (RFC 4180). The variables must be validated. Dates and numbers are not reformatted.

    A cell that a spreadsheet could take for a formula, such as one with a leading minus sign, gets an apostrophe in front.
    """
    for name, table in tables.items():
        rows = facts.get(table.fact.name)
        if isinstance(rows, Sequence) and len(rows) >= table.from_rows:
            yield Attachment(
                name=name, media_type="text/csv", text=_format_csv([field.name for field in table.fact.fields], rows)
            )


def _format_csv(columns: Sequence[str], rows: Sequence[Mapping[str, object]]) -> str:
    output = io.StringIO()
    table = csv.writer(output)
    table.writerow(columns)
    table.writerows([_format_cell(row.get(name)) for name in columns] for row in rows)
    return output.getvalue()


def _format_cell(value: object) -> str:
    text = "" if value is None else one_line(str(value))
    return f"'{text}" if text.startswith(_FORMULA_PREFIXES) else text
