"""Show the structure of a body without its values, so that an operator sees field names but no patient data."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator

from messages.asap.validation_errors import shape
from messages.codec import safe_field_name
from messages.files.documents import plain_json

_SEGMENT = re.compile(r"[A-Z][A-Z0-9]{1,2}")
_FIELDS_MAX = 200


def shapes_of(body: bytes) -> list[tuple[str, str]]:
    """Return each field with the shape of its value. For an ASAP file, return each segment with its number."""
    size, body = len(body), plain_json(body)
    if body.startswith(b"TH"):
        return _segments(body)
    try:
        document = json.loads(body)
    except (ValueError, RecursionError):
        return [("body", f"{size} bytes, not JSON")]
    found: list[tuple[str, str]] = []
    for pair in _shapes(document, ""):
        if len(found) == _FIELDS_MAX:
            return [*found, ("…", "more fields, not shown")]
        found.append(pair)
    return found


def _shapes(value: object, path: str) -> Iterator[tuple[str, str]]:
    match value:
        case dict() if value:
            for name, inner in value.items():
                yield from _shapes(inner, f"{path}.{safe_field_name(name)}" if path else safe_field_name(name))
        case list() if value:
            for place, inner in enumerate(value):
                yield from _shapes(inner, f"{path}.{place}" if path else str(place))
        case dict() | list():
            yield path or "body", "empty"
        case None:
            yield path or "body", "null"
        case bool():
            yield path or "body", "true or false"
        case str():
            yield path or "body", shape(value)
        case _:
            yield path or "body", f"number {shape(str(value))}"


def _segments(body: bytes) -> list[tuple[str, str]]:
    """Count the segments of an ASAP file. The character after TH separates fields, the one in TH09 ends each segment."""
    text = body.decode("latin-1")
    separator = text[2:3]
    header = text.split(separator, 9) if separator else []
    terminator = header[9][:1] if len(header) == 10 else ""
    if not terminator:
        return [("body", f"{len(body)} bytes, an ASAP file whose segments cannot be separated")]
    names = [segment.strip().split(separator, 1)[0] for segment in text.split(terminator)]
    counted = Counter(name if _SEGMENT.fullmatch(name) else "(unnamed)" for name in names if name)
    return [(name, f"{number} segment{'s' if number > 1 else ''}") for name, number in counted.items()]
