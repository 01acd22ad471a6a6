"""Read a patient's name from a pasted list.

A schedule does not say whether "Mary Ann" is one first name, or a first and a middle name. A search for a new patient is
credited only under the name that the pharmacy reports (rule 106), so a name is searched in each way that it can be read.
Swapping the first and the last name changes neither the search nor the credit.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from messages.history import OTHER_NAMES_MAX, OtherName
from workers.portal._pasted_name_cells import (
    find_names_in_asides,
    is_initial,
    join_particles,
    split_name_cell,
    split_words,
    strip_extras,
)
from workers.portal.fields import Mistake

UNCLEAR_COLUMNS: Final = "It is unclear which columns have the patient and the date of birth."
_GIVEN_NAMES_MAX: Final = 3
_LAST_NAMES_MAX: Final = 2
_NO_NAME: Final = "No name was found."
_INCOMPLETE: Final = (
    "A first and a last name are required. If the patient has only one name, enter FNU as the first name."
)
_TOO_MANY_WORDS: Final = (
    "It is unclear which words are the first name and the last name. "
    "Remove any other words, and write it like Rivera, Ana."
)


class Name(NamedTuple):
    """One way to read a name."""

    last: str
    first: str
    middle: str | None = None

    def to_other_name(self) -> OtherName:
        """Return the name as an additional one of a search."""
        return OtherName(last_name=self.last, first_name=self.first, middle_name=self.middle)


def is_name(cell: str) -> bool:
    """Return whether a cell may be a patient's name, or a part of one."""
    try:
        return bool(split_name_cell(cell))
    except Mistake:
        return False


def may_be_full_name(text: str) -> bool:
    """Return whether a text has enough words for a first and a last name. "De La Cruz" and "Ana M." do not."""
    return len(_list_spelled_names(split_words(strip_extras(text)))) > 1


def is_order_unclear(cells: list[str]) -> bool:
    """Return whether names without a comma may begin with the last name, and have a middle name that makes this matter."""
    parsed_cells = [split_name_cell(cell) for cell in cells if is_name(cell)]
    names_without_comma = [parts[0] for parts in parsed_cells if len(parts) == 1]
    long_names = [words for words in names_without_comma if len(join_particles(words)) > 2]
    if any(is_initial(words[-1]) for words in long_names):  # "LINDQVIST PETER J" begins with the last name.
        return True
    if any(is_initial(words[1]) for words in long_names):  # "PETER J LINDQVIST" begins with the first name.
        return False
    # Systems that print names in capitals often put the last name first.
    return any(words[0].isupper() and not is_initial(words[0]) for words in long_names)


def read_names(*cells: str, is_last_first: bool = False) -> list[Name]:
    """Return the ways to read a name in one cell or in two, the most likely first.

    ``is_last_first`` gives the order of two cells, or of the words in one. A comma always follows the last name.

    Raises:
        Mistake: the cells are no complete name.
    """
    if len(cells) == 1:
        readings = _read_one_cell(cells[0], is_last_first=is_last_first)
    else:
        readings = _read_two_cells(cells, is_last_first=is_last_first)
    return list(dict.fromkeys(readings))[: 1 + OTHER_NAMES_MAX]


def _read_one_cell(cell: str, *, is_last_first: bool) -> list[Name]:
    parts = split_name_cell(cell)
    if not parts:
        raise Mistake(_NO_NAME)
    if len(parts) == 1:
        readings = _read_without_comma(parts[0], is_last_first=is_last_first)
        return _add_asides(readings, last_text="", given_text=cell)
    last_words, *given_parts = parts
    readings = _read_known_order(last_words, given_words=[word for part in given_parts for word in part])
    last_text, _, given_text = cell.partition(",")
    if not given_text:  # The parts were separated in another way, as in RIVERA^ANA.
        return _add_asides(readings, last_text="", given_text=cell)
    return _add_asides(readings, last_text=last_text, given_text=given_text)


