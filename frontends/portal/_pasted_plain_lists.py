"""Read a pasted list without a header, in which each line is one name and one date: "Rivera, Ana 3/9/1971".

Nothing says what the cells are, so in any doubt the list is not read, and the user is asked for its columns.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import date, timedelta
from typing import Final

from frontends.portal._pasted_entries import Entry
from frontends.portal._pasted_name_cells import PHONE, has_other_words
from frontends.portal.pasted_dates import AGE, LABELED_BIRTH_DATE, find_dates, parse_date
from frontends.portal.pasted_names import is_name, may_be_full_name
from frontends.portal.pasted_table import Line

_UPCOMING: Final = timedelta(days=31)
"""A date this soon after today is more likely an appointment than a birthday a century ago."""
_VISIT_AGE_MAX_YEARS: Final = 18
"""If all dates of a list are this recent, they may be earlier visits as well as the birthdays of minors."""
_ROW_NUMBER: Final = re.compile(r"\d{1,3}[.)]?")
_RECORD_NUMBER: Final = re.compile(r"\d|mrn\b", re.IGNORECASE)
"""How a cell with a medical record number (MRN) begins."""
_NUMBER_BESIDE_WORD: Final = re.compile(r"^\d+ | \d+$")
"""For example, "Room 12"."""
_INITIAL_OR_SEX: Final = re.compile(r"[A-Z]\.?")
_SEX_AFTER_WORD: Final = re.compile(r"(?<=\w\w)[ ,]+([FM])$")
_SUFFIX: Final = re.compile(r"[JS]r\.?|I{2,3}|IV", re.IGNORECASE)


def read_plain_list(lines: Sequence[Line], today: date) -> list[Entry] | None:
    """Return the entries if every line is one name and one date of birth, or else None."""
    entries = [entry for line in lines if (entry := read_plain_line(line))]
    if len(entries) < len(lines) or _may_be_two_things(entries) or _may_be_visit_dates(entries, today):
        return None
    return entries


def read_plain_line(line: Line) -> Entry | None:
    """Return the entry of a line that is one name and one date. Numbers beside them need a sign that it is a birth date."""
    cells = _drop_phones_and_row_number(line.cells)
    dates = find_dates(*cells)
    if len(dates) != 1 or dates[0].isdecimal():  # Eight digits could also be a record number.
        return None
    (born,) = dates
    if _is_marked_as_birth_date(line):
        cells = [cell for cell in cells if cell == born or not _RECORD_NUMBER.match(cell)]
    elif has_other_words(line.text) or any(_NUMBER_BESIDE_WORD.search(cell) for cell in cells if cell != born):
        return None
    is_date_at_an_end = born in (cells[0], cells[-1])
    if not is_date_at_an_end:
        return None
    names, letter = _split_off_letter(_drop_suffix([cell for cell in cells if cell != born]))
    if not _is_one_name(names):
        return None
    entry = Entry(line, names=tuple(names), born=born, is_last_first=len(names) == 2)
    return replace(entry, unclear_letter=letter) if letter in ("F", "M") else replace(entry, middle_name=letter)


def _drop_phones_and_row_number(cells: Sequence[str]) -> list[str]:
    remaining = [rest for cell in cells if (rest := PHONE.sub("", cell).strip())]
    has_row_number = remaining and _ROW_NUMBER.fullmatch(remaining[0])
    return remaining[1:] if has_row_number else remaining


def _drop_suffix(cells: list[str]) -> list[str]:
    return [cell for cell in cells if not _SUFFIX.fullmatch(cell)] if len(cells) > 1 else cells


def _split_off_letter(cells: list[str]) -> tuple[list[str], str]:
    """Return the cells of a name, and the single letter after it if it is complete without that."""
    if not cells:
        return cells, ""
    if _INITIAL_OR_SEX.fullmatch(cells[-1]) and (len(cells) == 3 or "," in cells[0]):
        return cells[:-1], cells[-1]
    if sex := _SEX_AFTER_WORD.search(cells[-1]):
        return [*cells[:-1], cells[-1][: sex.start()]], sex[1]
    return cells, ""


def _is_one_name(cells: Sequence[str]) -> bool:
    """Return whether the cells are a full name, or a last and a first name."""
    if len(cells) == 2:
        return all(is_name(cell) and "," not in cell for cell in cells)
    return len(cells) == 1 and is_name(cells[0])


def _is_marked_as_birth_date(line: Line) -> bool:
    """Return whether the line labels its date, or has an age against which the date is checked."""
    return bool(LABELED_BIRTH_DATE.search(line.text) or AGE.search(line.text))


def _may_be_visit_dates(entries: Sequence[Entry], today: date) -> bool:
    """Return whether one of the unmarked dates is upcoming, or all of them are recent."""
    century = today.year // 100 * 100
    unmarked = [entry.born for entry in entries if not _is_marked_as_birth_date(entry.line)]
    days = [day for written in unmarked if (day := parse_date(written, century))]
    if not days:
        return False
    is_any_upcoming = any(today <= day <= today + _UPCOMING for day in days)
    are_all_recent = all(today.year - _VISIT_AGE_MAX_YEARS <= day.year <= today.year + 1 for day in days)
    return is_any_upcoming or are_all_recent


def _may_be_two_things(entries: Sequence[Entry]) -> bool:
    """Return whether the two parts of the names may be a full name and something else, such as a town or a provider."""
    parts_by_entry = [",".join(entry.names).split(",") for entry in entries]
    pairs = [parts for parts in parts_by_entry if len(parts) == 2]
    if _has_full_names_in_own_cell(entries, are_all_pairs=len(pairs) == len(entries)):
        return True
    return _are_unlike_last_and_first([left for left, _ in pairs], [right.strip() for _, right in pairs])


def _has_full_names_in_own_cell(entries: Sequence[Entry], *, are_all_pairs: bool) -> bool:
    """Return whether one of two spreadsheet cells may have a full name, in most lines or in a list that mixes forms.

    After a comma, two words prove nothing, because "Rivera Soto, Ana" and "Smith, Mary Ann" are usual.
    """
    with_two_names = [entry for entry in entries if len(entry.names) == 2]
    in_two_cells = [entry for entry in with_two_names if ", ".join(entry.names) not in entry.line.text]
    full_name_count = sum(any(map(may_be_full_name, entry.names)) for entry in in_two_cells)
    if not full_name_count:
        return False
    return full_name_count > len(in_two_cells) / 2 or not are_all_pairs


def _are_unlike_last_and_first(lefts: Sequence[str], rights: Sequence[str]) -> bool:
    """Return whether the left and right parts of a list's names look unlike last and first names."""
    count = len(lefts)
    full_left_count = sum(map(may_be_full_name, lefts))
    full_right_count = sum(map(may_be_full_name, rights))
    if count < 2:
        return bool(full_left_count and full_right_count)
    are_lefts_full_names = full_left_count > count / 2
    # A town or a provider repeats, and so does a family's last name. A first name seldom does.
    do_rights_repeat = len(set(rights)) <= count / 2
    do_lefts_repeat = len(set(lefts)) <= count / 2
    return are_lefts_full_names or do_rights_repeat or (do_lefts_repeat and full_right_count == count)
