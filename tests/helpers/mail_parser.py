"""Parse thousands of emails quickly. Python parses a header again at each look, and most headers repeat."""

import email
import email.policy
from email.headerregistry import HeaderRegistry
from functools import lru_cache

_POLICY = email.policy.default.clone(header_factory=lru_cache(maxsize=1000)(HeaderRegistry()))


def parsed(content):
    """Return an email for reading."""
    return email.message_from_bytes(content, policy=_POLICY)
