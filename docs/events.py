"""Describe the events for the manual, from the declarations that the tests hold every handler to."""

from collections.abc import Mapping
from itertools import groupby

from docs.tables import format_table
from messages.events import SWEEP_EVENTS, events, list_publishing_kinds

_TYPE_LABELS = {
    "text": "",
    "text?": " (or null)",
    "number": " (integer)",
    "number, if any": " (integer, optional)",
    "date": " (date)",
    "time": " (timestamp)",
    "list": " (list of objects)",
}
"""What follows a field's name, for each type in ``messages/events.toml``."""


def describe_events() -> str:
    """Return a table for each family of events."""
    sections = []
    for family, names in groupby(events(), key=lambda name: name.partition(".")[0]):
        rows = [(f"`{name}`", _describe_causes(name), _describe_fields(events()[name])) for name in names]
        sections.append(f"## `{family}.*`\n{format_table(['event', 'caused by', 'fields'], rows)}")
    return "\n".join(sections)


def _describe_causes(event: str) -> str:
    causes = [f"`{kind}`" for kind in list_publishing_kinds(event)]
    if event in SWEEP_EVENTS:
        causes.append("a [scheduled job](jobs.md)")
    return ", ".join(causes)


def _describe_fields(fields: Mapping[str, str]) -> str:
    return ", ".join(f"`{name}`{_label_type(field_type)}" for name, field_type in fields.items())


def _label_type(field_type: str) -> str:
    if field_type in _TYPE_LABELS:
        return _TYPE_LABELS[field_type]
    values = " or ".join(f"`{value}`" for value in field_type.split(" | "))
    return f" ({values})"
