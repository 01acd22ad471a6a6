"""Show the structure of a message body without its values, so that an operator sees field names but no patient data.

A value's shape is its text with each digit replaced by 9 and each letter by A. A body is JSON or a pharmacy's ASAP file.
"""

import json
from collections import Counter
from collections.abc import Iterator
from itertools import islice

from messages.asap.table import VERSIONS, get_segment_fields
from messages.asap.validation_errors import mask_with_length
from messages.codec import safe_field_name
from messages.errors import Malformed
from messages.files.text import convert_to_utf8

_FIELDS_MAX = 200


def describe_redacted_body(body: bytes) -> list[tuple[str, str]]:
    """Return each field with the shape of its value. For an ASAP file, return each segment type with its count."""
    size = len(body)
    try:
        body = convert_to_utf8(body)
        if body.startswith(b"TH"):  # An ASAP file begins with its transaction header.
            return _count_segments(body)
        document = json.loads(body)
    except Malformed, ValueError, RecursionError:
        return [("body", f"{size} bytes, not JSON")]
    try:
        shapes = list(islice(_walk_fields(document, ""), _FIELDS_MAX + 1))
    except RecursionError:
        return [("body", f"{size} bytes, nested too deeply")]
    if len(shapes) > _FIELDS_MAX:
        return [*shapes[:_FIELDS_MAX], ("…", "more fields, not shown")]
    return shapes


def _walk_fields(value: object, path: str) -> Iterator[tuple[str, str]]:
    """Yield the dotted path and the shape of every leaf in a JSON value."""
    prefix = f"{path}." if path else ""
    if isinstance(value, dict) and value:
        for name, child in value.items():
            # A name that no message type defines could be personal data, so ``safe_field_name`` replaces it.
            yield from _walk_fields(child, prefix + safe_field_name(name))
    elif isinstance(value, list) and value:
        for index, child in enumerate(value):
            yield from _walk_fields(child, f"{prefix}{index}")
    else:
        yield path or "body", _describe_leaf(value)


def _describe_leaf(value: object) -> str:
    match value:
        case dict() | list():
            return "empty"
        case None:
            return "null"
        case bool():
            return "true or false"
        case str():
            return mask_with_length(value)
        case _:
            return f"number {mask_with_length(str(value))}"


def _count_segments(body: bytes) -> list[tuple[str, str]]:
    """Count an ASAP file's segments by type. The separator follows ``TH``, and the header's ninth field is the terminator."""
    text = body.decode("latin-1")
    separator = text[2:3]
    header = text.split(separator, 9) if separator else []
    terminator = header[9][:1] if len(header) == 10 else ""
    if not terminator:
        return [("body", f"{len(body)} bytes, an ASAP file whose segments cannot be separated")]
    names = [segment.strip().split(separator, 1)[0] for segment in text.split(terminator)]
    # In a damaged file, any value can begin a segment, and a name such as LEE looks like a segment's ID.
    known_names = {name for version in VERSIONS for name in get_segment_fields(version)}
    counts = Counter(name if name in known_names else "(unnamed)" for name in names if name)
    return [(name, f"{number} segment{'s' if number > 1 else ''}") for name, number in counts.items()]
