"""Read a table from lines of delimited text, with any common separator. Columns are found by name, in any case and order.

The reader skips title rows above the header (including Excel's ``sep=;``), empty rows, repeated headers, the divider
lines and footers that database clients print, and unknown columns.
"""

import csv
import io
import re
from collections.abc import Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import IO, Final, NamedTuple

from messages.errors import FieldFault, Invalid, Malformed
from messages.files.shapes import Ending, RawRow, RowShapeChecker
from messages.files.text import read_blocks

LINE_CHARS_MAX: Final = 1024 * 1024
"""No table has such a line. The limit keeps a file without line ends out of the memory."""
SEPARATORS: Final = ",\t;|"
TITLE_ROWS_MAX: Final = 20
_FAULTS_LISTED: Final = 20
_END_OF_FILE: Final = "\x1a"  # Old DOS programs write Ctrl-Z.
_EMPTY_TEXT: Final = re.compile(r"(?<![\w\0])\0(?![\w\0])")  # SQL Server's bcp writes an empty string as one zero byte.
_KEPT_AS_TEXT: Final = re.compile(r'^\s*="([\w -]*)"\s*$')  # Exports write ="06103", so that Excel keeps the zero.
_NAMED_SEPARATOR: Final = re.compile(r'\ufeff?"?sep=([^\w"\r\n])', re.IGNORECASE)
_NOT_IN_NAMES: Final = re.compile(r"[\W_]+")
_LINE_BREAKS: Final = ("\n", "\r")
_DIVIDER_LINE: Final = re.compile(r"\+?--[-+\s]*")
_FOOTER: Final = re.compile(
    r"\(\d+ (rows?|row\(s\))( affected)?\)|(\d+|no) rows? (selected\.?|in set\b.*)|(Completion time:|Elapsed:|SQL>) .*"
)
"""What the clients of SQL Server, PostgreSQL, Oracle and MySQL print below the rows."""

csv.field_size_limit(max(csv.field_size_limit(), LINE_CHARS_MAX))  # The module has no limit for a single reader.


@dataclass(frozen=True, slots=True)
class Layout:
    """The columns that a kind of table has.

    Args:
        name: what users call this kind of table, for error messages.
        required: the columns that the header must have.
        optional: the columns that are read as empty if the header lacks them.
        is_row_a_line: cells never contain line breaks, so an unclosed quotation mark is part of the text.
        advice: a sentence to add to the error if the header does not match.
    """

    name: str
    required: tuple[str, ...]
    optional: tuple[str, ...] = ()
    is_row_a_line: bool = False
    advice: str = ""

    @property
    def columns(self) -> tuple[str, ...]:
        """Return all columns, in the order of a row's cells."""
        return (*self.required, *self.optional)


class NoHeader(Invalid):
    """No line near the top names any required column, so this is not a table that we know."""


class Row(NamedTuple):
    """The cells of a row in the order of ``Layout.columns``, without blanks around them.

    ``is_whole`` is false if the row has too many or too few cells for its file, or the file ends inside it. Its cells
    may then be cut, or in the wrong columns.
    """

    line: int
    cells: list[str]
    is_whole: bool


