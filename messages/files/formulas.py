"""Keep a spreadsheet from reading text as a formula, in a way that an import can undo."""

from __future__ import annotations

import re
from typing import Final

# Apostrophes are part of the pattern, so that text which already looks escaped comes back as it was.
_RISKY: Final = re.compile(r"['\s]*[-=+@\t\r＝＋－＠]")


def escaped(text: str) -> str:
    """Return the text as a cell: with an apostrophe in front if it could begin a formula."""
    return f"'{text}" if _RISKY.match(text) else text


def unescaped(cell: str) -> str:
    """Return the text of which ``escaped`` made this cell. Any other apostrophe stays, as in 't Hart."""
    return cell[1:] if cell.startswith("'") and _RISKY.match(cell, 1) else cell
