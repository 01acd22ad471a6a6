"""Compare what a user asked for with the written forms of persons (rules 82–85). The points only rank the candidates."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache, cached_property, lru_cache
from typing import Final

from jellyfish import jaro_winkler_similarity
from nicknames import NickNamer

from handlers.patients.names import name_words, surname
from store.patients.identities import Identity

POINTS_MIN: Final = 17.5
"""The least number of points of a person who is listed."""
PROPOSED_POINTS_MIN: Final = 26
"""The least number of points of two persons who are proposed for merging (rule 117)."""
LAST_NAME: Final = 12.0
FIRST_NAME: Final = 9.0
_BIRTH_DATE: Final = 15
_SAME_STREET: Final = 8
_CLOSE_NAMES: Final = 16.0
"""The least number of points for both names if two persons have neither the street nor the ZIP code in common."""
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


def points(wanted: Wanted, one: Identity) -> float:
    """Return how well a written form of a person fits."""
    names = sum(_points_of_names(wanted.names, one))
    is_same_sex = wanted.gender == one.gender and wanted.gender in _KNOWN_SEXES
    birth_date = birth_date_points(wanted.born_on, one.born_on)
    return names + birth_date + _other_points(wanted.zip, wanted.gender, one) + is_same_sex


def may_be_related(wanted: Wanted, one: Identity) -> bool:
    """Tell whether a written form fits, or has the birth date and the ZIP code or one similar name."""
    if wanted.born_on != one.born_on:
        return points(wanted, one) >= POINTS_MIN
    return wanted.zip == one.zip or max(_points_of_names(wanted.names, one)) > 0


def street_of(address: str) -> str:
    """Return the house number and the first word of the street. Pharmacies write the rest in different ways: ``12 ELM``."""
    words = address.upper().replace(".", " ").split()
    return " ".join(words[:2]) if len(words) > 1 and words[0][0].isdigit() else ""


def _other_points(zip_code: str, gender: str, one: Identity) -> int:
    """Return the points for the ZIP code, and for another sex."""
    total = 0
    if zip_code:
        total = 7 if zip_code[:5] == one.zip[:5] else 2 if zip_code[:3] == one.zip[:3] else -1
    return total - 5 if _is_other_sex(gender, one.gender) else total


def evidence(one: Identity, other: Identity, *, is_same_street: bool) -> frozenset[str]:
    """Return the facts by which two written forms are probably one person; none if they are not enough (rule 117).

    Members of a family share name and address. A parent and a child differ in the birth date. Siblings differ in the first name,
    and in the birth date or the sex. Only twins of one sex cannot be recognised.
    """
    last, first = _points_of_names(Names.written(one.last_name, one.first_name), other)
    birth_date = birth_date_points(one.born_on, other.born_on)
    is_same_zip = bool(one.zip) and one.zip == other.zip
    total = last + first + birth_date + _other_points(one.zip, one.gender, other) + _SAME_STREET * is_same_street
    are_siblings = first < 0 and (birth_date < _BIRTH_DATE or _is_other_sex(one.gender, other.gender))
    are_strangers = not (is_same_zip or is_same_street) and last + first < _CLOSE_NAMES
    if total < PROPOSED_POINTS_MIN or birth_date < 0 or are_siblings or are_strangers:
        return frozenset()
    facts = {
        f"{'same' if found == equal else 'similar'} {name}"
        for name, found, equal in (
            ("last name", last, LAST_NAME),
            ("first name", first, FIRST_NAME),
            ("birth date", birth_date, _BIRTH_DATE),
        )
        if found > 0
    }
    facts |= {"same ZIP code"} if is_same_zip else set()
    return frozenset(facts | ({"same street"} if is_same_street else set()))


def is_similar_name(one: str, other: str) -> bool:
    """Tell whether two last names are equal, except for a typing error or half of a double name."""
    return _name_points(name_words(one), name_words(other), LAST_NAME) > LAST_NAME / 2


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
    if _full_names(wanted[0]) & _full_names(found[0]):
        return equal - 1
    similarity = jaro_winkler_similarity(whole, other)
    if similarity >= _SIMILAR:
        return equal - 3 if similarity >= _VERY_SIMILAR else equal / 2
    is_initial = 1 in (len(whole), len(other)) and whole[:1] == other[:1]
    return _INITIAL if is_initial else _DIFFERENT_NAME


@cache
def _nicknames() -> NickNamer:
    return NickNamer()


@lru_cache(maxsize=16_384)
def _full_names(name: str) -> frozenset[str]:
    """Return the name, and the names of which it is a short form."""
    return frozenset({name, *_nicknames().canonicals_of(name)})


def _is_other_sex(one: str, other: str) -> bool:
    return one != other and {one, other} <= _KNOWN_SEXES
