"""Turn pydantic's validation errors into our own, which have stable codes and never contain a value."""

import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from pydantic import ValidationError
from pydantic_core import ErrorDetails, from_json

from messages.errors import FieldFault, Invalid
from messages.message import Message, Part, field_names
from messages.values.field_hints import list_field_hints

# For each error of pydantic: our own code, which never changes, and the text for the sender.
_ERROR_TEXTS: Mapping[str, tuple[str, str]] = MappingProxyType(
    {
        "missing": ("missing", "is missing"),
        "extra_forbidden": (
            "unknown_field",
            "is not a field of this message type; it is at position {place} in its object",
        ),
        "not_sealed": ("not_sealed", "seal the {name} (see `pmp keys public`)"),
        "literal_error": ("not_allowed", "must be one of: {allowed}"),
        "wrong_format": ("wrong_format", "{advice}"),
        "string_type": ("wrong_type", "must be a string"),
        "bytes_type": ("wrong_type", "must be a Base64 string"),
        "bytes_invalid_encoding": ("wrong_format", "must be a Base64 string"),
        "int_type": ("wrong_type", "must be a whole number"),
        "bool_type": ("wrong_type", "must be true or false"),
        "tuple_type": ("wrong_type", "must be a list"),
        "list_type": ("wrong_type", "must be a list"),
        "model_type": ("wrong_type", "must be an object"),
        "decimal_type": ("wrong_type", "must be a number"),
        "decimal_parsing": ("wrong_type", "must be a number"),
        "finite_number": ("wrong_type", "must be a number"),
        "date_type": ("wrong_format", "must be a date like 2026-01-31"),
        "date_parsing": ("wrong_format", "must be a date like 2026-01-31"),
        "datetime_type": ("wrong_format", "must be a date and time like 2026-01-31T10:00:00Z"),
        "datetime_parsing": ("wrong_format", "must be a date and time like 2026-01-31T10:00:00Z"),
        "timezone_aware": ("wrong_format", "must include a time zone, like 2026-01-31T10:00:00Z"),
        "string_pattern_mismatch": ("wrong_format", "must match the pattern {pattern}"),
        "string_too_short": ("too_short", "must have at least {min_length} characters"),
        "string_too_long": ("too_long", "must have no more than {max_length} characters"),
        "too_short": ("too_short", "must have at least {min_length} entries"),
        "too_long": ("too_long", "must have no more than {max_length} entries"),
        "decimal_max_digits": ("too_long", "must have no more than {max_digits} digits"),
        "greater_than": ("too_small", "must be greater than {gt}"),
        "greater_than_equal": ("too_small", "must be at least {ge}"),
        "less_than_equal": ("too_large", "must be no more than {le}"),
    }
)

_FAULTS_MAX = 100
_IDENTIFIER = re.compile(r"[a-z][a-zA-Z_]{0,39}")
"""An unknown key that looks like a field's name is repeated to its sender. Any other, such as SMITH, could be personal data."""


def translate_validation_error(
    error: ValidationError, model: type[Message | Part], body: bytes | dict[str, object]
) -> Invalid:
    """Return the error for a body that does not fit its model. The body is either valid JSON or the fields themselves."""
    details = error.errors(include_input=False, include_url=False)
    del details[_FAULTS_MAX:]
    has_unknown_field = any(detail["type"] == "extra_forbidden" for detail in details)
    document = from_json(body) if has_unknown_field and isinstance(body, bytes) else body
    faults = tuple(fault_of(detail, document) for detail in details)
    error_count = error.error_count()
    text = (
        f"{faults[0].field}: {faults[0].text}."
        if error_count == 1
        else f"{getattr(model, 'kind', model.__name__)} has {error_count} invalid fields."
    )
    return Invalid(" ".join([text, *list_field_hints(model, details)]), faults=faults)


def fault_of(detail: ErrorDetails, document: object) -> FieldFault:
    """Describe one pydantic error without quoting the value. ``document`` is the parsed body, for locating unknown fields."""
    field, context = _format_field_path(detail["loc"]), detail.get("ctx", {})
    if detail["type"] == "value_error":  # raised by our own validators, whose texts contain no values
        return FieldFault(field=field, code="not_valid", text=detail["msg"].removeprefix("Value error, "))
    code, text = _ERROR_TEXTS.get(detail["type"], ("not_valid", "is not valid"))
    position = _find_field_position(document, detail["loc"]) if detail["type"] == "extra_forbidden" else 0
    allowed = ", ".join(re.findall(r"'([^']*)'", str(context.get("expected", ""))))
    name = field.rpartition(".")[2].replace("_", " ")
    return FieldFault(
        field=field, code=code, text=text.format_map({**context, "allowed": allowed, "name": name, "place": position})
    )


def _format_field_path(location: tuple[int | str, ...]) -> str:
    steps = (
        step if isinstance(step, int) or _IDENTIFIER.fullmatch(step) else safe_field_name(step) for step in location
    )
    return ".".join(map(str, steps)) or "body"


def safe_field_name(field: str) -> str:
    """Return the name if any model has such a field. An unknown name could be personal data, so it is replaced."""
    return field if field in field_names() else "(unknown field)"


def _find_field_position(document: Any, location: tuple[int | str, ...]) -> int:
    """Return the position of a field in its object, counted from 1."""
    for step in location[:-1]:
        document = document[step]
    return list(document).index(location[-1]) + 1
