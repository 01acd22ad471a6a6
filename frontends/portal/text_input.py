"""Parse email addresses as people type them, or paste them from an email client."""

import re
from typing import Final

_ADDRESS_GROUP: Final = re.compile(r'(?:"[^"\r\n]*"|[^;\r\n])+')
"""The text up to a line break, or up to a semicolon outside quotation marks. Either one ends a display name."""
_ADDRESS_WORD: Final = re.compile(r'([<(\[]?)([^\s,;<>()\[\]"]+)')
"""Captures a word, and the opening bracket before it if there is one."""


def parse_addresses(text: str) -> list[str]:
    """Return the distinct addresses in a text like ``Maple, Dana <dana@example.org>; mailto:lee@example.org``.

    Words are dropped as a display name only if a bracketed address follows them. Other words are returned, so that a
    mistyped address is rejected later instead of being lost.
    """
    addresses = (address for group in _ADDRESS_GROUP.findall(text) for address in _drop_display_names(group))
    return list(dict.fromkeys(addresses))


def _drop_display_names(text: str) -> list[str]:
    addresses: list[str] = []
    after_last_address = 0
    for bracket, word in _ADDRESS_WORD.findall(text):
        if "@" in word and bracket:
            del addresses[after_last_address:]
        addresses.append(word.removeprefix("mailto:").rstrip("."))
        if "@" in word:
            after_last_address = len(addresses)
    return addresses
