"""Distinguish a real animal name from the filler, such as "N/A", that software writes into that field for a human patient.

Neither names nor fillers can be listed completely. A filler is therefore recognized by its form, or by any word that
means "nothing" or "a person". When in doubt, treat a word as filler: a prescriber will notice an animal's fill in its
owner's history, but cannot notice a person's fill that is missing.
"""

import re
import unicodedata
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

_WORD: Final = re.compile(r"[^\W\d_]+")
_BEGINS_AS_NAME: Final = re.compile(r"""\s*["'“‘]?[^\W_]""")
"""Programs mark what they make up: ``#VALUE!``, ``<NA>``, ``(blank)``, ``\\N``."""
_KEYSTROKES: Final = re.compile(r"(.)\1\1+|x+|z+|[b-df-hj-np-tv-xz]{3,}|abcd?|xyz|asdf\w*|qwerty")
_SAYS_NO_ANIMAL: Final = re.compile(
    r"""
    no|not|non|none|nothing|nobody|nil|nill|null\w*|without|missing|blank|empty|absent|void|invalid|error|default|placeholder
    |omitted|withheld|redacted|masked|declined|refused|pending|ignore|see|same|anonymous|confidential|inapplicable|irrelevant
    |unk\w*|unspec\w*|undef\w*|unavail\w*|(un|not)\w{2,}(ed|able)|(un|not)(set|given|sure|known|avail|app)
    |no(n|ta|tan)?(animal|pet|vet\w*|name|data|value|entry|info\w*|ne\w+(ed|en))
    |humans?|humano|homo|sapiens|persons?|people|self|myself|himself|herself|patient|owner|ningun[oa]|desconocido
    """,
    re.VERBOSE,
)
"""One such word is enough, as in ``Not Provided`` or ``Human patient``."""
_NO_NAMES: Final = frozenset(
    "na nan nap nd nk nr ns nv dna tba pt hum anon me yes true false test testing temp dummy sample example string text value "
    "report zero other misc various optional required animal animals animalname pet petname name of the here enter first last "
    "male female man woman adult child customer client individual mr mrs ms".split()
)
"""These say nothing by themselves, but may be part of a name, as in ``Mr Whiskers``."""


def is_animal_name(text: str, own_names: Iterable[str] = ()) -> bool:
    """Return whether the text names an animal. ``own_names`` are the person's names, which some software repeats here."""
    words = _extract_name_words(text)
    if not words:
        return False
    person_words = [word for name in own_names for word in _split_words(name)]
    full_words = {word for word in words if len(word) > 1}
    if full_words:
        first_two = person_words[:2]  # They may be run together in either order, as in "DoeJane".
        person_variants = {*person_words, "".join(first_two), "".join(reversed(first_two))}
        return not full_words <= person_variants
    initials = {word[0] for word in person_words}
    return not set(words) <= initials


@lru_cache(maxsize=4096)  # an extract has the same filler in most rows
def _extract_name_words(text: str) -> tuple[str, ...]:
    """Return the words of a name. A filler has none."""
    words = _split_words(text)
    letters = "".join(words)
    is_filler = (
        not _BEGINS_AS_NAME.match(text)
        or (letters.isascii() and sum(map(str.isalnum, text)) < 2)
        or letters in _NO_NAMES
        or all(word in _NO_NAMES or _KEYSTROKES.fullmatch(word) for word in words)
        or any(map(_SAYS_NO_ANIMAL.fullmatch, (*words, letters)))
    )
    return () if is_filler else words


def _split_words(text: str) -> tuple[str, ...]:
    if not text.isascii():
        text = "".join(letter for letter in unicodedata.normalize("NFKD", text) if not unicodedata.combining(letter))
    return tuple(_WORD.findall(text.casefold()))
