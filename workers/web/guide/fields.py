"""Describe the fields of a message in English, from its JSON Schema, for the developers' guide."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache
from typing import Any, NamedTuple

from messages.message import Message

Schema = dict[str, Any]

_FORMATS = {
    "date": "date, such as 1980-01-31",
    "date-time": "date and time with a time zone, such as 2026-12-01T09:30:00Z",
}


class _TypeWording(NamedTuple):
    """How to describe one JSON type."""

    label: str
    min_keyword: str = ""
    """The JSON Schema keyword of the lower limit, if the type has one."""
    max_keyword: str = ""
    unit: str = ""


_TYPES = {
    "string": _TypeWording("string", "minLength", "maxLength", " characters"),
    "array": _TypeWording("array", "minItems", "maxItems", " entries"),
    "integer": _TypeWording("integer", "minimum", "maximum"),
    "number": _TypeWording("number", "minimum", "maximum"),
    "boolean": _TypeWording("boolean"),
    "object": _TypeWording("object"),
}
_ANY_TYPE = _TypeWording("any value")

_FIELD_NOTES = {
    "actor": "the email address of the staff member performing the action",
    "administrator": "the administrator's email address",
    "answer_key": "see Encrypted reply below",
    "csp_number": "state controlled substance registration number",
    "ground": "the category of the reason",
    "programme_manager": "the program manager's email address",
    "requester": "the user's account ID",
    "session": "the SHA-256 hash of the session's secret, in hexadecimal",
    "species": "01 for a human, 02 for an animal",
}
"""What a field means, for names that have the same meaning in every message and do not explain themselves."""


class FieldRow(NamedTuple):
    """One field: its path, whether it is required, and what it may contain."""

    path: str
    is_required: bool
    content: str


@cache
def describe_fields(model: type[Message]) -> Sequence[FieldRow]:
    """Return all fields of a JSON message. The fields of an object or of a list's entries follow it."""
    schema = model.model_json_schema()
    return tuple(_list_fields(schema, schema.get("$defs", {}), path_prefix=""))


def _list_fields(schema: Schema, definitions: Schema, path_prefix: str) -> Iterator[FieldRow]:
    required = schema.get("required", ())
    for name, field in schema.get("properties", {}).items():
        path = path_prefix + name
        resolved = _resolve(field, definitions)
        note = f" ({_FIELD_NOTES[name]})" if name in _FIELD_NOTES else ""
        yield FieldRow(path, name in required, _describe_content(resolved) + note)
        if "items" in resolved:
            path = f"{path}[]"
            resolved = _resolve(resolved["items"], definitions)
            if resolved.get("type") != "object":
                yield FieldRow(path, is_required=False, content=_describe_content(resolved))
        yield from _list_fields(resolved, definitions, f"{path}.")


def _resolve(field: Schema, definitions: Schema) -> Schema:
    """Return the schema of a field's non-null value, following a ``$ref`` to its definition."""
    for alternative in field.get("anyOf", ()):
        if alternative.get("type") != "null":
            secret_flag = {"writeOnly": field["writeOnly"]} if "writeOnly" in field else {}
            return _resolve(alternative, definitions) | secret_flag
    if "$ref" in field:
        resolved: Schema = definitions[field["$ref"].rpartition("/")[2]]
        return resolved
    return field


def _describe_content(field: Schema) -> str:
    if field.get("writeOnly"):
        return "string (secret; see Secret fields below)"
    choices = field.get("enum")
    if not choices and "const" in field:
        choices = [field["const"]]
    if choices and len(choices) == 1:
        return f"must be {choices[0]}"
    if choices:
        return f"one of: {', '.join(map(str, choices))}"
    wording = _TYPES.get(field.get("type", ""), _ANY_TYPE)
    label = _FORMATS.get(field.get("format", ""), wording.label)
    return _add_limits(label, field.get(wording.min_keyword), field.get(wording.max_keyword), wording.unit)


def _add_limits(label: str, minimum: float | None, maximum: float | None, unit: str) -> str:
    """Append a field's limits to its label. A minimum length of one is not worth mentioning."""
    if unit and minimum is not None and minimum == maximum:
        return f"{label}, exactly {minimum:,}{unit}"
    shows_minimum = minimum is not None and (minimum > 1 or not unit)
    if shows_minimum and maximum is not None:
        return f"{label}, {minimum:,} to {maximum:,}{unit}"
    if shows_minimum:
        return f"{label}, at least {minimum:,}{unit}"
    return label if maximum is None else f"{label}, up to {maximum:,}{unit}"