class Table:
    """A table that matches one of several layouts. Its rows can be iterated only once.

    ``absent`` lists the optional columns that the table lacks, and ``unknown`` its columns that the layout does not
    define. ``is_sheet`` means that the lines come from a workbook. Workbooks do not store empty cells, so a short row is
    not damaged.

    Raises:
        Invalid: no header matches, or, while rows are read, a quoted value is never closed or the last line is truncated.
    """

    def __init__(self, lines: Iterable[str], layouts: Sequence[Layout], *, is_sheet: bool = False) -> None:
        self._lines = iter(lines)
        header = _find_header(self._lines, layouts)
        self.layout, self.width = header.layout, len(header.cells)
        self._header, self.header_line = header, header.line
        names = [normalize_column_name(cell) for cell in header.cells]
        layout_names = [normalize_column_name(column) for column in self.layout.columns]
        for column, name in zip(self.layout.columns, layout_names, strict=True):
            if names.count(name) > 1:
                raise build_cell_error(header.line, "header", f"has the column {column} twice")
        # For each column that the table has: its position in the layout, and its index in the file's rows.
        self._present_columns = [
            (position, names.index(name)) for position, name in enumerate(layout_names) if name in names
        ]
        required_indexes = [names.index(normalize_column_name(column)) for column in self.layout.required]
        self._shape = RowShapeChecker(header.cells, width_min=max(required_indexes) + 1)  # Detects damaged rows.
        self._is_sheet, self.separator = is_sheet, header.separator
        self.absent = tuple(column for column in self.layout.optional if normalize_column_name(column) not in names)
        self.unknown = tuple(
            cell.strip() for cell in header.cells if normalize_column_name(cell) not in ("", *layout_names)
        )

    def __iter__(self) -> Iterator[Row]:
        """Yield the rows that have any text."""
        width, present_columns = self.width, self._present_columns
        # Most columns of a large layout are absent, so only the others are copied for each row.
        empty_row = [""] * len(self.layout.columns)
        for line, cells, is_whole in self._check_shapes(self._read_data_rows()):
            padded = cells + [""] * (width - len(cells))
            ordered = empty_row.copy()
            for position, index in present_columns:
                ordered[position] = padded[index].strip()
            yield Row(line, ordered, is_whole)

    def _check_shapes(self, rows: Iterator[RawRow]) -> Iterator[tuple[int, list[str], bool]]:
        """Return each row's line number, its cells, and whether it is intact."""
        if self._is_sheet:  # A row of a sheet is damaged only if it has text after the last named column.
            return ((line, cells, not self._shape.has_surplus(cells)) for line, cells, _ in rows)
        return self._shape.judged(rows)

    def _read_data_rows(self) -> Iterator[RawRow]:
        rows = self._read_single_line_rows() if self.layout.is_row_a_line else self._read_csv_rows()
        for row in rows:
            _, cells, _ = row
            text = "".join(cells).strip()
            if text in ("", _END_OF_FILE) or cells == self._header.cells:
                continue
            is_divider = text[0] in "+-" and _DIVIDER_LINE.fullmatch(text)
            if is_divider or (text == cells[0].strip() and _FOOTER.fullmatch(text)):
                continue
            if "\u00a0" in text:  # Text that was copied from a web page has non-breaking spaces.
                cells[:] = [cell.replace("\u00a0", " ") for cell in cells]
            if '="' in text:
                cells[:] = [_KEPT_AS_TEXT.sub(r"\1", cell) for cell in cells]
            yield row

    def _read_csv_rows(self) -> Iterator[RawRow]:
        """Yield rows in which a quoted value may span lines. An unclosed quote is an error, because it hides rows."""
        ending: Ending = "line_break"

        def lines() -> Iterator[str]:
            nonlocal ending
            for text in self._lines:
                ending = self._classify_ending(text)
                yield text
            ending = "open_quotation"  # The CSV reader gets here in mid-row only inside a quoted value.

        reader = csv.reader(lines(), delimiter=self._header.separator, skipinitialspace=True)
        first_line = line = self._header.line + 1
        try:
            for cells in reader:
                next_line = first_line + reader.line_num
                spans_lines = next_line > line + 1
                # An open quote on a last line without a line break is only a truncated row, which is flagged later.
                if ending == "open_quotation" and (spans_lines or cells[-1].endswith(_LINE_BREAKS)):
                    raise _build_open_quote_error(line)
                if spans_lines and any(map(self._has_swallowed_rows, cells)):
                    raise _build_open_quote_error(line)
                yield line, cells, ending
                line = next_line
        except csv.Error:
            if first_line + reader.line_num > line + 1:
                raise _build_open_quote_error(line) from None
            raise build_cell_error(
                line, "columns", f"a cell contains a line break or more than {LINE_CHARS_MAX:,} characters"
            ) from None

    def _classify_ending(self, text: str) -> Ending:
        # A caller may have taken the line breaks off all lines.
        return "line_break" if text.endswith(_LINE_BREAKS) or not self._header.has_line_break else "none"

    def _has_swallowed_rows(self, cell: str) -> bool:
        """Return whether a quoted cell contains what looks like a whole row, because of a stray quotation mark."""
        return cell.count(self._header.separator) >= self.width - 1 and ("\n" in cell or "\r" in cell)

    def _read_single_line_rows(self) -> Iterator[RawRow]:
        separator = self._header.separator
        for line, text in enumerate(self._lines, start=self._header.line + 1):
            cells = text.rstrip("\r\n").split(separator)
            if '"' in text:
                quoted = _parse_line(text, separator)
                # If only the plain split gives the header's width, the quotation marks are part of the text.
                are_quotes_literal = len(cells) == self.width != len(quoted)
                if quoted and not are_quotes_literal:
                    cells = quoted
            ending = self._classify_ending(text)
            if len(cells) < self.width and ending == "none" and _may_be_row(text):
                raise build_cell_error(
                    line, "columns", "the file ends in the middle of this row; download or copy it again"
                )
            yield line, cells, ending


