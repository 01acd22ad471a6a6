"""Read ``^`` before an ASAP delimiter as an escape character, as the guides of Nebraska and Maryland allow.

The delimiters are the field separator and the segment terminator. Each escaped delimiter is first replaced by a
placeholder, so that all other code can simply split on delimiters. A placeholder begins with NUL, which no file may
contain (check F01) and which the pattern of a valid segment never matches.
"""

import re
from dataclasses import dataclass
from typing import Final

ESCAPE: Final = "^"
PLACEHOLDER_PREFIX: Final = "\0"
"""The first character of a placeholder."""
_SEPARATOR: Final = f"{PLACEHOLDER_PREFIX}s"
_TERMINATOR: Final = f"{PLACEHOLDER_PREFIX}t"


@dataclass(frozen=True, slots=True)
class Escapes:
    """The escapes of a file with these delimiters. A file that uses ``^`` as a delimiter has none."""

    separator: str
    terminator: str

    def hide(self, raw: bytes) -> bytes:
        """Replace each escaped delimiter with its placeholder."""
        if ESCAPE in (self.separator, self.terminator):
            return raw
        raw = raw.replace((ESCAPE + self.separator).encode(), _SEPARATOR.encode())
        if self.terminator in "\r\n":
            return raw
        # Values never contain line breaks, so a terminator right before one ends its segment even after a ``^``.
        escaped = re.escape((ESCAPE + self.terminator).encode()) + rb"(?![\r\n])"
        return re.sub(escaped, _TERMINATOR.encode(), raw)

    def unescape(self, text: str) -> str:
        """Replace each placeholder in a value with the delimiter that it stands for."""
        return text.replace(_SEPARATOR, self.separator).replace(_TERMINATOR, self.terminator)

    def restore_escape_sequences(self, text: str) -> str:
        """Replace each placeholder with its original escape sequence (rule 50)."""
        return text.replace(_SEPARATOR, ESCAPE + self.separator).replace(_TERMINATOR, ESCAPE + self.terminator)
