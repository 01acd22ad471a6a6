"""Read JSON and TOML in any encoding that editors use. Errors say where the problem is, but never quote a value."""

import re
import tomllib
from contextlib import suppress
from itertools import pairwise
from typing import Any, Final

from pydantic_core import from_json

from messages.errors import Malformed
from messages.files.archives import is_archive
from messages.files.text import convert_to_utf8, decode_file

_TOML_LOCATION: Final = re.compile(r"\((at line (?P<line>\d+), column (?P<column>\d+)|at end of document)\)$")
_PASTED_CHARACTERS: Final = tuple("\u00a0“”‘’")
"""Web pages and word processors put these in place of spaces and straight quotation marks."""
_TOML_HEADING: Final = re.compile(r"^[ \t]*\[[\w.-]+\]", re.MULTILINE)


def build_json_error(raw: bytes) -> Malformed:
    """Return the error for a body that a parser has rejected, with the cause and its location."""
    return Malformed(f"The body is not valid JSON: {_describe_json_error(raw)}.", field="body", code="not_json")


def _describe_json_error(raw: bytes) -> str:
    if is_archive(raw):
        return "it is a ZIP or gzip file. Extract it, or send gzip data with the content encoding set to gzip"
    try:
        from_json(convert_to_utf8(raw))
    except ValueError as error:
        return str(error)  # It has the cause, the line and the column, but no value.
    return "it is nested too deeply"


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
