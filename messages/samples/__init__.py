"""Provide a valid sample body for each message type, for the documentation, the tests and the API guide."""

import json
import re
from importlib import resources

from messages.envelope import JSON
from messages.message import Message, sealed_fields

_SAMPLE_PASSWORD = "Sample-Secret-2026!"  # noqa: S105 - it is made up, and printed in the guide


def load_sample(model: type[Message]) -> str:
    """Return a valid body: JSON, or an ASAP file."""
    if model.sample:
        return json.dumps(json.loads(model.sample), indent=2, ensure_ascii=False) + "\n"
    suffix = "json" if model.content_type == JSON else "dat"
    return resources.files(__package__).joinpath(f"{model.kind}.{suffix}").read_text("utf-8")


def load_plain_sample(model: type[Message]) -> str:
    """Return the sample with its secrets in plain text, as the HTTP API and `pmp publish` take them."""
    return replace_placeholders(model, load_sample(model).encode()).decode()


def replace_placeholders(model: type[Message], body: bytes) -> bytes:
    """Replace the sample's encrypted secrets, which no site can decrypt, with made-up ones in plain text."""
    for name in sealed_fields(model):
        if placeholder := json.loads(load_sample(model)).get(name):
            secret = _SAMPLE_PASSWORD if "password" in name else f"YOUR-{name.upper()}"
            pattern = rf'"{name}"\s*:\s*"{re.escape(placeholder)}"'
            body = re.sub(pattern.encode(), f'"{name}": "{secret}"'.encode(), body)
    return body