def read_lines(stream: IO[bytes]) -> Generator[str]:
    """Yield the lines of a seekable stream, each with its line end.

    Raises:
        Malformed: a line is longer than ``LINE_CHARS_MAX``, contains a null byte, or ends inside a character.
    """
    for number, line in enumerate(_split_lines(read_blocks(stream, marks_cut=True)), start=1):
        if len(line) > LINE_CHARS_MAX:
            raise Malformed(f"Line {number} has more than {LINE_CHARS_MAX:,} characters.")
        text = _EMPTY_TEXT.sub("", line) if "\0" in line else line
        if "\0" in text:
            raise Malformed(f"Line {number} contains a null byte. The file is corrupted or is not a text file.")
        if text.endswith("\N{REPLACEMENT CHARACTER}"):
            raise Malformed(f"Line {number} ends in the middle of a character. The file is truncated. Copy it again.")
        yield text.removeprefix("\ufeff")  # Concatenated files can have a byte order mark at the start of any line.


def _split_lines(blocks: Iterable[str]) -> Iterator[str]:
    last_line = ""  # It may continue in the next block.
    for block in blocks:
        *lines, last_line = io.StringIO(last_line + block, newline="")
        yield from lines
        if len(last_line) > LINE_CHARS_MAX:
            break
    if last_line:
        yield last_line


def _may_be_row(line: str) -> bool:
    text = line.strip(" " + _END_OF_FILE)
    return bool(text) and not (_FOOTER.fullmatch(text) or _DIVIDER_LINE.fullmatch(text))


def build_cell_error(line: int, column: str, text: str) -> Invalid:
    """Return the error for one cell."""
    location = f"line {line}, {column}"
    return Invalid(f"{location}: {text}.", faults=(FieldFault(field=location, code="wrong_entry", text=text),))


def build_damaged_row_error(line: int, width: int) -> Invalid:
    """Return the error for a row that is truncated or has the wrong number of cells."""
    return build_cell_error(line, "columns", f"must have {width} columns, and end with a line break")


def combine_errors(errors: Sequence[Invalid]) -> Invalid:
    """Combine many errors into one. Its text lists only the first ones."""
    text = " ".join(error.text for error in errors[:_FAULTS_LISTED])
    more = f" And {len(errors) - _FAULTS_LISTED} more." if len(errors) > _FAULTS_LISTED else ""
    return Invalid(text + more, faults=tuple(field_error for error in errors for field_error in error.faults))


class _Header(NamedTuple):
    """A line that may be the header of a layout. ``missing`` lists the required columns that it lacks."""

    line: int
    separator: str
    cells: list[str]
    layout: Layout
    missing: list[str]
    has_line_break: bool

    @property
    def matched_columns(self) -> int:
        return len(self.layout.required) - len(self.missing)


def _find_header(lines: Iterator[str], layouts: Sequence[Layout]) -> _Header:
    """Read up to the first line that has all required columns of a layout. The first such layout is taken."""
    partial_matches, separators = [], SEPARATORS
    for line, text in enumerate(islice(lines, TITLE_ROWS_MAX + 1), start=1):
        if line == 1 and (declaration := _NAMED_SEPARATOR.match(text)):
            separators = declaration[1] + SEPARATORS
        for separator in separators:
            cells = _parse_line(text.lstrip("\ufeff"), separator)
            names = set(map(normalize_column_name, cells))
            for layout in layouts:
                missing = [column for column in layout.required if normalize_column_name(column) not in names]
                header = _Header(line, separator, cells, layout, missing, text.endswith(_LINE_BREAKS))
                if not missing:
                    return header
                if header.matched_columns:
                    partial_matches.append(header)
    if not partial_matches:
        kinds = " or ".join(dict.fromkeys(layout.name for layout in layouts))
        error = _build_header_error(1, f"is not a valid header for {kinds}", layouts[0])
        raise NoHeader(error.text, faults=error.faults)
    best = max(partial_matches, key=lambda header: header.matched_columns)
    raise _build_header_error(
        best.line, f"is missing {', '.join(best.missing)}, which {best.layout.name} must have", best.layout
    )


def _build_header_error(line: int, text: str, layout: Layout) -> Invalid:
    if not layout.advice:
        return build_cell_error(line, "header", text)
    return build_cell_error(
        line, "header", f"{text}. The header must include {', '.join(layout.required)}. {layout.advice}"
    )


def _parse_line(text: str, separator: str) -> list[str]:
    """Return the cells of one line, or none if its quotation marks do not pair up."""
    try:
        return next(csv.reader([text], delimiter=separator, skipinitialspace=True, strict=True), [])
    except csv.Error:
        return []


def normalize_column_name(name: str) -> str:
    """Return a column's name without what a header may spell differently: case, spaces and punctuation."""
    return _NOT_IN_NAMES.sub("", name).casefold()


def _build_open_quote_error(line: int) -> Invalid:
    return build_cell_error(line, "columns", "a column is not terminated; check for a missing closing quotation mark")
