"""The events that this system sends, with their fields: those of ``events.toml``, and those that a model describes."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from functools import cache
from importlib import resources
from types import MappingProxyType

from messages.errors import Misconfigured
from messages.message import Message, declared, kinds

OF_SWEEPS = frozenset({"account.reinstated", "account.suspended", "conduct.reported", "registration.expired"})
"""The events that sweeps send. They have no model that could name them."""


@cache
def events() -> Mapping[str, Mapping[str, str]]:
    """Return the fields of each event. The words for their content are explained in ``events.toml``.

    Raises:
        Misconfigured: an event has two descriptions.
    """
    families = tomllib.loads(resources.files(__package__).joinpath("events.toml").read_text("utf-8"))
    found = {f"{family}.{name}": fields for family, some in families.items() for name, fields in some.items()}
    for model in kinds().values():
        for name, fields in _declared_by(model).items():
            if fields is not None and found.setdefault(name, fields) != fields:
                raise Misconfigured(f"The event {name} is described twice. Keep the one in messages/events.toml.")
    return MappingProxyType(dict(sorted(found.items())))


def _declared_by(model: type[Message]) -> Mapping[str, Mapping[str, str] | None]:
    return {
        name if fields is None else f"{model.family}.{name}": fields
        for name, fields in declared(model, "events").items()
    }
