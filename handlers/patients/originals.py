"""Read what only the text of a record as it was sent still has: addresses, phones, the day sold (rule 50)."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Any, Final

from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.normalization import BLANKS, plain_value
from messages.asap.values import iso_date
from messages.files.text import UTF_8
from messages.record_layout import JSON_NAMES
from messages.values.typed import read_date

Original = Callable[[str], str]
"""A function that returns the plain value of an ASAP field, such as ``PAT12``. It is empty if the record does not have it."""
_SEGMENTS: Final = ("PAT", "DSP", "PRE")
_DATES: Final = frozenset({"PAT18", "DSP03", "DSP05", "DSP17", "AIR12", "AIR26"})


def read_original(text: str) -> Original:
    """Return the fields of a record, which came in an ASAP file or as JSON."""
    return _read(text, _SEGMENTS)


def read_whole_original(text: str) -> Original:
    """Return the fields of a record with those of AIR, which no report needs."""
    return _read(text, (*_SEGMENTS, "AIR"))


def _read(text: str, names: Sequence[str]) -> Original:
    if text.startswith("{"):
        return _fields_of_json(json.loads(text))
    segments = {fields[0]: fields for fields in _segments(text) if fields[0] in names}
    return lambda field: _of_segment(segments.get(_place_of(field)[0], ()), field)


def _segments(text: str) -> list[list[str]]:
    separator = text[3:4]
    terminator = _terminator(text, f"DSP{separator}")
    if ESCAPE in text:
        escapes = Escapes(separator, terminator)
        pieces = escapes.hide(text.encode(), UTF_8).decode().split(terminator)
        segments = [[escapes.meant(field) for field in piece.split(separator)] for piece in pieces]
        if not _is_shifted({fields[0]: fields for fields in segments}):
            return segments
    return [piece.split(separator) for piece in text.split(terminator)]


def _is_shifted(segments: Mapping[str, Sequence[str]]) -> bool:
    """Return whether reading escapes moved required fields. Earlier releases knew none, and stored values that end in a caret."""
    born_on, filled_on, prescriber = (
        _of_segment(segments.get(one[:3], ()), one) for one in ("PAT18", "DSP05", "PRE06")
    )
    return not (iso_date(born_on) and iso_date(filled_on) and prescriber)


@cache
def _place_of(field: str) -> tuple[str, int]:
    return field[:3], int(field[3:])


def patient_text(text: str) -> str:
    """Return a part of a record that has all fields of the patient. Records in which it is equal need to be read only once."""
    is_json = text.startswith("{")
    end = text.find('"prescriber":', text.find('"patient":')) if is_json else text.rfind(f"DSP{text[3:4]}")
    return text[:end] if end > 0 else text


def read_ingredients(text: str) -> list[Original]:
    """Return the fields of each ingredient of a compound, such as ``CDI04``."""
    if text.startswith("{"):
        return [partial(_of_json_ingredient, one) for one in json.loads(text).get("ingredients") or ()]
    ingredients = (fields for fields in _segments(text) if fields[0] == "CDI" and "".join(fields[1:]).strip(BLANKS))
    return [partial(_of_segment, fields) for fields in ingredients]


def _of_segment(fields: Sequence[str], field: str) -> str:
    position = _place_of(field)[1]
    return plain_value(field, fields[position].strip()) if position < len(fields) else ""


def _of_json_ingredient(ingredient: Mapping[str, Any], field: str) -> str:
    return plain_value(field, str(ingredient.get(JSON_NAMES[field].rpartition(".")[2]) or "").strip())


def _fields_of_json(record: Mapping[str, Any]) -> Original:
    def value(field: str) -> str:
        found: Any = record
        for name in JSON_NAMES[field].split("."):
            found = found.get(name)
            if found is None:
                return ""
        if field in _DATES:
            with suppress(ValueError):
                return read_date(str(found)).isoformat()
        return plain_value(field, str(found).strip())

    return value


def _terminator(text: str, dispensing: str) -> str:
    """Return the character before the DSP segment. No name or address has it, because a file may not contain it there."""
    at = text.find(dispensing, 4)
    while at > 0 and (text[at - 1].isalnum() or text[at - 1] in f" {text[3]}"):
        at = text.find(dispensing, at + 1)
    return text[at - 1] if at > 0 else "\n"
