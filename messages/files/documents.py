"""Read JSON and TOML in any encoding that editors use. Errors say where the problem is, but never quote a value."""

from __future__ import annotations

import json
import re
import tomllib
from contextlib import suppress
from itertools import pairwise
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
_TOML_LOCATION: Final = re.compile(r"\((at line (?P<line>\d+), column (?P<column>\d+)|at end of document)\)$")
_PASTED_CHARACTERS: Final = tuple("\u00a0“”‘’")
"""Web pages and word processors put these in place of spaces and straight quotation marks."""
_TOML_HEADING: Final = re.compile(r"^[ \t]*\[[\w.-]+\]", re.MULTILINE)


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
    text = decode_file(raw)
    try:
        return tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        location = _TOML_LOCATION.search(str(error))  # The rest of the text may contain a value.
        detail = location[1] + _explain_toml_error(str(error), text, location) if location else "a value is too large"
        raise Malformed(f"The file is not valid TOML: {detail}.") from None


def _explain_toml_error(error: str, text: str, location: re.Match[str]) -> str:
    """Return a clause that names a cause which is hard to see in the line, or nothing."""
    if error.startswith("Cannot overwrite"):
        return ", a name is set a second time"
    if location["line"] is None:
        return ""
    line = text.split("\n")[int(location["line"]) - 1]
    rest = line[int(location["column"]) - 1 :]
    return ", replace the no-break space or curly quotation mark" if rest.startswith(_PASTED_CHARACTERS) else ""


def parse_pasted_toml(raw: bytes) -> dict[str, Any]:
    """Return the content of a TOML file in which a table may be continued under a second heading.

    TOML forbids that, but it is what happens when someone pastes an example into a file that has the table already.

    Raises:
        Malformed: it is not TOML, or a name has two different values.
    """
    with suppress(Malformed):
        return parse_toml(raw)
    text = decode_file(raw)
    starts = [heading.start() for heading in _TOML_HEADING.finditer(text)]
    document: dict[str, Any] = {}
    for start, end in pairwise([0, *starts, len(text)]):
        earlier_lines = "\n" * text.count("\n", 0, start)  # An error then has its line number in the whole file.
        _merge_table(document, parse_toml((earlier_lines + text[start:end]).encode()), prefix="")
    return document


def _merge_table(table: dict[str, Any], additions: dict[str, Any], *, prefix: str) -> None:
    for name, value in additions.items():
        earlier_value = table.setdefault(name, value)
        if isinstance(earlier_value, dict) and isinstance(value, dict):
            _merge_table(earlier_value, value, prefix=f"{prefix}{name}.")
        elif earlier_value != value:
            raise Malformed(f"{prefix}{name} is set twice, with different values. Remove one of them.")
