"""Tell which written forms are exactly what a user asked for, and rank those of animals by points (rules 82, 83)."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Final

from jellyfish import jaro_winkler_similarity

from handlers.patients.model import are_nicknames
from handlers.patients.names import name_words, surname
from store.patients.identities import Identity

POINTS_MIN: Final = 17.5
"""The least number of points of an animal that is listed."""
LAST_NAME: Final = 12.0
FIRST_NAME: Final = 9.0
_BIRTH_DATE: Final = 15
_DIFFERENT_NAME: Final = -6.0
_INITIAL: Final = 2.0
_VERY_SIMILAR, _SIMILAR = 0.92, 0.85
_KNOWN_SEXES: Final = frozenset({"F", "M"})


@dataclass(frozen=True)
class Names:
    """The words of a last and a first name, without case, accents and suffixes such as "Jr."."""

    last: tuple[str, ...]
    first: tuple[str, ...]

    @classmethod
    def written(cls, last_name: str, first_name: str) -> Names:
        """Return the names as someone wrote them."""
        return cls(name_words(surname(last_name)), name_words(first_name))

    @cached_property
    def both(self) -> tuple[str, ...]:
        """Both names in alphabetical order. So it does not matter if they are in each other's field."""
        return tuple(sorted(("".join(self.last), "".join(self.first))))


@dataclass(frozen=True)
class Wanted:
    """The person that a user looks for. Optional facts are empty. Dates are YYYY-MM-DD."""

    names: Names
    born_on: str
    gender: str = ""
    zip: str = ""


def is_exact(wanted: Wanted, one: Identity) -> bool:
    """Tell whether names and birth date are equal, and the sex is not another one (rule 82).

    The caller checks the ZIP code and the middle name, because a person may have several.
    """
    return (
        wanted.born_on == one.born_on
        and wanted.names.both == Names.written(one.last_name, one.first_name).both
        and not _is_other_sex(wanted.gender, one.gender)
    )


def animal_points(wanted: Wanted, one: Identity) -> float:
    """Return how well the written form of an animal fits. It may have the owner's names, so the model does not apply."""
    names = sum(_points_of_names(wanted.names, one))
    is_same_sex = wanted.gender == one.gender and wanted.gender in _KNOWN_SEXES
    birth_date = birth_date_points(wanted.born_on, one.born_on)
    return names + birth_date + _other_points(wanted.zip, wanted.gender, one) + is_same_sex


def _other_points(zip_code: str, gender: str, one: Identity) -> int:
    """Return the points for the ZIP code, and for another sex."""
    total = 0
    if zip_code:
        total = 7 if zip_code[:5] == one.zip[:5] else 2 if zip_code[:3] == one.zip[:3] else -1
    return total - 5 if _is_other_sex(gender, one.gender) else total


def is_similar_name(one: str, other: str) -> bool:
    """Tell whether two last names are equal, except for a typing error or half of a double name."""
    return _name_points(name_words(one), name_words(other), LAST_NAME) > LAST_NAME / 2


def is_same_full_name(name: tuple[str, str], other: tuple[str, str]) -> bool:
    """Return whether two pairs of last and first name may be one person's.

    The last names must be similar. A first name may also be a nickname or an initial, or be missing. The fields may be swapped.
    """
    names = Names.written(*name)
    other_names = Names.written(*other)
    if names.both == other_names.both:
        return True
    if not is_similar_name(name[0], other[0]):
        return False
    if not name[1].strip() or not other[1].strip():
        return True
    return _name_points(names.first, other_names.first, FIRST_NAME) >= _INITIAL


def birth_date_points(one: str, other: str) -> int:
    """Return the points for two birth dates: equal, swapped, with a wrong digit, or with one wrong part."""
    if one == other:
        return _BIRTH_DATE
    if one[:4] == other[:4] and one[5:7] == other[8:] and one[8:] == other[5:7]:
        return 9
    if sum(a != b for a, b in zip(one, other, strict=False)) == 1:
        return 7
    equal = (one[:4] == other[:4]) + (one[5:7] == other[5:7]) + (one[8:] == other[8:])
    return 3 if equal == 2 else -8


def _points_of_names(wanted: Names, one: Identity) -> tuple[float, float]:
    """Return the points for the last and the first name. They may be in each other's field, for 2 points less."""
    found = Names.written(one.last_name, one.first_name)
    straight = _name_points(wanted.last, found.last, LAST_NAME), _name_points(wanted.first, found.first, FIRST_NAME)
    crosswise = (
        _name_points(wanted.last, found.first, LAST_NAME),
        _name_points(wanted.first, found.last, FIRST_NAME) - 2,
    )
    return max(straight, crosswise, key=sum)


def _name_points(wanted: tuple[str, ...], found: tuple[str, ...], equal: float) -> float:
    """Return the points for a name: equal, half of a double name, a nickname, similar, an initial, or different."""
    whole, other = "".join(wanted), "".join(found)
    if whole == other:
        return equal
    if any(word in found and len(word) > 1 for word in wanted):
        return equal - 2
    if are_nicknames(wanted[0], found[0]):
        return equal - 1
    similarity = jaro_winkler_similarity(whole, other)
    if similarity >= _SIMILAR:
        return equal - 3 if similarity >= _VERY_SIMILAR else equal / 2
    is_initial = 1 in (len(whole), len(other)) and whole[:1] == other[:1]
    return _INITIAL if is_initial else _DIFFERENT_NAME


def _is_other_sex(one: str, other: str) -> bool:
    return one != other and {one, other} <= _KNOWN_SEXES
