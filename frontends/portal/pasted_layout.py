"""Decide which cells of a pasted list have the patients.

A layout is certain if a known header names the columns, or if every line is one name and one date of birth. For any other
list the user selects the columns once, because a search with a visit date or a provider's name finds nobody, and would
suggest that the patient has no prescriptions.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import date
from itertools import takewhile
from typing import Final

from frontends.portal._pasted_entries import Entry
from frontends.portal._pasted_plain_lists import read_plain_list
from frontends.portal._pasted_sections import Section, read_known_header, read_section
from frontends.portal.pasted_dates import find_dates
from frontends.portal.pasted_headers import Columns, find_provider_columns, is_header, is_plain_header
from frontends.portal.pasted_names import UNCLEAR_COLUMNS, is_order_unclear
from frontends.portal.pasted_providers import apply_headings, name_groups
from frontends.portal.pasted_table import Line

_SAMPLE_LINES: Final = 3
"""This many lines are enough to recognize a column."""


@dataclass(frozen=True, slots=True)
class ColumnQuestion:
    """What the user needs to select the columns."""

    labels: tuple[str, ...]
    """The header of each column. It is empty if the list has none."""
    samples: Sequence[Line]
    """The first rows that have the list's usual number of cells."""
    suggested: Columns | None
    """The columns that the header names, if it is a known one."""
    providers: tuple[int, ...]
    """The columns whose labels say that they have the provider."""
    titles: Sequence[Line]
    """The other lines above the first row, which may say what its dates are."""
    dated_columns: tuple[int, ...] = ()
    """The columns in which any row has a date."""


class Layout:
    """The lines of a pasted list, grouped under their headers. Call its methods only if ``lines`` is not empty."""

    def __init__(self, lines: Sequence[Line], today: date) -> None:
        self._today = today
        self._titles, self._sections = _split_at_headers(apply_headings(lines, today))
        if self._titles and not self._sections:  # The list has no header, so all of its lines are rows.
            self._sections = [Section(header=None, lines=[line.split_further() for line in self._titles])]
            self._titles = []

    @property
    def lines(self) -> list[Line]:
        """Return the lines that may have a patient."""
        return [line for section in self._sections for line in section.lines]

    def find_entries(self) -> list[Entry] | None:
        """Return the entries if the layout is certain, or else None."""
        entries = self._read_without_asking()
        if entries is None:
            return None
        full_names = [entry.names[0] for entry in entries if len(entry.names) == 1 and not entry.is_last_first]
        return None if is_order_unclear(full_names) else entries

    def build_question(self) -> ColumnQuestion:
        """Return the labels, sample rows and titles from which the user can tell the columns."""
        main = self._main_section
        width = main.usual_width
        usual_rows = [line for line in main.dated or main.lines if len(line.cells) == width]
        header = self._guess_header()
        titles = [line for line in self._list_lines_above_rows() if header is None or line.number < header.number]
        labels = header.cells if header else ("",) * width
        return ColumnQuestion(
            labels=labels,
            samples=usual_rows[:_SAMPLE_LINES],
            suggested=read_known_header(main) if header else None,
            providers=find_provider_columns(labels),
            titles=titles[-_SAMPLE_LINES:],
            dated_columns=_find_dated_columns(main.dated),
        )

    def apply(self, columns: Columns) -> list[Entry]:
        """Return the entries of a list that has these columns. A part under another header needs a known one."""
        main_labels = self._main_section.labels  # The next page of a report repeats them.
        entries = []
        for section in self._sections:
            section_columns = columns if section.labels == main_labels else read_known_header(section)
            if section_columns is None:
                entries += [Entry(line, problem=UNCLEAR_COLUMNS) for line in section.lines]
            else:
                entries += read_section(section, section_columns, self._today)
        titles = [Entry(line, problem="This line is above the header.") for line in self._titles if line.dates]
        return [*titles, *_group_by_provider(entries)]

    @property
    def _main_section(self) -> Section:
        """Return the first section with a date. The user selects the columns of this one."""
        return next((section for section in self._sections if section.dated), self._sections[0])

    def _read_without_asking(self) -> list[Entry] | None:
        main = self._main_section
        if main.header is None:
            entries = read_plain_list(main.lines, self._today)
            return None if entries is None else _group_by_provider(entries)
        columns = read_known_header(main)
        return None if columns is None else self.apply(columns)

    def _guess_header(self) -> Line | None:
        """Return the line whose cells the user should see as labels. They need not be known ones, but must line up."""
        main = self._main_section
        if main.header is not None:
            return main.header if len(main.header.cells) >= main.usual_width else None
        above = self._list_lines_above_rows()
        return above[-1] if above and _may_be_labels(above[-1], main.usual_width) else None

    def _list_lines_above_rows(self) -> list[Line]:
        main = self._main_section
        headers = [main.header] if main.header else []
        undated_lines = takewhile(lambda line: not line.dates, main.lines)
        return [*self._titles, *headers, *undated_lines]


def _split_at_headers(lines: Sequence[Line]) -> tuple[list[Line], list[Section]]:
    """Return the lines above the first header, and a section for each header that has lines below it."""
    titles: list[Line] = []
    sections: list[Section] = []
    for line in lines:
        if is_header(line):
            sections.append(Section(header=line, lines=[]))
        elif is_plain_header(line):
            continue
        elif sections:
            sections[-1].lines.append(line)
        else:
            titles.append(line)
    return titles, [section for section in sections if section.lines]


def _find_dated_columns(lines: Sequence[Line]) -> tuple[int, ...]:
    return tuple(sorted({position for line in lines for position, cell in enumerate(line.cells) if find_dates(cell)}))


def _may_be_labels(line: Line, width: int) -> bool:
    """Return whether a line fills each of several columns, and is no caption such as "Monday, morning:"."""
    fills_each_column = len(line.cells) == width and all(line.cells)
    return width > 1 and fills_each_column and not line.cells[-1].endswith(":")


def _group_by_provider(entries: Sequence[Entry]) -> list[Entry]:
    groups = name_groups([(entry.line, entry.provider) for entry in entries])
    return [replace(entry, provider=group) for entry, group in zip(entries, groups, strict=True)]
