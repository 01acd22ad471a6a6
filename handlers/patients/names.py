"""Read the names of persons, so that the ways of writing one name compare as equal."""

import re
import unicodedata
from functools import lru_cache
from typing import Final

from jellyfish import nysiis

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
_WINDOWS_1252: Final = {
    0xDC00 + byte: bytes([byte]).decode("cp1252", "ignore") or chr(byte) for byte in range(128, 256)
}
"""The character for each byte that ``surrogateescape`` has set aside."""
_ELIDED: Final = re.compile(
    rf"""
    (?<![^\s-]) (?P<prefix>[odlnm]) ['’‘ʼ`´]?  # A word of one letter, without a period,
    [\s-]+                                     # is followed by a gap
    (?!(?:{"|".join(sorted(SUFFIXES))})\b)     # and by a word that is no suffix
    (?=(?P<next_letter>\w)\w)                  # and has at least two letters.
    """,
    re.IGNORECASE | re.VERBOSE,
)
"""A single letter that may belong to the next word, as in O BRIEN."""
_ELIDED_BEFORE: Final = {"l": "aeiouyh", "n": "dgjktz", "m": "bp"}
"""L'Heureux, N'Diaye, M'Baye. Before another letter, these are initials. O and D stand before any letter."""


def repair_encoding(text: str) -> str:
    """Return a text as its sender meant it. Release 0.1.0 stored some files as Latin-1, which made Peña into PeÃ±a.

    Stored patient keys depend on the result. ftfy would change them: it leaves Šimek garbled, and repairs other names.
    """
    if text.isascii() or not _GARBLED.search(text) or max(text) > "\xff":
        return text
    return text.encode("latin-1").decode(errors="surrogateescape").translate(_WINDOWS_1252)


def surname(text: str) -> str:
    """Return a last name that is repaired, and has no blank in place of an apostrophe: L HEUREUX is LHEUREUX."""
    return text if text.isascii() and text.isalnum() else _ELIDED.sub(_joined, repair_encoding(text))


def _joined(match: re.Match[str]) -> str:
    """Return the single letter without the gap after it if it belongs to the next word. An initial stays as it is."""
    prefix, next_letter = match["prefix"], match["next_letter"]
    allowed_letters = _ELIDED_BEFORE.get(prefix.lower())
    is_prefix = allowed_letters is None or "".join(_split_words(next_letter))[:1] in allowed_letters
    return prefix if is_prefix else match[0]


def name_words(text: str) -> tuple[str, ...]:
    """Return the words of a name without case, accents, suffixes and initials. A placeholder stays what it is.

    A leading O or D counts as a particle, even with a period: "D. Michael" gives "dmichael", and "D.J." gives "d". Stored patient
    keys depend on this.
    """
    if text.isascii() and text.isalnum():  # one plain word, as most names are
        return (text.lower(),)
    return main_words(repair_encoding(text))


def compared_words(text: str) -> tuple[str, ...]:
    """Return the words of a name like ``name_words``, but keep each question mark, which replaces a letter in Tr?n."""
    if "?" not in text:
        return name_words(text)
    # The glottal stop counts as a letter, so it splits no word.
    return tuple(word.replace("ʔ", "?") for word in name_words(repair_encoding(text).replace("?", "ʔ")))


@lru_cache(maxsize=16_384)  # the same names again and again
def main_words(text: str) -> tuple[str, ...]:
    """Return the words of a name like ``name_words``, but repair nothing."""
    words = _split_words(text)
    if not words:  # The text has only punctuation.
        return (" ".join(text.split()).casefold(),)
    # A name that consists of suffixes, or of initials that do not begin with a particle, keeps them.
    without_suffixes = [word for word in words if word not in SUFFIXES] or words
    return tuple(_join_particle(_drop_initials(without_suffixes)) or without_suffixes)


def _drop_initials(words: list[str]) -> list[str]:
    """Return the words without those of one letter, except for a leading particle."""
    return [word for index, word in enumerate(words) if len(word) > 1 or (index == 0 and word in _PARTICLES)]


def _join_particle(words: list[str]) -> list[str]:
    """Return the words with a leading particle joined to the next one, so that O Brien equals O'Brien."""
    if len(words) > 1 and words[0] in _PARTICLES:
        return [words[0] + words[1], *words[2:]]
    return words


def all_words(text: str) -> tuple[str, ...]:
    """Return the words of a name without case and accents. Initials and suffixes stay."""
    return tuple(_split_words(repair_encoding(text)))


def letters_of(text: str) -> str:
    """Return a name without what readers take for no difference: case, accents, apostrophes, hyphens and spaces."""
    return "".join(all_words(text))


@lru_cache(maxsize=1024)
def parse_generation(name: str) -> int:
    """Return what the suffix behind a name says: 1 for Sr., 2 for Jr., and so on; 0 without one."""
    return max((_GENERATIONS.get(word, 0) for word in _split_words(name)[1:]), default=0)


def encode_name_sounds(last_name: str, first_name: str) -> str:
    """Return how both names sound, in alphabetical order. Only the first word of each counts."""
    return " ".join(sorted((encode_sound(surname(last_name)), encode_sound(first_name))))


def encode_household(last_name: str, zip_code: str) -> str:
    """Return how a last name sounds, with the ZIP code. It is empty if either is unknown."""
    return f"{encode_sound(surname(last_name))} {zip_code[:5]}" if last_name and zip_code else ""


@lru_cache(maxsize=2048)
def encode_sound(name: str) -> str:
    """Return how the first word of a name sounds. It may be empty, for example for Chinese characters."""
    # NYSIIS is a phonetic code for names, similar to Soundex.
    return nysiis(name_words(name)[0])[:_SOUND_LETTERS]


def _split_words(text: str) -> list[str]:
    """Split a text into words without case, accents and apostrophes. This does not repair its encoding."""
    plain = unicodedata.normalize("NFKD", text.casefold().translate(_APOSTROPHES)).translate(_LETTERS)
    bare = "".join(letter for letter in plain if not unicodedata.combining(letter))
    return "".join(letter if letter.isalnum() else " " for letter in bare).split()
