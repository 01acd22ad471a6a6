"""Escape text so that a spreadsheet does not run it as a formula (CSV injection), in a way that an import can undo."""

import re
from typing import Final

# Apostrophes are part of the pattern, so that text which already looks escaped comes back as it was.
_RISKY: Final = re.compile(r"['\s]*[-=+@\t\r＝＋－＠]")


def escape_formula(text: str) -> str:
    """Return the text as a cell: with an apostrophe in front if it could begin a formula."""
    return f"'{text}" if _RISKY.match(text) else text


def unescape_formula(cell: str) -> str:
    """Undo the escaping of a cell. Any other leading apostrophe is kept, as in the name 't Hart."""
    return cell[1:] if cell.startswith("'") and _RISKY.match(cell, 1) else cell
