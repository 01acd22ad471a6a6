"""Read the names of persons, so that the ways of writing one name compare as equal."""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache
from typing import Final

from jellyfish import nysiis

from messages.files.text import decode

SUFFIXES: Final = frozenset(
    {"jr", "sr", "ii", "iii", "iv", "2nd", "3rd", "4th", "junior", "senior", "esq", "md", "phd"}
)
_GENERATIONS: Final = {
    "sr": 1,
    "senior": 1,
    "jr": 2,
    "junior": 2,
    "ii": 2,
    "2nd": 2,
    "iii": 3,
    "3rd": 3,
    "iv": 4,
    "4th": 4,
}
_PARTICLES: Final = frozenset({"o", "d"})  # O'Brien, D'Angelo: a leading one belongs to the name behind it
_LETTERS: Final = str.maketrans({"ø": "o", "đ": "d", "ł": "l", "æ": "ae", "œ": "oe", "ð": "d", "þ": "th", "ı": "i"})
_APOSTROPHES: Final = str.maketrans("", "", "'’‘ʼ`´")
_SOUND_LETTERS: Final = 6
_GARBLED: Final = re.compile(r"[\x80-\x9f]|[\xc2-\xc5\xc8\xe1][\xa0-\xbf]")
"""What Windows-1252 and UTF-8 look like if they were read as Latin-1."""
_ELIDED: Final = re.compile(
    rf"(?<![^\s-])([odlnm])['’‘ʼ`´]?[\s-]+(?!(?:{'|'.join(sorted(SUFFIXES))})\b)(?=(\w)\w)", re.IGNORECASE
)
"""A single letter without a period, and the first letter of the word behind it, which is no suffix."""
_ELIDED_BEFORE: Final = {"l": "aeiouyh", "n": "dgjktz", "m": "bp"}
"""L'Heureux, N'Diaye, M'Baye. Before another letter, these are initials. O and D stand before any letter."""


def repair_encoding(text: str) -> str:
    """Return a text as its sender meant it. Release 0.1.0 stored some files as Latin-1, which made Peña into PeÃ±a."""
    if text.isascii() or not _GARBLED.search(text) or max(text) > "\xff":
        return text
    return decode(text.encode("latin-1"))


def surname(text: str) -> str:
    """Return a last name that is repaired, and has no blank in place of an apostrophe: L HEUREUX is LHEUREUX."""
    return text if text.isascii() and text.isalnum() else _ELIDED.sub(_joined, repair_encoding(text))


def _joined(match: re.Match[str]) -> str:
    """Return the single letter without the gap after it if it belongs to the next word. An initial stays as it is."""
    prefix, next_letter = match[1], match[2]
    allowed_letters = _ELIDED_BEFORE.get(prefix.lower())
    is_prefix = allowed_letters is None or "".join(_words(next_letter))[:1] in allowed_letters
    return prefix if is_prefix else match[0]


def name_words(text: str) -> tuple[str, ...]:
    """Return the words of a name without case, accents, suffixes and initials. A placeholder stays what it is."""
    if text.isascii() and text.isalnum():  # one plain word, as most names are
        return (text.lower(),)
    return main_words(repair_encoding(text))


@lru_cache(maxsize=16_384)  # the same names again and again
def main_words(text: str) -> tuple[str, ...]:
    """Return the words of a name like ``name_words``, but repair nothing."""
    words = _words(text)
    without_suffixes = [word for word in words if word not in SUFFIXES] or words
    full_words = [
        word for index, word in enumerate(without_suffixes) if len(word) > 1 or (index == 0 and word in _PARTICLES)
    ]
    if len(full_words) > 1 and full_words[0] in _PARTICLES:
        full_words[:2] = ["".join(full_words[:2])]
    return tuple(full_words or without_suffixes) or (" ".join(text.split()).casefold(),)


def all_words(text: str) -> tuple[str, ...]:
    """Return the words of a name without case and accents. Initials and suffixes stay."""
    return tuple(_words(repair_encoding(text)))


def letters_of(text: str) -> str:
    """Return a name without what readers take for no difference: case, accents, apostrophes, hyphens and spaces."""
    return "".join(all_words(text))


@lru_cache(maxsize=1024)
def parse_generation(name: str) -> int:
    """Return what the suffix behind a name says: 1 for Sr., 2 for Jr., and so on; 0 without one."""
    return max((_GENERATIONS.get(word, 0) for word in _words(name)[1:]), default=0)


def encode_name_sounds(last_name: str, first_name: str) -> str:
    """Return how both names sound, in alphabetical order. Only the first word of each counts."""
    return " ".join(sorted((encode_sound(surname(last_name)), encode_sound(first_name))))


@lru_cache(maxsize=2048)
def encode_sound(name: str) -> str:
    """Return how the first word of a name sounds. It may be empty, for example for Chinese characters."""
    # NYSIIS is a phonetic code for names, similar to Soundex.
    return nysiis(name_words(name)[0])[:_SOUND_LETTERS]


def _words(text: str) -> list[str]:
    plain = unicodedata.normalize("NFKD", text.casefold().translate(_APOSTROPHES)).translate(_LETTERS)
    bare = "".join(letter for letter in plain if not unicodedata.combining(letter))
    return "".join(letter if letter.isalnum() else " " for letter in bare).split()
