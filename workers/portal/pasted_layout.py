"""Decide which cells of a pasted list have the patients.

A layout is certain if a known header names the columns, or if every line is one name and one date of birth. For any other
list the user selects the columns once, because a search with a visit date or a provider's name finds nobody, and would
suggest that the patient has no prescriptions.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import date, timedelta
from itertools import takewhile
from typing import Final

from workers.portal import pasted_dates
from workers.portal.pasted_dates import find_dates, parse_past_date
from workers.portal.pasted_headers import (
    Columns,
    find_provider_columns,
    find_repeated_columns,
    is_about_other_person,
    is_header,
    is_plain_header,
    read_header,
)
from workers.portal.pasted_names import (
    PHONE,
    UNCLEAR_COLUMNS,
    has_other_words,
    is_name,
    is_order_unclear,
    may_be_full_name,
)
from workers.portal.pasted_providers import apply_headings, name_groups
from workers.portal.pasted_table import Line

_SHIFTED: Final = "This row has other columns than the rest of the list. Add or remove cells so that it lines up."
_UPCOMING: Final = timedelta(days=31)
"""A date this soon after today is more likely an appointment than a birthday a century ago."""
_VISIT_AGE_MAX_YEARS: Final = 18
"""If all dates of a list are this recent, they may be earlier visits as well as the birthdays of minors."""
_SAMPLE_LINES: Final = 3


@dataclass(frozen=True, slots=True)
class Entry:
    """The cells of one line that describe its patient, or else the reason why they are not known."""

    line: Line
    names: tuple[str, ...] = ()
    born: str = ""
    is_last_first: bool = False
    provider: str | None = None
    problem: str = ""
    has_second_patient: bool = False


@dataclass(frozen=True, slots=True)
class ColumnQuestion:
    """What the user needs to select the columns."""

    labels: tuple[str, ...]
    """The header of each column. It is empty if the list has none."""
    samples: Sequence[Line]
    suggested: Columns | None
    providers: tuple[int, ...]
    titles: Sequence[Line]
    """The other lines above the first row, which may say what its dates are."""
    dated_columns: tuple[int, ...] = ()
    """The columns in which any row has a date."""


@dataclass(frozen=True, slots=True)
class _Section:
    """A header, if the list has any, and the lines below it."""

    header: Line | None
    lines: list[Line]

    @property
    def dated(self) -> list[Line]:
        return [line for line in self.lines if line.dates]

    @property
    def usual_width(self) -> int:
        counts = Counter(len(line.cells) for line in self.dated or self.lines)
        return max(counts, key=lambda width: (counts[width], width))


class Layout:
    """The lines of a pasted list, grouped under their headers. Call its methods only if ``lines`` is not empty."""

    def __init__(self, lines: Sequence[Line], today: date) -> None:
        self._today = today
        sections = [_Section(None, [])]
        for line in apply_headings(lines, today):
            if is_header(line):
                sections.append(_Section(line, []))
            elif not is_plain_header(line):
                sections[-1].lines.append(line)
        self._sections = [section for section in sections[1:] if section.lines]
        self._titles = sections[0].lines
        if not self._sections and self._titles:
            self._sections = [_Section(None, [line.split_further() for line in self._titles])]
            self._titles = []

    @property
    def lines(self) -> list[Line]:
        """Return the lines that may have a patient."""
        return [line for section in self._sections for line in section.lines]

    def find_entries(self) -> list[Entry] | None:
        """Return the entries if the layout is certain, or else None."""
        main = self._main_section
        if main.header is None:
            plain_entries = _read_plain_list(main.lines, self._today)
            entries = plain_entries and _group_by_provider(plain_entries)
        elif (columns := _read_known_header(main)) is not None:
            entries = self.apply(columns)
        else:
            return None
        full_names = [entry.names[0] for entry in entries or () if len(entry.names) == 1 and not entry.is_last_first]
        return None if is_order_unclear(full_names) else entries

    def build_question(self) -> ColumnQuestion:
        """Return the first lines that have the list's usual columns."""
        main = self._main_section
        width = main.usual_width
        samples = [line for line in main.dated or main.lines if len(line.cells) == width][:_SAMPLE_LINES]
        above = [*self._titles, *filter(None, [main.header]), *takewhile(lambda line: not line.dates, main.lines)]
        header = main.header
        if header is None and above and _may_be_labels(above[-1], width):
            header = above[-1]  # Its labels are unknown, but the user can read them.
        dated_columns = _find_dated_columns(main.dated)
        if header is None or len(header.cells) < width:  # Labels that do not line up would mislead.
            titles = above[-_SAMPLE_LINES:]
            return ColumnQuestion(
                ("",) * width, samples, suggested=None, providers=(), titles=titles, dated_columns=dated_columns
            )
        titles = [line for line in above if line.number < header.number][-_SAMPLE_LINES:]
        providers = find_provider_columns(header.cells)
        return ColumnQuestion(header.cells, samples, _read_known_header(main), providers, titles, dated_columns)

    def apply(self, columns: Columns) -> list[Entry]:
        """Return the entries of a list that has these columns. A part under another header needs a known one."""
        main_labels = self._main_section.header.cells if self._main_section.header else None
        entries = []
        for section in self._sections:
            is_like_main = section.header is None or section.header.cells == main_labels
            if own_columns := columns if is_like_main else _read_known_header(section):
                entries += _read_section(section, own_columns, self._today)
            else:
                entries += [Entry(line, problem=UNCLEAR_COLUMNS) for line in section.lines]
        titles = [Entry(line, problem="This line is above the header.") for line in self._titles if line.dates]
        return [*titles, *_group_by_provider(entries)]

    @property
    def _main_section(self) -> _Section:
        return next((section for section in self._sections if section.dated), self._sections[0])


