"""Read the lines of a pasted list by their columns, which a header names or the user has selected.

A line may not fit the columns. For example, "Rivera, Ana" without quotes takes two cells of a CSV file and shifts the rest.
Such a line is repaired if that is safe, and is otherwise rejected, so that no search uses the wrong cell.
"""

import re
from collections import Counter
from dataclasses import dataclass, replace
from datetime import date
from typing import Final

from frontends.portal._pasted_entries import Entry
from frontends.portal._pasted_plain_lists import read_plain_line
from frontends.portal.pasted_dates import find_dates, is_near, parse_past_date
from frontends.portal.pasted_headers import (
    MIDDLE_NAME_LABEL,
    SEX_LABEL,
    Columns,
    find_only_column,
    find_repeated_columns,
    is_about_other_person,
    read_header,
)
from frontends.portal.pasted_names import is_name, may_be_full_name
from frontends.portal.pasted_table import Line

_SHIFTED: Final = "This row has other columns than the rest of the list. Add or remove cells so that it lines up."
_NO_HEADER: Final = Line(number=0, cells=(), text="")
_MISREAD_AGE_YEARS: Final = 99
"""An appointment with a two-digit year is read as a day at least this long ago."""
_NAME_PARTS_OF_TWO_PEOPLE: Final = 4
_AND_AFTER_DATE: Final = re.compile(r"\d\W*\s(and|&|\+)\s", re.IGNORECASE)
"""A couple can share one visit: "Ana Rivera 3/9/1971 and Luis 5/2/1969"."""


@dataclass(frozen=True, slots=True)
class Section:
    """A header, if the list has any, and the lines below it."""

    header: Line | None
    lines: list[Line]

    @property
    def labels(self) -> tuple[str, ...]:
        """Return the header's cells, if there is a header."""
        return self.header.cells if self.header else ()

    @property
    def dated(self) -> list[Line]:
        """Return the lines that have a date."""
        return [line for line in self.lines if line.dates]

    @property
    def usual_width(self) -> int:
        """Return the most common number of cells. In a tie, the larger one wins."""
        counts = Counter(len(line.cells) for line in self.dated or self.lines)
        return max(counts, key=lambda width: (counts[width], width))


def read_known_header(section: Section) -> Columns | None:
    """Return the columns that the header names, unless most lines have their date or name in another one."""
    columns = read_header(section.header, section.lines) if section.header else None
    if columns is None:
        return None
    misfits = [
        line for line in section.dated if _is_misplaced(line, columns) and not _read_as_plain(section, line, columns)
    ]
    return None if len(misfits) > len(section.dated) / 2 else columns


def read_section(section: Section, columns: Columns, today: date) -> list[Entry]:
    """Return an entry for each line of the section."""
    reader = _RowReader(section, columns, today)
    return [_read_as_plain(section, line, columns) or reader.read(line) for line in section.lines]


