"""Decide whether two registration forms give the same name (rule 6)."""

from string import ascii_lowercase

from handlers.patients.names import SUFFIXES, all_words, letters_of, name_words, parse_generation, surname
from messages.registration import Applicant


def is_same_name(form: Applicant, other: Applicant) -> bool:
    """Return whether the names agree, apart from accents, punctuation, and a middle name or suffix that only one has.

    Nicknames and similar spellings do not agree, because twins often have such names.
    """
    generations = {_read_generation(form), _read_generation(other)} - {0}
    if len(generations) > 1 or _normalize_last_name(form.last_name) != _normalize_last_name(other.last_name):
        return False
    if letters_of(form.first_name) == letters_of(other.first_name):  # Mary Ann and Maryann
        return _may_be_same(letters_of(form.middle_name or ""), letters_of(other.middle_name or ""))
    first, middle = _split_given_names(form)
    other_first, other_middle = _split_given_names(other)
    return first == other_first and _may_be_same(middle, other_middle)


def may_be_namesake(form: Applicant, first_name: str, last_name: str) -> bool:
    """Return whether ``is_same_name`` can accept a form with these names, depending on its middle name."""
    if _normalize_last_name(form.last_name) != _normalize_last_name(last_name):
        return False
    has_same_letters = letters_of(form.first_name) == letters_of(first_name)
    return has_same_letters or name_words(form.first_name)[0] == name_words(first_name)[0]


def _normalize_last_name(last_name: str) -> str:
    """Return the form in which two last names are compared."""
    return "".join(name_words(surname(last_name)))


def list_beginnings(last_name: str) -> set[str]:
    """Return the plain letters with which any spelling of a last name can begin, before an accent, a space or punctuation.

    "Garcia" may be spelled "García", which begins with "garc". It may also follow an initial or a suffix, as in "J. Garcia".
    """
    first_words = (_normalize_last_name(last_name), *ascii_lowercase, *SUFFIXES)
    return {word[:length] for word in first_words for length in range(len(word) + 1)}


def _read_generation(form: Applicant) -> int:
    return parse_generation(f"{form.first_name} {form.last_name}")


def _split_given_names(form: Applicant) -> tuple[str, str]:
    """Return the first name and the letters of the middle names, which may have been typed into either field."""
    first = name_words(form.first_name)[0]
    words = all_words(f"{form.first_name} {form.middle_name or ''}")
    return first, "".join(word for word in words if word != first)


def _may_be_same(middle: str, other: str) -> bool:
    """Return whether two middle names agree, or one is missing or abbreviates the other."""
    return middle.startswith(other) or other.startswith(middle)
