"""Distinguish a person's name from a placeholder that a database or a clerk writes for a missing one.

When in doubt, treat a word as a name: Na, Nan, Null, Nil and Blank are all real names.
"""

import re
from typing import Final

PLACEHOLDER_WORDS: Final = frozenset("NONE UNK UNKNOWN UNSPECIFIED UNDEFINED UNAVAILABLE REDACTED TBD".split())
"""Apart from XXX, these are all the placeholders that have only letters."""
_PLACEHOLDER: Final = re.compile(
    rf"""
    [\W\d_]+ | \\N | [#<(\[]\W*(NA|NULL|BLANK|EMPTY|VALUE|REF|NAME)\W*
    | \W*(
        N\s*[/\\.]\s*A | {"|".join(sorted(PLACEHOLDER_WORDS))} | XXX+
        | NO[ _]NAME | NOT[ _](APPLICABLE|AVAILABLE|GIVEN|KNOWN|PROVIDED|RECORDED|SPECIFIED)
    )\W*
    """,
    re.VERBOSE,
)
_PLACEHOLDERS_IF_BOTH: Final = frozenset({"NA", "NULL"})


def is_placeholder(name: str) -> bool:
    """Return whether the text stands for a missing name."""
    return _PLACEHOLDER.fullmatch(name.strip().upper()) is not None


def placeholder_names(**names: str) -> list[str]:
    """Given a first and a last name as keyword arguments, return the keywords whose values are placeholders."""
    first, second = map(str.upper, names.values())
    if first == second and first in _PLACEHOLDERS_IF_BOTH:
        return list(names)
    return [field for field, name in names.items() if is_placeholder(name)]
