"""Split a pasted text into lines and cells.

The text may come from a spreadsheet, a CSV file or a printed report, or may have been typed. One separator is chosen for the
whole text.
"""

import csv
import io
import re
import unicodedata
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from frontends.portal.pasted_dates import DATE_PHRASE, TIME, find_dates, simplify_dates

_GAP: Final = "  "
"""The separator of a printed report, whose columns are aligned with spaces."""
_SEPARATOR_PATTERNS: Final = (
    ("\t", re.compile(r"\t")),
    (";", re.compile(r"^[^,]*(,[^,]*)?;|;.*;")),  # "Rivera, Ana;3/9/1971", but not "Rivera,Ana,3/9/1971,pain; refill"
    ("|", re.compile(r"\|")),
    (",", re.compile(r",\S.*,\S")),  # "Rivera,Ana,3/9/1971", but not "Rivera, Ana   3/9/1971"
    (_GAP, re.compile(r"\S {2,}\S")),
)
"""Each separator, in the order of priority, with a pattern for the lines that use it.

Names contain commas, so the comma comes late. It precedes the gap, because the cells of a CSV file may be padded.
"""
_DASH: Final = r" [-–—] "
_BEFORE_PROVIDER: Final = r" w/ ?| with "
_INNER_BREAK: Final = re.compile(rf"{DATE_PHRASE.pattern}|({TIME})|{_DASH}|{_BEFORE_PROVIDER}", re.IGNORECASE)
"""Where a cell such as "9:00 Ana Rivera 3/9/1971 w/ Dr. Maple" is split. Dates and times are captured, so they are kept."""
_INVISIBLE: Final = re.compile(r"[\ufeff\u200b-\u200f\x1a\0]")
"""Byte order marks, zero-width and direction marks, and the characters that end some exported files."""


@dataclass(frozen=True, slots=True)
class Line:
    """A line that has some text."""

    number: int
    """The line's number in the pasted text, counting from 1."""
    cells: tuple[str, ...]
    text: str
    """The whole line, with its characters and dates normalized."""
    heading: str = ""
    """The provider under whose heading the line stands. ``pasted_providers.apply_headings`` sets it."""

    @property
    def dates(self) -> list[str]:
        """Return the dates in all cells."""
        return find_dates(*self.cells)

    def get_cell(self, position: int | None) -> str:
        """Return a cell, or an empty text if the line has none at this position."""
        return self.cells[position] if position is not None and position < len(self.cells) else ""

    def split_further(self) -> Line:
        """Return the line with each date and time in a cell of its own, as a list without a header needs it."""
        return replace(self, cells=tuple(piece for cell in self.cells for piece in _split_cell(cell)))


def split_lines(text: str) -> list[Line]:
    """Return the lines of a pasted text that have a letter or a digit."""
    texts = _normalize(text).splitlines()
    separator = _choose_separator(texts)
    cells_by_number = _read_quoted_records(texts, separator)
    if cells_by_number is None:
        cells_by_number = {number: _split_line(line, separator) for number, line in enumerate(texts, start=1)}
    return [
        Line(number, _clean_cells(cells, separator), text=texts[number - 1])
        for number, cells in cells_by_number.items()
        if any(map(_has_content, cells))
    ]


def _normalize(text: str) -> str:
    """Return the text with ordinary characters and simple dates."""
    with_apostrophes = text.replace("´", "'")  # NFKC would turn the accent in "O´Brien" into a space and a mark.
    normalized = unicodedata.normalize("NFKC", with_apostrophes)
    return simplify_dates(_INVISIBLE.sub("", normalized))


def _choose_separator(texts: Sequence[str]) -> str:
    """Return the first separator that most rows use, or else the comma. A line with a date counts as a row."""
    rows = [text for text in texts if DATE_PHRASE.search(text)]
    if not rows:
        rows = [text for text in texts if text.strip()]
    for separator, pattern in _SEPARATOR_PATTERNS:
        matching_rows = [row for row in rows if pattern.search(row)]
        if len(matching_rows) > len(rows) / 2:
            return separator
    return ","


def _read_quoted_records(texts: Sequence[str], separator: str) -> dict[int, list[str]] | None:
    """Return the cells by line number, where a quoted cell may have several lines. Return None if the quotes are stray."""
    if separator == _GAP:
        return None
    reader = csv.reader(io.StringIO("\n".join(texts)), delimiter=separator, skipinitialspace=True, strict=True)
    records = {}
    number = 1
    try:
        for cells in reader:
            if any(_is_between_ditto_marks(cell, separator) for cell in cells):
                return None
            records[number] = cells
            number = reader.line_num + 1
    except csv.Error:
        return None
    return records


def _is_between_ditto_marks(cell: str, separator: str) -> bool:
    """Return whether a quoted cell has swallowed rows, because two ditto marks were taken for its quotes."""
    return "\n" in cell and separator in cell and bool(find_dates(cell))


def _split_line(text: str, separator: str) -> list[str]:
    if separator == _GAP:
        return re.split(r" {2,}", text.strip())
    try:
        return next(csv.reader([text], delimiter=separator, skipinitialspace=True, strict=True), [])
    except csv.Error:  # The line has a stray quotation mark, or a cell that begins with a quoted nickname.
        return text.split(separator)


def _clean_cells(cells: Sequence[str], separator: str) -> tuple[str, ...]:
    """Return the cells without surplus spaces and commas."""
    if separator != "\t":  # A spreadsheet's row may have been pasted among typed ones.
        cells = [part for cell in cells for part in cell.split("\t")]
    return tuple(" ".join(cell.split()).strip(",") for cell in cells)


def _split_cell(cell: str) -> list[str]:
    """Return the pieces of a cell. A cell without content stays as an empty one, so that the columns still line up."""
    pieces = [piece.strip(" ,;:|-") for piece in _INNER_BREAK.split(cell) if piece]
    return [piece for piece in pieces if _has_content(piece)] or [""]


def _has_content(text: str) -> bool:
    return any(character.isalnum() for character in text)
