"""Read JSON and TOML as editors save them. An error names line and column, but never the text there."""

from __future__ import annotations

import re
import tomllib
from typing import Any, Final

from messages.errors import Malformed
from messages.files.text import text_of

_TOML_PLACE: Final = re.compile(r"\((at line \d+, column \d+|at end of document)\)$")


def toml_of(raw: bytes) -> dict[str, Any]:
    """Return the content of a TOML file.

    Raises:
        Malformed: it is not TOML.
    """
    try:
        return tomllib.loads(text_of(raw))
    except (ValueError, RecursionError) as error:
        place = _TOML_PLACE.search(str(error))  # The rest of the text may contain a value.
        raise Malformed(f"It is not TOML: {place[1] if place else 'a value is too large'}.") from None
