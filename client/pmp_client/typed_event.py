"""Define the base class of the generated classes in ``events.py``."""

import logging
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field
from functools import cache
from typing import ClassVar

from pydantic import JsonValue, TypeAdapter, ValidationError

from workers.client import new_message_id
from workers.subscription import Event

_ENVELOPE = set(Event.__match_args__)
_get_adapter: Callable[[type], TypeAdapter[Event]] = cache(TypeAdapter)


@dataclass(frozen=True, kw_only=True)
class TypedEvent(Event):
    """An event whose fields are also attributes. A test can create one from those attributes alone."""

    _renamed: ClassVar[Mapping[str, str]] = {}
    """The attribute for each field whose own name ``Event`` already uses."""

    message_id: str = field(default_factory=new_message_id)
    correlation_id: str | None = None
    sender: str | None = None
    fields: Mapping[str, JsonValue] = field(default_factory=dict, repr=False)

    def __post_init__(self) -> None:
        if not self.fields:
            values = _get_adapter(type(self)).dump_python(self, mode="json", exclude=_ENVELOPE)
            names = {attribute: name for name, attribute in self._renamed.items()}
            object.__setattr__(self, "fields", {names.get(key, key): value for key, value in values.items()})

    @classmethod
    def from_event(cls, event: Event) -> Event:
        """Return the event with its known fields as attributes, or unchanged if they do not fit this class."""
        values = {cls._renamed.get(name, name): value for name, value in event.fields.items()}
        try:
            return _get_adapter(cls).validate_python(values | asdict(event))
        except ValidationError:
            logging.getLogger("pmp.client").warning("An event %s does not fit this version of the client.", event.kind)
            return event
