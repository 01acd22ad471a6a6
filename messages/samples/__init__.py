"""Provide a valid sample body for each message type, for the documentation, the tests and the API guide."""

from __future__ import annotations

import json
from importlib import resources

from messages.envelope import JSON
from messages.message import Message


def load_sample(model: type[Message]) -> str:
    """Return a valid body: JSON, or an ASAP file."""
    if model.sample:
        return json.dumps(json.loads(model.sample), indent=2, ensure_ascii=False) + "\n"
    suffix = "json" if model.content_type == JSON else "dat"
    return resources.files(__package__).joinpath(f"{model.kind}.{suffix}").read_text("utf-8")
