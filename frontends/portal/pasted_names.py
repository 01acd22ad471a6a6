"""Read a patient's name from a pasted list.

A name is read once, into the fields of Patient search. If "Mary Ann" is one first name instead of a first and a middle name, the
search offers that patient, and the user selects her. No second reading is searched, because it could be another person's name.
"""

from typing import Final, NamedTuple

from frontends.portal._pasted_name_cells import (
    is_initial,
    join_particles,
    split_name_cell,
    split_words,
    strip_extras,
)
from frontends.portal.fields import Mistake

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
    """A name as Patient search takes it."""

    last: str
    first: str
    middle: str | None = None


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


def read_name(*cells: str, is_last_first: bool = False) -> Name:
    """Return the name in one cell or in two.

    ``is_last_first`` gives the order of two cells, or of the words in one. A comma always follows the last name.

    Raises:
        Mistake: the cells are no complete name.
    """
    parsed_cells = [split_name_cell(cell) for cell in cells]
    if not any(parsed_cells):
        raise Mistake(_NO_NAME)
    if len(cells) == 2:
        return _read_two_cells(*(parsed_cells if is_last_first else reversed(parsed_cells)))
    first_part, *other_parts = parsed_cells[0]
    if other_parts:
        return _read_known_order(first_part, given_words=[word for part in other_parts for word in part])
    return _read_without_comma(first_part, is_last_first=is_last_first)


def _read_two_cells(last_parts: list[list[str]], given_parts: list[list[str]]) -> Name:
    """Keep a first name that has its own cell whole. Only initials at its end are a middle name."""
    if not last_parts or not given_parts:
        raise Mistake(_INCOMPLETE)
    if len(last_parts) > 1 or len(given_parts) > 1:
        raise Mistake(_TOO_MANY_WORDS)
    return _read_known_order(last_parts[0], given_parts[0], first_names_max=_GIVEN_NAMES_MAX)


def _read_known_order(last_words: list[str], given_words: list[str], *, first_names_max: int = 1) -> Name:
    """Divide the given names into the first and the middle name. In "J. Robert", the initial stays in the first name."""
    given = join_particles(given_words)
    spelled_positions = [position for position, name in enumerate(given) if not is_initial(name)]
    if not spelled_positions:
        raise Mistake("The first name is only an initial. Write it out.")
    if len(spelled_positions) > _GIVEN_NAMES_MAX or len(_list_spelled_names(last_words)) > _LAST_NAMES_MAX:
        raise Mistake(_TOO_MANY_WORDS)
    end = spelled_positions[:first_names_max][-1] + 1
    return Name(last=" ".join(last_words), first=" ".join(given[:end]), middle=" ".join(given[end:]) or None)


def _read_without_comma(words: list[str], *, is_last_first: bool) -> Name:
    """Take the first or the last name that is written out for the last name."""
    # In "Van Nguyen", the particle is a name.
    names = words if len(_drop_initials(words)) == 2 else join_particles(words)
    spelled = [position for position, name in enumerate(names) if not is_initial(name)]
    if len(spelled) < 2:
        raise Mistake(_INCOMPLETE)
    if len(spelled) > 3:
        raise Mistake(_TOO_MANY_WORDS)
    last = spelled[0] if is_last_first else spelled[-1]
    return _read_known_order([names[last]], given_words=names[:last] + names[last + 1 :])


def _list_spelled_names(words: list[str]) -> list[str]:
    """Return the names that are written out. "Luis M. de la Peña" has "Luis" and "de la Peña"."""
    return join_particles(_drop_initials(words))


def _drop_initials(words: list[str]) -> list[str]:
    return [word for word in words if not is_initial(word)]
