"""List the events that this system publishes, with their fields. They are defined in ``events.toml`` or by message models."""

import tomllib
from collections.abc import Mapping
from functools import cache
from importlib import resources
from types import MappingProxyType

from messages.errors import Misconfigured
from messages.message import Message, collect_declared, kinds

SWEEP_EVENTS = frozenset(
    {"account.reinstated", "account.suspended", "conduct.reported", "delegate.unlinked", "registration.expired"}
)
"""The events that scheduled jobs publish. These jobs have no message model that could declare them."""


@cache
def events() -> Mapping[str, Mapping[str, str]]:
    """Return the fields of each event. The words for their content are explained in ``events.toml``.

    Raises:
        Misconfigured: an event has two descriptions.
    """
    families = tomllib.loads(resources.files(__package__).joinpath("events.toml").read_text("utf-8"))
    fields_by_event = {
        f"{family}.{name}": fields
        for family, family_events in families.items()
        for name, fields in family_events.items()
    }
    for model in kinds().values():
        for name, fields in _declared_by(model).items():
            if fields is not None and fields_by_event.setdefault(name, fields) != fields:
                raise Misconfigured(f"The event {name} is described twice. Keep the one in messages/events.toml.")
    return MappingProxyType(dict(sorted(fields_by_event.items())))


def list_publishing_kinds(event: str) -> list[str]:
    """Return the message types whose handlers can publish an event."""
    return [kind for kind, model in kinds().items() if event in _declared_by(model)]


def _declared_by(model: type[Message]) -> Mapping[str, Mapping[str, str] | None]:
    """Return a model's events by full name. The fields are None for an event that is described elsewhere."""
    return {
        name if fields is None else f"{model.family}.{name}": fields
        for name, fields in collect_declared(model, "events").items()
    }
