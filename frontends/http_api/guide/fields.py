"""Describe the fields of a message in English, from its JSON Schema, for the developers' guide."""

from collections.abc import Iterator, Sequence
from functools import cache
from typing import Any, NamedTuple

from frontends.http_api.guide.descriptions import describe_codes, find_field_description
from messages.asap.table import get_segment_fields
from messages.dispensation import DispensationRecordSubmitted
from messages.message import Message
from messages.record_layout import JSON_NAMES, VERSION

type Schema = dict[str, Any]

DEFAULT_PREFIX = "Defaults to"
"""How a description introduces the field's default."""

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
    "array": _TypeWording("array", "minItems", "maxItems", " items"),
    "integer": _TypeWording("integer", "minimum", "maximum"),
    "number": _TypeWording("number", "minimum", "maximum"),
    "boolean": _TypeWording("boolean"),
    "object": _TypeWording("object"),
}
_ANY_TYPE = _TypeWording("any value")

_PATTERNS = {
    "^[A-Za-z0-9][A-Za-z0-9._:-]{0,63}$": "string, up to 64 letters, digits, periods, hyphens, colons or underscores",
    "^[A-Za-z0-9_-]{43}$": "string, 32 bytes in Base64url without padding",
    "^[0-9a-f]{32}$": "string, 32 lowercase hexadecimal characters",
    "^[0-9a-f]{32}([0-9a-f]{8})?$": "string, 32 or 40 lowercase hexadecimal characters",
    "^[0-9a-f]{64}$": "string, 64 lowercase hexadecimal characters",
    "^([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]Z$": "time in UTC, such as 14:30:00Z",
}

_ASAP_FIELDS = {
    JSON_NAMES[field.name].replace(".{}", "[]"): field
    for fields in get_segment_fields(VERSION).values()
    for field in fields
    if field.name in JSON_NAMES
}
"""The ASAP field for each path in a JSON dispensation record."""


class FieldRow(NamedTuple):
    """One field: its path, whether it is required, what it may contain, and what it means."""

    path: str
    is_required: bool
    content: str
    description: str = ""

    @property
    def requirement(self) -> str:
        """Return the label for the Required column. The row for the items of an array has none."""
        if self.path.endswith("[]"):
            return ""
        if self.is_required:
            return "Required"
        return "Conditional" if "Required " in self.description else "Optional"


@cache
def describe_fields(model: type[Message]) -> Sequence[FieldRow]:
    """Return all fields of a JSON message. The fields of an object or of a list's entries follow it."""
    schema = model.model_json_schema()
    return tuple(_list_fields(model, schema, schema.get("$defs", {}), path_prefix=""))


def _list_fields(model: type[Message], schema: Schema, definitions: Schema, path_prefix: str) -> Iterator[FieldRow]:
    required = schema.get("required", ())
    for name, field in schema.get("properties", {}).items():
        path = path_prefix + name
        resolved = _resolve(field, definitions)
        content, listed_description = _describe_field(model, path, resolved)
        description = field.get("description") or listed_description
        if default := field.get("default"):
            description += f" {DEFAULT_PREFIX} `{default}`."
        yield FieldRow(path, name in required, content, description)
        if "items" in resolved:
            path = f"{path}[]"
            resolved = _resolve(resolved["items"], definitions)
            if resolved.get("type") != "object":
                yield FieldRow(path, is_required=False, content=_describe_content(resolved))
        yield from _list_fields(model, resolved, definitions, f"{path}.")


def _describe_field(model: type[Message], path: str, field: Schema) -> tuple[str, str]:
    """Return a field's format, and the description that applies if the field has none in its model."""
    if not (model is DispensationRecordSubmitted or path.startswith("records[].")):
        return _describe_content(field), find_field_description((model.kind, model.family, "common"), path)
    note = find_field_description(("record",), path)
    asap_field = _ASAP_FIELDS.get(path.removeprefix("records[]."))
    if asap_field is None:
        return _describe_content(field), note
    # The schema accepts more than the record's validation checks do, so show ASAP's codes and lengths.
    if asap_field.codes and field.get("type") == "string" and "enum" not in field:
        field = field | {"enum": sorted(asap_field.codes)}
    elif "maxLength" in field:
        field = field | {"maxLength": asap_field.max_length}
    name = asap_field.plain_name
    title = f"{name[0].upper()}{name[1:]} (ASAP {asap_field.name})."
    meanings = describe_codes(asap_field.name, field.get("enum", ()))
    return _describe_content(field), " ".join(filter(None, (title, meanings, note)))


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
    if field.get("pattern") in _PATTERNS:
        return _PATTERNS[field["pattern"]]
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
