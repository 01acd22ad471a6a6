"""Read what only the text of a record as it was sent still has: addresses, phones, the day sold (rule 50)."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from functools import cache, partial
from typing import Any, Final

from messages.record_layout import JSON_NAMES

Original = Callable[[str], str]
"""A function that returns the text of an ASAP field, such as ``PAT12``. It is empty if the record does not have the field."""
_SEGMENTS: Final = ("PAT", "DSP", "PRE")


def read_original(text: str) -> Original:
    """Return the fields of a record, which came in an ASAP file or as JSON."""
    return _read(text, _SEGMENTS)


def read_whole_original(text: str) -> Original:
    """Return the fields of a record with those of AIR, which no report needs."""
    return _read(text, (*_SEGMENTS, "AIR"))


def _read(text: str, names: Sequence[str]) -> Original:
    if text.startswith("{"):
        return _fields_of_json(json.loads(text))
    separator = text[3:4]
    pieces = text.split(_terminator(text, f"DSP{separator}"))
    segments = {piece[:3]: piece.split(separator) for piece in pieces if piece[:3] in names}

    def value(field: str) -> str:
        segment, position = _place_of(field)
        fields = segments.get(segment, ())
        return fields[position].strip() if position < len(fields) else ""

    return value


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
    separator = text[3:4]
    pieces = text.split(_terminator(text, f"DSP{separator}"))
    return [partial(_of_segment, piece.split(separator)) for piece in pieces if piece[:3] == "CDI"]


def _of_segment(fields: Sequence[str], field: str) -> str:
    position = int(field[3:])
    return fields[position].strip() if position < len(fields) else ""


def _of_json_ingredient(ingredient: Mapping[str, Any], field: str) -> str:
    return str(ingredient.get(JSON_NAMES[field].rpartition(".")[2]) or "").strip()


def _fields_of_json(record: Mapping[str, Any]) -> Original:
    def value(field: str) -> str:
        found: Any = record
        for name in JSON_NAMES[field].split("."):
            found = found.get(name)
            if found is None:
                return ""
        return str(found).strip()

    return value


def _terminator(text: str, dispensing: str) -> str:
    """Return the character before the DSP segment. No name or address has it, because a file may not contain it there."""
    at = text.find(dispensing, 4)
    while at > 0 and (text[at - 1].isalnum() or text[at - 1] in f" {text[3]}"):
        at = text.find(dispensing, at + 1)
    return text[at - 1] if at > 0 else "\n"
