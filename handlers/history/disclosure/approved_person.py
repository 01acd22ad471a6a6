"""Decide whether a patient whom a search found can be the person that an investigator's approval names (rule 97).

A clinician's list errs on the side of offering too many, so it has anyone with the same first name and birth date. An approval
covers one person, so no name and no birth date may be entirely different. For a request about Michael Brennan, the records of
Mike Brennan and Michael Brenan are offered, but not those of Michael Wojcik, or of a Michael Brennan with an unrelated birth
date. If both names are equal, the birth date may have one typing error, even in the decade, such as 1990 for 1970.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from handlers.patients.comparison_levels import (
    compare_birth_dates,
    compare_first_name,
    compare_name,
    differ_by_typo,
    prepare_name,
)
from handlers.patients.matching import Names
from handlers.patients.model import NameVariant
from handlers.patients.persons import LoadedPatient
from messages.history import Animal, Criteria

_Fit = Literal["equal", "close", "loose", "different"]
"""A close value has a typing error or is a nickname. A loose one, such as an initial, counts only if all else is equal."""
_Words = tuple[str, ...]


def may_be_approved_person(patient: LoadedPatient, criteria: Criteria, animal: Animal | None) -> bool:
    """Return whether any of the patient's name variants fits the request. So a former name matches too."""
    if animal is None:
        return any(_is_variant_of_person(variant, criteria) for variant in patient.forms)
    return any(_is_variant_of_owner(variant, criteria, animal) for variant in patient.forms)


def _is_variant_of_person(variant: NameVariant, criteria: Criteria) -> bool:
    names = Names.written(criteria.last_name, criteria.first_name)
    birth_date = _rate_birth_date(criteria.date_of_birth.isoformat(), variant.born_on)
    is_other_sex = {criteria.gender, variant.sex} == {"F", "M"}
    for last, first in ((variant.last, variant.first), (variant.first, variant.last)):  # The fields may be swapped.
        first_name = _rate_first_name(names.first, first, middle=variant.middle)
        is_sibling = is_other_sex and first_name != "equal"
        if not is_sibling and _is_enough((_rate_last_name(names.last, last), first_name, birth_date)):
            return True
    return False


def _is_variant_of_owner(variant: NameVariant, criteria: Criteria, animal: Animal) -> bool:
    """Compare no first name, because an animal's record may have the animal's. The same is true of its birth date."""
    last_name = _rate_last_name(Names.written(criteria.last_name, criteria.first_name).last, variant.last)
    birth_dates = [day.isoformat() for day in (criteria.date_of_birth, animal.date_of_birth) if day]
    return any(_is_enough((last_name, _rate_birth_date(day, variant.born_on))) for day in birth_dates)


def _is_enough(fits: Iterable[_Fit]) -> bool:
    differences = [fit for fit in fits if fit != "equal"]
    are_all_close = all(fit == "close" for fit in differences)
    has_single_loose_value = differences == ["loose"]
    return are_all_close or has_single_loose_value


def _rate_last_name(words: _Words, other: _Words) -> _Fit:
    level = compare_name(prepare_name(words), prepare_name(other))
    return "different" if level in ("initial", "") else _rate_level(level, words, other)


def _rate_first_name(words: _Words, other: _Words, *, middle: _Words) -> _Fit:
    level = compare_first_name(prepare_name(words), prepare_name(other))
    if level == "other" and (words == middle or _is_nickname_with_typo(words, other)):
        return "loose"
    return _rate_level(level, words, other)


def _is_nickname_with_typo(words: _Words, other: _Words) -> bool:
    """Return whether one name is a nickname, and the other a misspelling of its full name, as Bob and Robret are."""
    name, other_name = prepare_name(words), prepare_name(other)
    pairs = ((name, other_name), (other_name, name))
    return any(differ_by_typo(full_name, typed.text) for short, typed in pairs for full_name in short.full_names)


def _rate_level(level: str, words: _Words, other: _Words) -> _Fit:
    """Rate a level of ``comparison_levels.py``."""
    if level == "equal":
        return "equal"
    if level in ("slip", "nickname"):
        return "close"
    if level in ("initial", "similar", ""):  # The level is empty if a name is a placeholder.
        return "loose"
    has_one_typo = differ_by_typo("".join(words), "".join(other))
    if level == "word":  # Garcia fits Garcia Lopez, but Garcia Perez does not.
        is_part = set(words) <= set(other) or set(other) <= set(words)
        return "close" if is_part or has_one_typo else "different"
    # The level is "other". In a short name, one different letter is a typing error or another name.
    return "loose" if has_one_typo else "different"


def _rate_birth_date(born_on: str, other: str) -> _Fit:
    level = compare_birth_dates(born_on, other)
    if level == "equal":
        return "equal"
    if level == "slip":
        return "close"
    # A wrong digit in the year can make a generation's difference.
    return "loose" if differ_by_typo(born_on, other) else "different"
