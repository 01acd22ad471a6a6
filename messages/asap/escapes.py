"""Read ``^`` before a separator or terminator as an escape, as the guides of Nebraska and Maryland allow.

An escaped mark is first replaced by a stand-in, so that all other code can simply split. A stand-in begins with a NUL, which no
file may contain (check F01) and no pattern of a good segment matches.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from messages.files.text import encode

ESCAPE: Final = "^"
HIDDEN: Final = "\0"
_SEPARATOR: Final = f"{HIDDEN}s"
_TERMINATOR: Final = f"{HIDDEN}t"


@dataclass(frozen=True, slots=True)
class Escapes:
    """The escapes of a file with these marks. It has none if ``^`` is itself a mark."""

    separator: str
    terminator: str

    def hide(self, raw: bytes, encoding: str) -> bytes:
        """Return the bytes with a stand-in for each escaped mark."""
        if ESCAPE in (self.separator, self.terminator):
            return raw
        raw = raw.replace(encode(ESCAPE + self.separator, encoding), _SEPARATOR.encode())
        if self.terminator in "\r\n":
            return raw
        # No value has a line end, so a terminator before one ends its segment.
        escaped = re.escape(encode(ESCAPE + self.terminator, encoding)) + rb"(?![\r\n])"
        return re.sub(escaped, _TERMINATOR.encode(), raw)

    def meant(self, text: str) -> str:
        """Return a value with the marks that its stand-ins mean."""
        return text.replace(_SEPARATOR, self.separator).replace(_TERMINATOR, self.terminator)

    def as_sent(self, text: str) -> str:
        """Return a text with its escapes again (rule 50)."""
        return text.replace(_SEPARATOR, ESCAPE + self.separator).replace(_TERMINATOR, ESCAPE + self.terminator)
