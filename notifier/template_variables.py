"""Declare and validate the template variables of emails. A notice is a type of email, and a fact is one variable.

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
It gets a space after each dot that could be part of a host name, so that no mail program takes "St.Clair" or "example.org"
for a link. Initials such as "J.R." stay as they are, and so does a fact whose name begins with ``file_``.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from functools import cache, partial
from typing import NamedTuple
from urllib.parse import urlsplit

from messages.errors import FieldFault, Invalid
from messages.values.date_display import format_date

TEXT_CHARS_MAX = 10_000
"""No notification needs a longer text, and one message could otherwise fill a mailbox."""
ROWS_MAX = 5_000
"""A CSV file with so many rows has up to 3 MB."""
ROWS_SHOWN = 25
"""How many rows of a long list the email itself shows. Templates know it as ``rows_shown``."""
_UNKNOWN_NAME_CHARS_MAX = 60  # An error repeats only so much of a name that a sender made up.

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


@dataclass(frozen=True, slots=True)
class Fact:
    """A fact that a template declares. Only a table (shape ``rows``) has ``fields``."""

    name: str
    shape: str
    optional: bool = False
    fields: tuple[Fact, ...] = ()


class _Place(NamedTuple):
    """The fact that a value is for, with what its conversion needs to know."""

    fact: Fact
    path: str
    """The fact's name in errors, such as ``facts.rows.name``."""
    portal_url: str


def one_line(text: str) -> str:
    """Return the text on one line, without control characters and hidden ones."""
    if text.isascii() and text.isprintable():  # Nearly every cell of a long table is.
        return text.strip()
    return _LINE_BREAKS.sub(" ", _UNSAFE_CHARS.sub("", text)).strip()


def prose(text: str) -> str:
    """Return the text with its line breaks, but without control characters and hidden ones."""
    return _CARRIAGE_RETURNS.sub("\n", _UNSAFE_CHARS.sub("", text)).replace("\t", " ").strip()


def without_optional(declared: Sequence[Fact], values: Mapping[str, object]) -> dict[str, object]:
    """Return the variables without the optional ones. An optional table stays, so that its rows are tried without theirs."""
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
    (variables,) = _convert_objects(declared, [values], portal_url, path)
    return variables


def _convert_objects(
    declared: Sequence[Fact], objects: Sequence[Mapping[str, object]], portal_url: str, path: str
) -> list[dict[str, object]]:
    """Convert objects that have the same facts. A text that a table's column repeats is converted only once."""
    if undeclared := set[str]().union(*objects) - {fact.name for fact in declared}:
        name = one_line(min(undeclared))[:_UNKNOWN_NAME_CHARS_MAX]
        raise _validation_error(f"{path}.{name}", "unknown_fact", "is not declared by the template")
    converted: list[dict[str, object]] = [{} for _ in objects]
    for fact in declared:
        convert = partial(_convert_value, place=_Place(fact, f"{path}.{fact.name}", portal_url))
        convert_text = cache(convert)
        for values, result in zip(objects, converted, strict=True):
            value = values.get(fact.name)
            result[fact.name] = convert_text(value) if value is None or isinstance(value, str) else convert(value)
    return converted


def _convert_value(value: object, place: _Place) -> object:
    if value is not None:
        return _CONVERTERS[place.fact.shape](value, place)
    if not place.fact.optional:
        raise _validation_error(place.path, "missing_fact", "is missing")
    return None


def _convert_text(value: object, place: _Place) -> str:
    return _unlink_if_name(place.fact.name, _require_line(value, place.path))


def _convert_texts(value: object, place: _Place) -> list[str]:
    return [_convert_text(item, place) for item in _require_list(value, place.path)]


def _convert_prose(value: object, place: _Place) -> str:
    return prose(_require_text(value, place.path))


def _convert_number(value: object, place: _Place) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise _validation_error(place.path, "wrong_shape", "must be a whole number")
    return value


def _convert_date(value: object, place: _Place) -> str:
    text = _require_line(value, place.path)
    try:
        return format_date(date.fromisoformat(text), weekday=True)
    except ValueError:
        return text


def _convert_pairs(value: object, place: _Place) -> list[tuple[str, str]]:
    pairs = []
    for item in _require_list(value, place.path):
        pair = _require_list(item, place.path)
        if len(pair) != 2:
            raise _validation_error(place.path, "wrong_shape", "must be a list of [label, value]")
        label, text = (_require_line(part, place.path) for part in pair)
        pairs.append((label, _unlink_if_name(label, text)))
    return pairs


def _convert_rows(value: object, place: _Place) -> list[dict[str, object]]:
    items = _require_list(value, place.path)
    rows = [item for item in items if isinstance(item, Mapping)]
    if len(rows) < len(items):
        raise _validation_error(place.path, "wrong_shape", "must be a list of objects")
    return _convert_objects(place.fact.fields, rows, place.portal_url, place.path)


def _convert_link(value: object, place: _Place) -> str:
    """Return the whole address. A link in a fact can only lead to the portal."""
    url = _require_text(value, place.path)
    if not re.fullmatch(r"[\x21-\x7e]+", url) or "\\" in url:
        raise _validation_error(place.path, "wrong_shape", "must be a URL with only ASCII characters")
    if url.startswith("/") and not url.startswith("//"):
        return place.portal_url.rstrip("/") + url
    try:
        link = urlsplit(url)
    except ValueError:
        raise _validation_error(place.path, "wrong_shape", "must be a valid URL") from None
    portal = urlsplit(place.portal_url)
    if (link.scheme, link.netloc) != (portal.scheme, portal.netloc):
        raise _validation_error(place.path, "foreign_link", "must be a link to the portal")
    return url


_CONVERTERS: Mapping[str, Callable[[object, _Place], object]] = {
    "text": _convert_text,
    "texts": _convert_texts,
    "prose": _convert_prose,
    "number": _convert_number,
    "date": _convert_date,
    "pairs": _convert_pairs,
    "link": _convert_link,
    "rows": _convert_rows,
}
SHAPES = frozenset(_CONVERTERS.keys() - {"rows"})
"""The shapes that ``notice.toml`` can name. It declares rows by giving their fields instead."""


def _unlink_if_name(label: str, line: str) -> str:
    """Keep mail clients from turning a line into a link, if its label says that it is a person's name."""
    return _DOT_IN_HOST_NAME.sub(r"\g<0> ", line) if _NAME_LABEL.fullmatch(label) else line


def _require_line(value: object, field_path: str) -> str:
    return one_line(_require_text(value, field_path))


def _require_text(value: object, field_path: str) -> str:
    if isinstance(value, int) and not isinstance(value, bool):
        return str(value)
    if not isinstance(value, str):
        raise _validation_error(field_path, "wrong_shape", "must be text")
    if len(value) > TEXT_CHARS_MAX:
        raise _validation_error(field_path, "too_long", f"is longer than {TEXT_CHARS_MAX} characters")
    return value


def _require_list(value: object, field_path: str) -> Sequence[object]:
    if not isinstance(value, list | tuple):
        raise _validation_error(field_path, "wrong_shape", "must be a list")
    if len(value) > ROWS_MAX:
        raise _validation_error(field_path, "too_long", f"has more than {ROWS_MAX} entries")
    return value


def _validation_error(field_path: str, code: str, text: str) -> Invalid:
    return Invalid(f"{field_path} {text}", faults=(FieldFault(field=field_path, code=code, text=text),))
