"""Read JSON and TOML in any encoding that editors use. Errors give the line and column, but never quote the text."""

from __future__ import annotations

import json
import re
import tomllib
from typing import Any, Final

from messages.errors import Malformed
from messages.files.archives import is_archive
from messages.files.text import decode_file

_JSON_CAUSES: Final = {
    "Illegal trailing comma": "remove the comma",
    "Expecting property name": "a field name in straight double quotes is missing",
    "Expecting ','": "a comma or a closing bracket is missing",
    "Expecting ':'": "a colon is missing",
    "Unterminated string": "the closing quotation mark is missing for the string",
    "Invalid control": "a string contains a line break or a tab",
    "Invalid \\": "a backslash must be doubled",
    "Extra data": "there is extra data after the end of the document",
}
_TOML_LOCATION: Final = re.compile(r"\((at line \d+, column \d+|at end of document)\)$")


def convert_json_to_utf8(raw: bytes) -> bytes:
    """Return JSON in UTF-8 without a byte order mark, as parsers need it. Damaged UTF-16 is left for them to refuse."""
    if raw.isascii() and 0 not in raw[:2]:
        return raw
    try:
        return decode_file(raw).encode()
    except Malformed:
        return raw


def build_json_error(raw: bytes) -> Malformed:
    """Return the error for a body that a parser has rejected, with the cause and its location."""
    return Malformed(f"The body is not valid JSON: {_describe_json_error(raw)}.", field="body", code="not_json")


def _describe_json_error(raw: bytes) -> str:
    if is_archive(raw):
        return "it is a ZIP or gzip file. Extract it, or send gzip data with the content encoding set to gzip"
    try:
        # The hook returns nothing and numbers become their lengths, so the parsed body needs no memory.
        json.loads(decode_file(raw), object_pairs_hook=lambda _: None, parse_int=len, parse_float=len)
    except Malformed:
        return "its UTF-16 text is corrupted or truncated"
    except RecursionError:
        return "it is nested too deeply"
    except json.JSONDecodeError as error:
        cause, offset = _find_json_error_cause(error)
        line = error.doc.count("\n", 0, offset) + 1
        column = offset - error.doc.rfind("\n", 0, offset)
        return f"{cause} at line {line}, column {column}" if error.doc.strip() else "it is empty"
    # The standard library accepts the body, so it was rejected by pydantic's JSON parser, which is stricter in these ways.
    return "it is nested too deeply, or contains an invalid number or \\u escape"


def _find_json_error_cause(error: json.JSONDecodeError) -> tuple[str, int]:
    """Return the cause in plain language, and its offset in the document."""
    before, rest = error.doc[: error.pos].rstrip(), error.doc[error.pos :]
    if not rest.strip():
        return "it ends unexpectedly", error.pos
    if before.endswith(",") and rest.startswith(("]", "}")):
        return "remove the comma", len(before) - 1
    causes = (text for start, text in _JSON_CAUSES.items() if error.msg.startswith(start))
    return next(causes, "a value is missing, or is not enclosed in straight double quotes"), error.pos


def parse_toml(raw: bytes) -> dict[str, Any]:
    """Return the content of a TOML file.

    Raises:
        Malformed: it is not TOML.
    """
    try:
        return tomllib.loads(decode_file(raw))
    except (ValueError, RecursionError) as error:
        location = _TOML_LOCATION.search(str(error))  # The rest of the text may contain a value.
        raise Malformed(f"The file is not valid TOML: {location[1] if location else 'a value is too large'}.") from None
