"""Compare two spellings of a name or two birth dates, and return their comparison level (rule 29).

A level says how close the values are: "equal", "word" (one word of a double name is shared), "nickname", "slip" (one typing
error), "similar", "initial", or "other" (different). The empty level means that there is no evidence either way. For example,
Katherine and Kathrine are a "slip", and Robert and Bob are a "nickname". ``model.py`` gives each level a weight.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache, lru_cache
from itertools import combinations
from typing import Final

from jellyfish import damerau_levenshtein_distance, jaro_winkler_similarity
from nicknames import NickNamer

_UNRELATED_SIMILARITY: Final = 0.7
"""Two typing errors never bring the Jaro-Winkler similarity of two names with at least five letters below this."""
_SIMILAR_SIMILARITY: Final = 0.88
_ONE_TYPO_LETTERS_MIN: Final = 4
"""In a shorter name, one different letter makes another name."""
_TWO_TYPOS_LETTERS_MIN: Final = 5
_GENERATION_YEARS: Final = 15
_PLACEHOLDER_NAMES: Final = frozenset({"", "fnu", "lnu", "nfn", "unk", "unknown"})


@dataclass(frozen=True, slots=True)
class PreparedName:
    """A first or last name, with precomputed values that make comparing it fast."""

    words: tuple[str, ...]
    text: str
    """The words joined without spaces."""
    letters: int
    """A bit mask of the letters that occur in the name."""
    full_names: frozenset[str]
    """The names for which the first word is a nickname, such as "robert" for "bob"."""
    features: frozenset[str]
    """The text, its words, the full names, and any three of the first four letters in their order.

    Two names at a close level always share a feature, because one typing error leaves three of those letters in order. For
    example, Smith and Msith share "mit". Other names rarely share one.
    """


@lru_cache(maxsize=16_384)
def prepare_name(words: tuple[str, ...]) -> PreparedName:
    """Return the words of a name with the values that make comparing it fast."""
    text = "".join(words)
    full_names = frozenset(_load_nicknames().canonicals_of(words[0]) if words else ())
    letters = sum({1 << (ord(letter) % 128) for letter in text})  # The letters of one alphabet get different bits.
    # In Hangul, one typing error changes a syllable of several letters. But it cannot change both ends of a name.
    ends = () if text.isascii() else (text[:1], text[-2:])
    features = full_names.union([text], words, map("".join, combinations(text[:4], 3)), ends)
    return PreparedName(words, text, letters, full_names, features)


def compare_name(name: PreparedName, other: PreparedName) -> str:
    """Return the level of two names, without considering nicknames."""
    text = name.text
    other_text = other.text
    if text == other_text:
        return "equal"
    if text in _PLACEHOLDER_NAMES or other_text in _PLACEHOLDER_NAMES:
        return ""
    if ("?" in text or "?" in other_text) and (level := _compare_garbled(text, other_text)):
        return level
    has_double_name = len(name.words) + len(other.words) > 2
    if has_double_name and any(len(word) > 1 and word in other.words for word in name.words):
        return "word"
    # String distances are slow, and this rules out most strangers: two typing errors change at most four letters.
    if text[0] != other_text[0] and (name.letters ^ other.letters).bit_count() > 4:
        return "other"
    return _compare_spelling(text, other_text)


def _compare_garbled(text: str, other: str) -> str:
    """Return the level of two names if only question marks make them differ, and otherwise an empty one."""
    if text.replace("?", "") == other.replace("?", "") != "":  # In O?Brien, it replaces no letter.
        return "equal"
    return "slip" if _may_be_garbled_from(text, other) or _may_be_garbled_from(other, text) else ""


def _may_be_garbled_from(text: str, other: str) -> bool:
    """Return whether question marks may replace the other name's letters. A letter may have become one for each byte."""
    pattern = re.sub(r"\?+|[^?]+", lambda run: f".{{1,{len(run[0])}}}" if "?" in run[0] else re.escape(run[0]), text)
    return bool(text.strip("?") and re.fullmatch(pattern, other))


