"""Decide which search index entries match a query exactly, and score animals by points (rules 82, 83).

People are scored by the statistical model in ``model.py``. An animal's record may mix the owner's details with its own,
so animals get simple points instead. For example, an equal last name (12), a different first name (-6) and an equal
birth date (15) give 21 points, which is enough to be listed.
"""

from dataclasses import dataclass
from functools import cached_property
from typing import Final

from jellyfish import jaro_winkler_similarity

from handlers.patients.comparison_levels import are_nicknames
from handlers.patients.names import name_words, surname
from store.patients.identities import Identity

POINTS_MIN: Final = 17.5
"""An animal needs at least this many points to be listed."""
LAST_NAME: Final = 12.0
"""The points for an equal last name."""
FIRST_NAME: Final = 9.0
"""The points for an equal first name."""
_DIFFERENT_NAME: Final = -6.0
_INITIAL: Final = 2.0
_NICKNAME_PENALTY: Final = 1
_DOUBLE_NAME_PENALTY: Final = 2
_SWAPPED_NAMES_PENALTY: Final = 2
_MISSPELLING_PENALTY: Final = 3

_BIRTH_DATE: Final = 15
"""The points for an equal birth date."""
_SWAPPED_DAY_AND_MONTH: Final = 9
_ONE_WRONG_DIGIT: Final = 7
_ONE_WRONG_COMPONENT: Final = 3
_DIFFERENT_BIRTH_DATE: Final = -8

_EQUAL_ZIP: Final = 7
_NEARBY_ZIP: Final = 2
"""The points for two ZIP codes whose first three digits are equal."""
_DIFFERENT_ZIP: Final = -1
_EQUAL_SEX: Final = 1
_DIFFERENT_SEX: Final = -5

_VERY_SIMILAR: Final = 0.92
_SIMILAR: Final = 0.85
"""The lowest Jaro-Winkler similarity at which two names count as similar."""
_KNOWN_SEXES: Final = frozenset({"F", "M"})


@dataclass(frozen=True)
class Names:
    """The words of a last and a first name, without case, accents and suffixes such as "Jr."."""

    last: tuple[str, ...]
    first: tuple[str, ...]

    @classmethod
    def written(cls, last_name: str, first_name: str) -> Names:
        """Parse the names as someone typed them."""
        return cls(name_words(surname(last_name)), name_words(first_name))

    @cached_property
    def both(self) -> tuple[str, ...]:
        """Both names in alphabetical order, so that it does not matter if they were swapped."""
        return tuple(sorted(("".join(self.last), "".join(self.first))))


@dataclass(frozen=True)
class PatientQuery:
    """The query: the person whom a user is looking for. Omitted values are empty, and dates are YYYY-MM-DD."""

    names: Names
    born_on: str
    gender: str = ""
    zip: str = ""


def is_exact_match(query: PatientQuery, identity: Identity) -> bool:
    """Return whether an index entry has the query's names and birth date, and not the opposite sex (rule 82).

    The caller checks the ZIP code and the middle name, because a person may have several.
    """
    return (
        query.born_on == identity.born_on
        and query.names.both == Names.written(identity.last_name, identity.first_name).both
        and not _is_other_sex(query.gender, identity.gender)
    )


def score_animal(query: PatientQuery, identity: Identity) -> float:
    """Return how well an animal's index entry fits the query."""
    points = sum(_points_of_names(query.names, identity))
    points += birth_date_points(query.born_on, identity.born_on)
    points += _other_points(query.zip, query.gender, identity)
    if query.gender == identity.gender and query.gender in _KNOWN_SEXES:
        points += _EQUAL_SEX
    return points


def _other_points(zip_code: str, gender: str, identity: Identity) -> int:
    """Return the points for the query's ZIP code, less a penalty if its sex is the opposite one."""
    if not zip_code:
        points = 0
    elif zip_code[:5] == identity.zip[:5]:
        points = _EQUAL_ZIP
    elif zip_code[:3] == identity.zip[:3]:
        points = _NEARBY_ZIP
    else:
        points = _DIFFERENT_ZIP
    if _is_other_sex(gender, identity.gender):
        points += _DIFFERENT_SEX
    return points


def is_similar_name(one: str, other: str) -> bool:
    """Return whether two last names are equal, except for a typing error or half of a double name."""
    return _score_name(name_words(one), name_words(other), LAST_NAME) > LAST_NAME / 2


def is_same_full_name(name: tuple[str, str], other: tuple[str, str]) -> bool:
    """Return whether two pairs of last and first name may be one person's.

    The last names must be similar. A first name may also be a nickname or an initial, or be missing. The fields may be swapped.
    """
    last_name, first_name = name
    other_last_name, other_first_name = other
    names = Names.written(last_name, first_name)
    other_names = Names.written(other_last_name, other_first_name)
    if names.both == other_names.both:
        return True
    if not is_similar_name(last_name, other_last_name):
        return False
    if not first_name.strip() or not other_first_name.strip():
        return True
    return _score_name(names.first, other_names.first, FIRST_NAME) >= _INITIAL


def birth_date_points(one: str, other: str) -> int:
    """Return the points for two birth dates in the form YYYY-MM-DD."""
    if one == other:
        return _BIRTH_DATE
    is_same_year = one[:4] == other[:4]
    month = one[5:7]
    day = one[8:]
    other_month = other[5:7]
    other_day = other[8:]
    if is_same_year and month == other_day and day == other_month:
        return _SWAPPED_DAY_AND_MONTH
    wrong_digits = sum(1 for digit, other_digit in zip(one, other, strict=False) if digit != other_digit)
    if wrong_digits == 1:
        return _ONE_WRONG_DIGIT
    equal_components = (is_same_year, month == other_month, day == other_day).count(True)
    return _ONE_WRONG_COMPONENT if equal_components == 2 else _DIFFERENT_BIRTH_DATE


def _points_of_names(query: Names, identity: Identity) -> tuple[float, float]:
    """Return the points for the last name and for the first name. They may be swapped, for slightly fewer points."""
    names = Names.written(identity.last_name, identity.first_name)
    as_written = _score_name(query.last, names.last, LAST_NAME), _score_name(query.first, names.first, FIRST_NAME)
    swapped = (
        _score_name(query.last, names.first, LAST_NAME),
        _score_name(query.first, names.last, FIRST_NAME) - _SWAPPED_NAMES_PENALTY,
    )
    return max(as_written, swapped, key=sum)


def _score_name(words: tuple[str, ...], other_words: tuple[str, ...], full_points: float) -> float:
    """Return the points for a name: equal, half of a double name, a nickname, similar, an initial, or different."""
    name = "".join(words)
    other = "".join(other_words)
    if name == other:
        return full_points
    if any(word in other_words and len(word) > 1 for word in words):
        return full_points - _DOUBLE_NAME_PENALTY
    if are_nicknames(words[0], other_words[0]):
        return full_points - _NICKNAME_PENALTY
    similarity = jaro_winkler_similarity(name, other)
    if similarity >= _VERY_SIMILAR:
        return full_points - _MISSPELLING_PENALTY
    if similarity >= _SIMILAR:
        return full_points / 2
    is_initial = 1 in (len(name), len(other)) and name[:1] == other[:1]
    return _INITIAL if is_initial else _DIFFERENT_NAME


def _is_other_sex(sex: str, other: str) -> bool:
    return sex != other and {sex, other} <= _KNOWN_SEXES