def _find_dated_columns(lines: Sequence[Line]) -> tuple[int, ...]:
    return tuple(sorted({position for line in lines for position, cell in enumerate(line.cells) if find_dates(cell)}))


def _may_be_labels(line: Line, width: int) -> bool:
    return len(line.cells) == width > 1 and all(line.cells) and not line.cells[-1].endswith(":")


def _group_by_provider(entries: Sequence[Entry]) -> list[Entry]:
    groups = name_groups([(entry.line, entry.provider) for entry in entries])
    return [replace(entry, provider=group) for entry, group in zip(entries, groups, strict=True)]


def _read_known_header(section: _Section) -> Columns | None:
    """Return the columns that the header names, unless most lines have their date or name in another one."""
    columns = read_header(section.header, section.lines) if section.header else None
    if columns is None:
        return None
    contradictions = 0
    for line in section.dated:
        cells = _join_unquoted_name(line, columns)
        name, born = cells.get_cell(columns.names[0]), cells.get_cell(columns.born)
        is_misplaced = bool(born and not find_dates(born)) or bool(name and not is_name(name))
        contradictions += is_misplaced and not _is_plain_under_header(section, line, columns)
    return None if 2 * contradictions > len(section.dated) else columns


def _read_section(section: _Section, columns: Columns, today: date) -> list[Entry]:
    width, date_count = _measure_regular_line(section, columns)
    entries = []
    for pasted in section.lines:
        if _is_plain_under_header(section, pasted, columns) and (entry := _read_plain_line(pasted.split_further())):
            entries.append(replace(entry, is_last_first=columns.is_last_first) if len(entry.names) == 1 else entry)
            continue
        line = _join_unquoted_name(pasted, columns)
        if len(pasted.cells) != width and line.dates and _may_be_shifted(line, columns, date_count, today):
            entry = Entry(line, problem=_SHIFTED)
        else:
            entry = _read_columns(line, columns, width)
        has_second_patient = _may_have_second_patient(line, columns, section.header, today)
        entries.append(replace(entry, has_second_patient=has_second_patient))
    return entries


def _measure_regular_line(section: _Section, columns: Columns) -> tuple[int, int]:
    """Return how many cells a regular line of the section has, and how many dates at most."""
    header = section.header
    last_position = max(*columns.names, columns.born)
    width = len(header.cells) if header and len(header.cells) > last_position else section.usual_width
    regular_lines = [line for line in section.dated if len(line.cells) == width] or section.dated
    return width, max((len(line.dates) for line in regular_lines), default=0)