def _compare_spelling(text: str, other: str) -> str:
    if len(text) == 1 or len(other) == 1:
        return "initial" if text[0] == other[0] else "other"
    similarity = jaro_winkler_similarity(text, other)
    if similarity < _UNRELATED_SIMILARITY:
        return "other"
    shorter, longer = sorted((len(text), len(other)))
    typos = damerau_levenshtein_distance(text, other)
    if typos == 1 and longer >= _ONE_TYPO_LETTERS_MIN:
        return "slip"
    if similarity >= _SIMILAR_SIMILARITY or (typos == 2 and shorter >= _TWO_TYPOS_LETTERS_MIN):
        return "similar"
    return "other"


def compare_first_name(name: PreparedName, other: PreparedName) -> str:
    """Return the level of two first names, which may be nicknames."""
    level = compare_name(name, other)
    if level in ("equal", "word", ""):
        return level
    if name.words[0] in other.full_names or other.words[0] in name.full_names:
        return "nickname"
    if level == "slip" or name.full_names.isdisjoint(other.full_names):
        return level
    return "similar"  # They are two nicknames for the same full name.


@cache
def _load_nicknames() -> NickNamer:
    return NickNamer()


def is_listed_first_name(word: str) -> bool:
    """Return whether the list of nicknames has a word, as a full name or as a nickname."""
    return bool(_load_nicknames().nicknames_of(word) or _load_nicknames().canonicals_of(word))


def are_nicknames(name: str, other: str) -> bool:
    """Return whether two words are the same name, a name and its nickname, or two nicknames for one name."""
    names = {name, *prepare_name((name,)).full_names}
    other_names = {other, *prepare_name((other,)).full_names}
    return not names.isdisjoint(other_names)


def differ_by_typo(text: str, other: str) -> bool:
    """Return whether two unequal strings differ by one wrong, added or missing character, or by two swapped neighbors."""
    if len(text) > 2 and text[0] != other[:1] and text[-1] != other[-1:]:  # One typo cannot change both ends.
        return False
    pairs = enumerate(zip(text, other, strict=False))
    first_difference = next((index for index, (char, other_char) in pairs if char != other_char), None)
    if first_difference is None:
        return abs(len(text) - len(other)) == 1
    rest = text[first_difference:]
    other_rest = other[first_difference:]
    if rest[:2] == other_rest[1::-1] and rest[2:] == other_rest[2:]:  # Two neighbors are swapped.
        return True
    if rest[1:] in (other_rest[1:], other_rest):  # A character is wrong or added.
        return True
    return rest == other_rest[1:]  # A character is missing.


def compare_birth_dates(born_on: str, other: str) -> str:
    """Return the level of two dates in the form YYYY-MM-DD.

    Dates that are a generation apart are "birthday" if month and day are equal, and otherwise "generation". Closer dates are a
    "slip" after one typing error or with month and day swapped, and "part" if two of year, month and day are equal.
    """
    if born_on == other:
        return "equal"
    year, month, day = born_on.split("-")
    other_year, other_month, other_day = other.split("-")
    has_same_birthday = month == other_month and day == other_day
    if abs(int(year) - int(other_year)) >= _GENERATION_YEARS:
        return "birthday" if has_same_birthday else "generation"
    is_swapped = year == other_year and month == other_day and day == other_month
    if is_swapped or differ_by_typo(year + month + day, other_year + other_month + other_day):
        return "slip"
    if has_same_birthday or (year == other_year and (month == other_month or day == other_day)):
        return "part"
    return "other"


def middle_names_conflict(words: Sequence[str], other: Sequence[str]) -> bool:
    """Return whether the words of two middle names contradict each other.

    A missing name, a matching initial, or one of two middle names is not a contradiction.
    """
    if "".join(words) == "".join(other):
        return False
    shorter, longer = sorted((words, other), key=len)
    for word in shorter:
        has_counterpart = any(word in (candidate, candidate[0]) or candidate == word[0] for candidate in longer)
        if not has_counterpart:
            return True
    return False


def compare_middle_names(words: tuple[str, ...], other_words: tuple[str, ...]) -> str:
    """Return the level of two middle names. They are "fitting" if an initial matches, or one of two names is missing."""
    name = "".join(words)
    other = "".join(other_words)
    if name == other:
        return "equal" if len(name) > 1 else "fitting"
    if len(name) == len(other) == 1:
        return "other"
    if not middle_names_conflict(words, other_words):
        return "fitting"
    is_long_enough = max(len(name), len(other)) >= _ONE_TYPO_LETTERS_MIN
    return "slip" if is_long_enough and differ_by_typo(name, other) else "other"
