"""Read a JSON record that does not fit its model, so that it can be judged alone, like a record in a file (rule 46).

For example, a record has ``"filled_on": "2026-02-30"``. It gets a placeholder date, and a ``Flaw`` keeps the text that was
sent. The record checks read that text, and report R03, as they would for a file.
"""

from functools import reduce
from operator import getitem
from typing import Any, Final, NamedTuple

from pydantic import ValidationError
from pydantic_core import ErrorDetails, from_json, to_json

from messages.field_faults import fault_of
from messages.message import Part

_PLACEHOLDERS: Final[dict[str | int, object]] = {
    **dict.fromkeys(("date_of_birth", "written_on", "filled_on"), "0001-01-01"),
    **dict.fromkeys(("refills_authorized", "fill_number", "quantity", "days_supply", "number"), 0),
    **{name: {} for name in ("dispenser", "patient", "prescriber")},
}
"""What stands for a required value. That of any other is an empty text."""
_TEXT_ERRORS: Final = ("string_type", "string_too_long", "wrong_format")
_TEXT_CHARS_MAX: Final = 200


class Flaw(NamedTuple):
    """A field that is missing, malformed or unknown."""

    field: str
    """Its path, such as ``ingredients.0.quantity``."""
    reason: str
    """It does not repeat the value."""
    text: str
    """The value as a file would have it."""
    is_text_field: bool
    is_fit_for_file: bool
    """Whether the value is only missing, or is a plain text with another format. The checks of a file then decide alone."""


class AsSent(NamedTuple):
    """A flawed record's JSON, and its flaws."""

    json: str
    flaws: tuple[Flaw, ...]


def read_record[P: Part](model: type[P], sent: dict[str, Any]) -> tuple[P, AsSent | None]:
    """Return a record with placeholders for its flawed values, and what was sent if there are any."""
    json = repaired = to_json(sent)
    flaws: dict[tuple[int | str, ...], Flaw] = {}
    while True:  # A malformed value is removed, and replaced in the next pass if it is required.
        try:
            record = model.model_validate_json(repaired)
            break
        except ValidationError as error:
            document = from_json(repaired)
            for detail in _select_errors(error):
                flaws.setdefault(detail["loc"], _describe(detail, sent))
                _repair(document, detail)
            repaired = to_json(document)
    for (*parents, name), flaw in flaws.items():
        if flaw.is_text_field:  # It may identify the record, or be accepted with a warning.
            vars(reduce(_enter, parents, record))[str(name)] = flaw.text
    return record, AsSent(json.decode(), tuple(flaws.values())) if flaws else None


def _select_errors(error: ValidationError) -> list[ErrorDetails]:
    """Return the errors to repair. An ingredient that is no object counts as a flaw of the whole list."""
    details = error.errors(include_url=False)
    for detail in details:
        if isinstance(detail["loc"][-1], int):
            return [{**detail, "loc": detail["loc"][:-1], "input": []}]
    return details


def _describe(detail: ErrorDetails, sent: dict[str, Any]) -> Flaw:
    fault, problem = fault_of(detail, sent), detail["type"]
    value = None if problem == "missing" else detail["input"]
    text = "" if value is None or isinstance(value, dict | list) else str(value)[: _TEXT_CHARS_MAX + 1]
    is_plain = text.isprintable() and len(text) <= _TEXT_CHARS_MAX
    is_fit = is_plain if problem == "wrong_format" else value is None and problem != "extra_forbidden"
    # PostgreSQL stores no NUL.
    return Flaw(fault.field, fault.text, text.replace("\0", "\x01"), problem in _TEXT_ERRORS, is_fit)


def _repair(document: Any, detail: ErrorDetails) -> None:
    *parents, name = detail["loc"]
    parent = reduce(getitem, parents, document)
    if detail["type"] == "missing":
        parent[name] = _PLACEHOLDERS.get(name, "")
    else:
        del parent[name]


def _enter(part: Any, step: int | str) -> Any:
    return part[step] if isinstance(step, int) else getattr(part, step)