def _read_two_cells(cells: tuple[str, ...], *, is_last_first: bool) -> list[Name]:
    parsed_cells = [split_name_cell(cell) for cell in cells]
    if not any(parsed_cells):
        raise Mistake(_NO_NAME)
    if not all(parsed_cells):
        raise Mistake(_INCOMPLETE)
    if any(len(parts) > 1 for parts in parsed_cells):
        raise Mistake(_TOO_MANY_WORDS)
    last_text, given_text = cells if is_last_first else reversed(cells)
    last_parts, given_parts = parsed_cells if is_last_first else reversed(parsed_cells)
    readings = _read_known_order(last_words=last_parts[0], given_words=given_parts[0])
    return _add_asides(readings, last_text=last_text, given_text=given_text)


def _add_asides(readings: list[Name], *, last_text: str, given_text: str) -> list[Name]:
    """Add readings with the names in parentheses or quotes. "Lane, Bob (Robert)" does not say which is the legal one."""
    with_other_first = [Name(name.last, first) for first in find_names_in_asides(given_text) for name in readings]
    with_other_last = [Name(last, name.first) for last in find_names_in_asides(last_text) for name in readings]
    return [*readings, *with_other_first, *with_other_last]


def _read_known_order(last_words: list[str], given_words: list[str]) -> list[Name]:
    """Return the name with all of its given names as the first name, and then with fewer of them."""
    given = _list_spelled_names(given_words)
    if not given:
        raise Mistake("The first name is only an initial. Write it out.")
    if len(given) > _GIVEN_NAMES_MAX or len(_list_spelled_names(last_words)) > _LAST_NAMES_MAX:
        raise Mistake(_TOO_MANY_WORDS)
    return [
        Name(last=" ".join(last_words), first=" ".join(given[:count]), middle=" ".join(given[count:]) or None)
        for count in range(len(given), 0, -1)
    ]


def _read_without_comma(words: list[str], *, is_last_first: bool) -> list[Name]:
    """Return the readings of a name without a comma.

    The second of three names may belong to the first or the last name. Any of the three may also be no part of the name
    that the pharmacy reports, as in "Ana Rivera Suboxone".
    """
    names = _drop_initials(words)
    if len(names) != 2:  # In "Van Nguyen", the particle is a name.
        names = join_particles(names)
    if len(names) < 2:
        raise Mistake(_INCOMPLETE)
    if len(names) > 3:
        raise Mistake(_TOO_MANY_WORDS)
    if is_last_first:
        return _read_last_name_first(names)
    if len(names) == 3:
        return _read_three_names(*names)
    first, last = names
    return [Name(last=last, first=first), *_reread_middle_word(words, first)]


def _read_last_name_first(names: list[str]) -> list[Name]:
    """Read a name such as "Rivera Ana" or "Rivera Soto Ana"."""
    readings = _read_known_order(last_words=names[:1], given_words=names[1:])
    if len(names) == 3:
        one, two, three = names
        readings += [Name(last=last, first=three) for last in (f"{one} {two}", one, two)]
    return readings


def _read_three_names(one: str, two: str, three: str) -> list[Name]:
    """Read a name such as "Mary Ann Smith" or "Ana Rivera Soto"."""
    return [
        Name(first=one, last=three),
        Name(first=f"{one} {two}", last=three),
        Name(first=one, last=f"{two} {three}"),
        Name(first=one, last=two),
        Name(first=two, last=three),
    ]


def _reread_middle_word(words: list[str], first: str) -> list[Name]:
    """Return another reading if the middle word may have been mistaken for a particle or for an initial."""
    spelled = _drop_initials(words)
    if len(spelled) == 3 and spelled[1].istitle():  # In "Minh Van Nguyen", Van is a middle name.
        return [Name(first=spelled[0], last=spelled[2])]
    if len(words) == 3 and words[1] in ("O", "D"):  # "Sean O Brien" may have lost an apostrophe.
        return [Name(first=first, last=" ".join(words[1:]))]
    return []


def _list_spelled_names(words: list[str]) -> list[str]:
    """Return the names that are written out. "Luis M. de la Peña" has "Luis" and "de la Peña"."""
    return join_particles(_drop_initials(words))


def _drop_initials(words: list[str]) -> list[str]:
    return [word for word in words if not is_initial(word)]
