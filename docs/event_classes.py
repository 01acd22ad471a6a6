"""Write the client's event classes, from the declarations that the tests hold every handler to."""

from collections.abc import Mapping

from messages.events import events

_HEAD = '''"""The classes of the events. `make docs` generates this file from messages/events.toml, so do not edit it."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime
from typing import ClassVar, Literal

from messages.results import ReportedPharmacy

from .typed_event import TypedEvent
'''
_TYPES = {
    "text": "str",
    "text?": "str | None",
    "number": "int",
    "number, if any": "int | None = None",
    "date": "date",
    "time": "datetime",
}
_LIST_ITEMS = {"pharmacies": "ReportedPharmacy"}
"""The class of the items in each field of the type ``list``."""


def write_event_classes() -> str:
    """Return the source of ``pmp_client.events``."""
    classes = "".join(_write_class(kind, fields) for kind, fields in events().items())
    entries = "".join(f'    "{kind}": {_name_class(kind)},\n' for kind in events())
    return f"{_HEAD}{classes}\n\nEVENT_CLASSES: Mapping[str, type[TypedEvent]] = {{\n{entries}}}\n"


def _name_class(kind: str) -> str:
    return kind.title().replace(".", "").replace("_", "") + "Event"


def _write_class(kind: str, fields: Mapping[str, str]) -> str:
    lines = [f'"""The event ``{kind}``."""\n', f'kind: str = "{kind}"']
    for name, field_type in fields.items():
        attribute = name
        if name == "kind":  # Every event has this attribute, for its own type.
            attribute = f"{kind.partition('.')[0]}_kind"
            lines.insert(1, f'_renamed: ClassVar[Mapping[str, str]] = {{"kind": "{attribute}"}}')
        lines.append(f"{attribute}: {_write_type(name, field_type)}")
    body = "".join(f"    {line}\n" for line in lines)
    return f"\n\n@dataclass(frozen=True, kw_only=True)\nclass {_name_class(kind)}(TypedEvent):\n{body}"


def _write_type(name: str, field_type: str) -> str:
    if field_type == "list":
        return f"tuple[{_LIST_ITEMS[name]}, ...]"
    words = ", ".join(f'"{word}"' for word in field_type.split(" | "))
    return _TYPES.get(field_type, f"Literal[{words}]")