def _read_columns(line: Line, columns: Columns, width: int) -> Entry:
    names = tuple(line.get_cell(position) for position in columns.names)
    provider = _read_provider(line, columns, width)
    return Entry(line, names, line.get_cell(columns.born), columns.is_last_first, provider)


def _may_have_second_patient(line: Line, columns: Columns, header: Line | None, today: date) -> bool:
    """Return whether a line has a second name and date, other than those that the header explains."""
    header = header or Line(0, (), "")
    if any(is_name(line.get_cell(position)) for position in find_repeated_columns(header, columns.names[0])):
        return True
    has_second_birth_column = bool(find_repeated_columns(header, columns.born))
    cells = []
    for position, cell in enumerate(line.cells):
        label = header.get_cell(position)
        is_explained = is_about_other_person(label) if has_second_birth_column else bool(label)
        if position in (*columns.names, columns.born) or not (is_explained or position == columns.provider):
            cells.append(cell)
    pieces = replace(line, cells=tuple(cells)).split_further()
    date_count = sum(not pasted_dates.is_near(written, today) for written in pieces.dates)
    name_part_count = sum(1 + may_be_full_name(piece) for piece in pieces.cells if len(piece) > 1 and is_name(piece))
    has_conjunction = bool(re.search(r"\d\W*\s(and|&|\+)\s", line.text, re.IGNORECASE))  # A couple shares one visit.
    return date_count > 1 and (name_part_count >= 4 or has_conjunction)


def _read_provider(line: Line, columns: Columns, width: int) -> str | None:
    """Return the provider's cell. Surplus cells after the date of birth may be the rest of an unquoted "Maple, Dana"."""
    if columns.provider is None:
        return None
    surplus = max(len(line.cells) - width, 0) if columns.provider > columns.born else 0
    positions = {*range(columns.provider, columns.provider + 1 + surplus)}
    positions |= {position + surplus for position in columns.provider_details}
    return ", ".join(filter(None, map(line.get_cell, sorted(positions))))


def _is_plain_under_header(section: _Section, line: Line, columns: Columns) -> bool:
    """Return whether a header names only the patient and the birth date, and a line separates these in another way."""
    width = len(columns.names) + 1
    has_nothing_else = section.header is not None and len(section.header.cells) == width
    is_other_shape = len(line.cells) != width or not find_dates(line.get_cell(columns.born))
    return has_nothing_else and is_other_shape and _read_plain_line(line.split_further()) is not None


def _join_unquoted_name(line: Line, columns: Columns) -> Line:
    """Return the line with "Last, First" in one cell, if its comma was taken for a separator."""
    position = columns.names[0]
    name = f"{line.get_cell(position)}, {line.get_cell(position + 1)}"
    if len(columns.names) > 1 or position >= columns.born or find_dates(line.get_cell(columns.born)):
        return line
    # With a third word before the date, the comma could as well be that of a provider's name.
    name_count = sum(any(map(str.isalpha, cell)) and not cell[0].isdigit() for cell in line.cells[: columns.born + 1])
    is_split = name_count == 2 and is_name(line.get_cell(position + 1)) and find_dates(line.get_cell(columns.born + 1))
    if not is_split or name.replace(" ", "") not in line.text.replace(" ", ""):
        return line
    return replace(line, cells=(*line.cells[:position], name, *line.cells[position + 2 :]))


def _may_be_shifted(line: Line, columns: Columns, date_count: int, today: date) -> bool:
    """Return whether a line with more or fewer cells than usual may have something else in the patient's columns.

    The difference lies after those columns if the name is followed by the line's earliest date, and no date is missing.
    """
    born = find_dates(line.get_cell(columns.born))
    if not born or max(columns.names) > columns.born or len(line.dates) < date_count:
        return True
    days = [parse_past_date(written, today) or date.max for written in line.dates]
    # An appointment with a two-digit year is read as a day about a century ago.
    earliest = min((day for day in days if day.year > today.year - 99), default=date.max)
    return (parse_past_date(born[0], today) or date.min) > earliest


