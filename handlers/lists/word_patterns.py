"""Turn search words into patterns that ignore case and accents, because SQLite's ``lower`` handles only ASCII.

Each letter becomes a bracket expression with all of its variants. For example, ``Jo`` becomes ``[JjĴĵ…][OoÒÓ…]``.
"""

import re
import unicodedata
from collections import defaultdict
from collections.abc import Mapping
from functools import cache
from typing import Final

from handlers.outcomes import Refuse

_WORDS_MAX: Final = 4
_WORD: Final = re.compile(r"[^\s,^\]\\]+")  # the last three would mean something inside brackets
_LATIN_CODE_POINTS: Final = (*range(0x41, 0x250), *range(0x1E00, 0x1F00))


def word_patterns(text: str) -> list[str]:
    """Return a pattern for each word. It has only brackets, which SQLite's GLOB and PostgreSQL's ``~`` read alike."""
    words = _WORD.findall(unicodedata.normalize("NFC", text))
    return ["".join(f"[{_list_letter_variants(letter)}]" for letter in word) for word in words]


def build_search_parameters(search: str) -> dict[str, str]:
    """Return the patterns as the values ``word_1`` to ``word_4`` of a query. Refuse a search with more words, or none."""
    patterns = word_patterns(search)
    if len(patterns) > _WORDS_MAX or (search and not patterns):
        raise Refuse("not_valid", f"Enter between 1 and {_WORDS_MAX} search terms.", field="search")
    return _name_patterns(patterns)


def build_name_parameters(search: str) -> dict[str, str]:
    """Return those values for a search that need not be a name. Of more words, the last and the first ones are used."""
    patterns = word_patterns(search)
    del patterns[_WORDS_MAX - 1 : -1]
    return _name_patterns(patterns)


def _name_patterns(patterns: list[str]) -> dict[str, str]:
    padding = [""] * (_WORDS_MAX - len(patterns))
    return {f"word_{position}": pattern for position, pattern in enumerate(patterns + padding, 1)}


def _list_letter_variants(letter: str) -> str:
    """Return all spellings of a letter. Outside the Latin alphabet, these are only its upper and lower case."""
    return _variants_by_base_letter().get(_base_letter(letter)) or "".join(
        dict.fromkeys(letter + letter.lower() + letter.upper())
    )


def _base_letter(letter: str) -> str:
    return unicodedata.normalize("NFD", letter)[0].lower()


@cache
def _variants_by_base_letter() -> Mapping[str, str]:
    variants = defaultdict(str, {"'": "'’", "’": "'’"})
    for letter in filter(str.isalpha, map(chr, _LATIN_CODE_POINTS)):
        variants[_base_letter(letter)] += letter
    return variants