class _RowReader:
    """Reads lines by their columns, and compares each with a regular line of the section."""

    def __init__(self, section: Section, columns: Columns, today: date) -> None:
        self._header = section.header or _NO_HEADER
        self._columns = columns
        self._today = today
        does_header_cover_patient = len(section.labels) > max(*columns.names, columns.born)
        self._regular_width = len(section.labels) if does_header_cover_patient else section.usual_width
        regular_lines = [line for line in section.dated if len(line.cells) == self._regular_width] or section.dated
        self._regular_date_count = max((len(line.dates) for line in regular_lines), default=0)

    def read(self, pasted: Line) -> Entry:
        """Return the entry of one line."""
        line = _join_unquoted_name(pasted, self._columns)
        has_second_patient = self._may_have_second_patient(line)
        is_irregular = len(pasted.cells) != self._regular_width
        if is_irregular and line.dates and self._may_be_shifted(line):
            return Entry(line, problem=_SHIFTED, has_second_patient=has_second_patient)
        return Entry(
            line,
            names=tuple(line.get_cell(position) for position in self._columns.names),
            born=line.get_cell(self._columns.born),
            is_last_first=self._columns.is_last_first,
            middle_name=self._read_labeled_cell(line, MIDDLE_NAME_LABEL),
            sex=self._read_labeled_cell(line, SEX_LABEL),
            provider=self._read_provider(line),
            has_second_patient=has_second_patient,
        )

    def _read_labeled_cell(self, line: Line, label: re.Pattern[str]) -> str:
        """Return the cell under a label. Surplus cells after the date of birth may have shifted the later ones."""
        position = find_only_column(self._header, label)
        if position is None or (len(line.cells) > self._regular_width and position > self._columns.born):
            return ""
        return line.get_cell(position)

    def _may_be_shifted(self, line: Line) -> bool:
        """Return whether a line with more or fewer cells than usual may have something else in the patient's columns.

        The difference lies after those columns if the name is followed by the line's earliest date, and no date is missing.
        """
        birth_dates = find_dates(line.get_cell(self._columns.born))
        is_name_after_date = max(self._columns.names) > self._columns.born
        is_date_missing = len(line.dates) < self._regular_date_count
        if not birth_dates or is_name_after_date or is_date_missing:
            return True
        born_on = parse_past_date(birth_dates[0], self._today)
        if born_on is None:  # The row is rejected later, with a better explanation.
            return False
        days = [day for written in line.dates if (day := parse_past_date(written, self._today))]
        return any(day < born_on and self._today.year - day.year < _MISREAD_AGE_YEARS for day in days)

    def _may_have_second_patient(self, line: Line) -> bool:
        """Return whether a line has a second name and date, other than those that the header explains."""
        second_name_columns = find_repeated_columns(self._header, self._columns.names[0])
        if any(is_name(line.get_cell(position)) for position in second_name_columns):
            return True
        cells = tuple(cell for position, cell in enumerate(line.cells) if self._may_hold_patient(position))
        pieces = replace(line, cells=cells).split_further()
        birth_dates = [written for written in pieces.dates if not is_near(written, self._today)]
        if len(birth_dates) < 2:
            return False
        return _count_name_parts(pieces) >= _NAME_PARTS_OF_TWO_PEOPLE or bool(_AND_AFTER_DATE.search(line.text))

    def _may_hold_patient(self, position: int) -> bool:
        if position in (*self._columns.names, self._columns.born):
            return True
        if position == self._columns.provider:
            return False
        label = self._header.get_cell(position)
        if not label:
            return True
        has_second_birth_column = bool(find_repeated_columns(self._header, self._columns.born))
        return has_second_birth_column and not is_about_other_person(label)

    def _read_provider(self, line: Line) -> str | None:
        """Return the provider's cell. Surplus cells after the date of birth may be the rest of an unquoted "Maple, Dana"."""
        start = self._columns.provider
        if start is None:
            return None
        surplus = max(len(line.cells) - self._regular_width, 0) if start > self._columns.born else 0
        positions = set(range(start, start + 1 + surplus))
        positions |= {position + surplus for position in self._columns.provider_details}
        cells = [line.get_cell(position) for position in sorted(positions)]
        return ", ".join(cell for cell in cells if cell)


def _count_name_parts(line: Line) -> int:
    """Count the first and last names in a line. A cell with a full name has two, and a single letter has none."""
    names = [cell for cell in line.cells if len(cell) > 1 and is_name(cell)]
    return sum(2 if may_be_full_name(name) else 1 for name in names)


def _is_misplaced(pasted: Line, columns: Columns) -> bool:
    """Return whether a line has something else where the date of birth or the name should be."""
    line = _join_unquoted_name(pasted, columns)
    name = line.get_cell(columns.names[0])
    born = line.get_cell(columns.born)
    return bool((born and not find_dates(born)) or (name and not is_name(name)))


def _read_as_plain(section: Section, line: Line, columns: Columns) -> Entry | None:
    """Return the entry of a line such as "Ana Rivera 3/9/1971" under a header with only these columns, or else None."""
    patient_width = len(columns.names) + 1
    fits_columns = len(line.cells) == patient_width and find_dates(line.get_cell(columns.born))
    if len(section.labels) != patient_width or fits_columns:
        return None
    entry = read_plain_line(line.split_further())
    if entry and len(entry.names) == 1:
        return replace(entry, is_last_first=columns.is_last_first)
    return entry


def _join_unquoted_name(line: Line, columns: Columns) -> Line:
    """Return the line with "Last, First" in one cell, if its comma was taken for a separator."""
    position = columns.names[0]
    is_full_name_before_date = len(columns.names) == 1 and position < columns.born
    if not is_full_name_before_date or not _is_date_one_cell_late(line, columns):
        return line
    last, first = line.get_cell(position), line.get_cell(position + 1)
    name = f"{last}, {first}"
    was_split_at_comma = name.replace(" ", "") in line.text.replace(" ", "")
    # With a third word before the date, the comma could as well be that of a provider's name.
    words_before_date = [cell for cell in line.cells[: columns.born + 1] if _is_text(cell)]
    if was_split_at_comma and len(words_before_date) == 2 and is_name(first):
        return replace(line, cells=(*line.cells[:position], name, *line.cells[position + 2 :]))
    return line


def _is_date_one_cell_late(line: Line, columns: Columns) -> bool:
    return not find_dates(line.get_cell(columns.born)) and bool(find_dates(line.get_cell(columns.born + 1)))


def _is_text(cell: str) -> bool:
    """Return whether a cell has letters, and is no time or number such as "9:00 AM"."""
    return any(map(str.isalpha, cell)) and not cell[0].isdigit()
