"""Recognize a name that was saved in an encoding that we do not read, such as a code page of the Mac or DOS."""

import re
import unicodedata
from typing import Final

_ORDINARY_PUNCTUATION: Final = re.compile(
    r"""
    [’´‐‑] | ‘(?=[A-Zaeiou])                      # O’Neil, Ka‘iulani
    | [–—](?![a-z])                               # Smith–Jones
    | “[^“”]+”                                    # Robert “Bob”
    | [®™](?!\w) | \s[•·]\s                       # Corner Drug® • Main Street
    | \xa0(?![a-z]) | \xa0(?=(?:del?|da|las?|los|v[ao]n|de[nr]|y)\s)  # A no-break space between words
    """,
    re.VERBOSE,
)
_WRONG_LETTER: Final = re.compile(
    r"""
    [ƒˆµ]                                         # JOSƒ
    | œ(?![uiy])                                  # Jesœs
    | (?<!Mc)(?<![Dd]e)(?<=[a-z])[À-ÖØ-ÞŠŒŽŸ]     # JosŽ
    | [A-Z][ŠŒŽŸ][a-z]                            # MŸller
    | \b[DLO]Õ                                    # OÕNeil
    | [A-Z][àåæçèêëìîïòôš](?:[A-Z]|\b(?<=[A-Z]{2}.))  # GARCêA
    | \b[àåæçèêëìîïòô][A-Za-z]                    # çlvarez
    | [b-df-hj-np-tv-xz]’(?:a\b|[gnrz]) | D’az    # Garc’a
    | [A-Za-z][\u0370-\u1cff]                     # Tomᚠ, if áš and a no-break space passed for UTF-8
    | [ÃÅ]\xa0 | Ã[ŠŒŽŸšœž]                       # Š or Î in UTF-8
    """,
    re.VERBOSE,
)


def is_garbled(name: str) -> bool:
    """Return whether a name has a symbol or an impossible capital in place of an accented letter, as in Mu¤oz or JosŽ."""
    if "?" in name and any(map(str.isalpha, name)):  # Software writes it for a letter that it cannot save.
        return True
    if name.isascii():
        return False
    characters = _ORDINARY_PUNCTUATION.sub("", name)
    has_symbol = any(
        not character.isascii() and unicodedata.category(character)[0] not in "LM" for character in characters
    )
    return has_symbol or _WRONG_LETTER.search(name) is not None