def _read_plain_list(lines: Sequence[Line], today: date) -> list[Entry] | None:
    """Return the entries if every line is one name and one date of birth, or else None."""
    entries = [entry for line in lines if (entry := _read_plain_line(line))]
    if len(entries) < len(lines) or _may_be_two_things(entries):
        return None
    unlabeled = [entry.born for entry in entries if not _is_marked_as_birth_date(entry.line)]
    days = [day for written in unlabeled if (day := pasted_dates.parse_date(written, today.year // 100 * 100))]
    if any(today <= day <= today + _UPCOMING for day in days):
        return None
    are_all_recent = all(today.year - _VISIT_AGE_MAX_YEARS <= day.year <= today.year + 1 for day in days)
    return None if days and are_all_recent else entries


def _read_plain_line(line: Line) -> Entry | None:
    """Return the entry of a line that is one name and one date. Numbers beside them need a sign that it is a birth date."""
    cells = _drop_phones_and_row_number(line.cells)
    dates = find_dates(*cells)
    if len(dates) != 1 or dates[0].isdecimal():  # Eight digits could also be a record number.
        return None
    (born,) = dates
    if _is_marked_as_birth_date(line):
        cells = [cell for cell in cells if cell == born or not _is_record_number(cell)]
    elif has_other_words(line.text) or _has_number_beside_name(cells, born):
        return None
    is_date_at_an_end = born in (cells[0], cells[-1])
    if not is_date_at_an_end:
        return None
    names = _select_plain_name([cell for cell in cells if cell != born])
    return Entry(line, names, born, is_last_first=len(names) == 2) if names else None


def _drop_phones_and_row_number(cells: Sequence[str]) -> list[str]:
    remaining = [rest for cell in cells if (rest := PHONE.sub("", cell).strip())]
    has_row_number = remaining and re.fullmatch(r"\d{1,3}[.)]?", remaining[0])
    return remaining[1:] if has_row_number else remaining


def _is_record_number(cell: str) -> bool:
    """Return whether a cell begins with a digit or with "MRN", which stands for medical record number."""
    return bool(re.match(r"\d|mrn\b", cell, re.IGNORECASE))


def _has_number_beside_name(cells: Sequence[str], born: str) -> bool:
    """Return whether a cell other than the date begins or ends with a number, as "Room 12" does."""
    return any(re.search(r"^\d+ | \d+$", cell) for cell in cells if cell != born)


def _select_plain_name(cells: Sequence[str]) -> tuple[str, ...]:
    """Return the one or two cells that have a name, or nothing if the cells have more than a name."""
    names = list(cells)
    if names and re.fullmatch(r"[A-Z]\.?", names[-1]) and (len(names) == 3 or "," in names[0]):
        del names[-1]  # This is a middle initial or the sex.
    if len(names) > 1:
        names = [cell for cell in names if not re.fullmatch(r"[JS]r\.?|I{2,3}|IV", cell, re.IGNORECASE)]
    if len(names) not in (1, 2) or not all(map(is_name, names)) or (len(names) == 2 and "," in "".join(names)):
        return ()
    return tuple(names)


def _is_marked_as_birth_date(line: Line) -> bool:
    """Return whether the line labels its date, or has an age against which the date is checked."""
    return bool(pasted_dates.LABELED_BIRTH_DATE.search(line.text) or pasted_dates.AGE.search(line.text))


def _may_be_two_things(entries: Sequence[Entry]) -> bool:
    """Return whether the two parts of the names may be a full name and something else, such as a town or a provider."""
    pairs = [parts for entry in entries if len(parts := ",".join(entry.names).split(",")) == 2]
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
    return 2 * full_name_count > len(in_two_cells) or not are_all_pairs


def _are_unlike_last_and_first(lefts: Sequence[str], rights: Sequence[str]) -> bool:
    """Return whether the left and right parts of a list's names look unlike last and first names."""
    count = len(lefts)
    full_left_count = sum(map(may_be_full_name, lefts))
    full_right_count = sum(map(may_be_full_name, rights))
    if count < 2:
        return bool(full_left_count and full_right_count)
    are_lefts_full_names = 2 * full_left_count > count
    # A town or a provider repeats, and so does a family's last name. A first name seldom does.
    do_rights_repeat = 2 * len(set(rights)) <= count
    do_lefts_repeat = 2 * len(set(lefts)) <= count
    return are_lefts_full_names or do_rights_repeat or (do_lefts_repeat and full_right_count == count)
