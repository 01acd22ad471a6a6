"""Find the tables in a file: delimited text in any common encoding or an Excel workbook, possibly in a ZIP or gzip archive."""

import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import combinations, islice, tee
from pathlib import PurePosixPath
from typing import IO, Final, NamedTuple

from messages.errors import Malformed, Permanent
from messages.files.archives import ArchiveLimits, is_workbook, open_members
from messages.files.tables import SEPARATORS, TITLE_ROWS_MAX, Layout, Table, read_lines
from messages.files.workbooks import open_worksheets

HIDDEN_TABLE: Final = "This sheet contains a table. Unhide the sheet to include its rows, or delete it."
_TABLE_SUFFIXES: Final = ("", ".txt", ".csv", ".tsv", ".tab", ".psv", ".dat")
_ROW_CELLS_MIN: Final = 3
"""Notes often have two columns: a label and its value."""
_DATA_VALUE: Final = re.compile(r"\d{3}|\d/\d|^\d+$")
"""Matches a number or a date. Every data row of our tables has one, and a header has none."""


@dataclass(frozen=True, slots=True)
class Part:
    """A file of an archive, or a sheet of a workbook. ``name`` is empty for a plain file.

    ``may_be_other`` means that it can be skipped if it has no header, because it may be notes or a document instead of a
    table.
    """

    name: str
    lines: Iterator[str]
    may_be_other: bool = False
    is_sheet: bool = False
    is_hidden: bool = False


@dataclass(frozen=True, slots=True)
class FoundTable:
    """The table of a file. ``left_out`` names the other sheets and files, which the user should be told about."""

    table: Table
    name: str
    left_out: tuple[str, ...]


@contextmanager
def open_parts(file: IO[bytes], limits: ArchiveLimits, *, with_hidden: bool = False) -> Iterator[Sequence[Part]]:
    """Open the parts of a seekable stream that may be tables. A README is skipped, and other file types have no lines.

    ``with_hidden`` includes hidden sheets, so that the caller can check whether they have rows.

    Raises:
        Malformed: the file exceeds a limit, or is encrypted or damaged. This can also be raised while reading.
    """
    with ExitStack() as stack:
        streams = [("", file)]
        if not is_workbook(file):
            # The members are the files of a ZIP archive. A plain or gzip file is a single member without a name.
            streams = [(member.name, member.stream) for member in stack.enter_context(open_members(file, limits))]
        workbooks = [stream for _, stream in streams if is_workbook(stream)]
        candidates: list[Part] = []  # The text files and visible sheets.
        skippable: list[Part] = []  # The hidden sheets, and files of other types.
        for name, stream in streams:
            path = PurePosixPath(name.lower())
            if stream in workbooks:
                # The size limits are divided equally among the workbooks of an archive.
                sheets = stack.enter_context(_open_sheets(name, stream, limits, workbook_count=len(workbooks)))
                candidates += [sheet for sheet in sheets if not sheet.is_hidden]
                skippable += [sheet for sheet in sheets if sheet.is_hidden and with_hidden]
            elif path.stem == "readme":
                continue
            elif path.suffix in _TABLE_SUFFIXES:
                candidates.append(Part(name, stack.enter_context(closing(read_lines(stream)))))
            else:
                skippable.append(Part(name, iter(()), may_be_other=True))
        if not candidates:
            raise Malformed(
                "The file contains no table: it has no .txt or .csv file, and no visible sheet with any text."
            )
        yield candidates + skippable


@contextmanager
def _open_sheets(name: str, workbook: IO[bytes], limits: ArchiveLimits, *, workbook_count: int) -> Iterator[list[Part]]:
    prefix = f"{name}, " if name else ""
    with open_worksheets(workbook, limits, workbook_count=workbook_count) as worksheets:
        sheets = []
        for title, lines, is_hidden in worksheets:
            label = "hidden sheet" if is_hidden else "sheet"
            sheets.append(
                Part(f"{prefix}{label} {title}", lines, may_be_other=True, is_sheet=True, is_hidden=is_hidden)
            )
        yield sheets


@contextmanager
def open_table(file: IO[bytes], layouts: Sequence[Layout], limits: ArchiveLimits) -> Iterator[FoundTable]:
    """Open the only table in a seekable stream that matches one of the layouts. Its rows are read lazily.

    Raises:
        Malformed: the file is unreadable, several parts match, or a part that would be skipped has data rows.
        Invalid: no part matches, or, while rows are read, a quoted value is never closed.
    """
    with open_parts(file, limits, with_hidden=True) as parts:
        tables: list[tuple[str, Table]] = []
        non_tables: list[_NonTable] = []
        for part in parts:
            result = _read_header(part, layouts)
            if isinstance(result, _NonTable):
                non_tables.append(result)
            elif part.is_hidden:
                raise Malformed(f"{part.name}: {HIDDEN_TABLE}")
            else:
                tables.append((part.name, result))
        yield _select_only_table(tables, non_tables)


def _select_only_table(tables: Sequence[tuple[str, Table]], non_tables: Sequence[_NonTable]) -> FoundTable:
    """Return the table, or raise an error unless there is exactly one and no other part has data rows."""
    if not tables and len(non_tables) == 1:
        raise non_tables[0].error
    if not tables:
        raise Malformed(" ".join(f"{non_table.name}: {non_table.error.text}" for non_table in non_tables))
    if len(tables) > 1:
        names = "; ".join(name for name, _ in tables)
        raise Malformed(f"The file contains {len(tables)} tables ({names}). Save each table as a separate file.")
    name, table = tables[0]
    for non_table in non_tables:
        if non_table.has_rows:
            raise Malformed(
                f"{non_table.name} has rows, but does not have the header of {name}. "
                "To include these rows, save them with that header as a separate file. Then remove them from this file."
            )
    return FoundTable(table, name, left_out=tuple(non_table.name for non_table in non_tables))


class _NonTable(NamedTuple):
    """A part whose header matches no layout. ``has_rows`` means that it nevertheless seems to hold data rows."""

    name: str
    error: Permanent
    has_rows: bool


def _read_header(part: Part, layouts: Sequence[Layout]) -> Table | _NonTable:
    lines, lines_copy = tee(part.lines)  # The copy is dropped on return, so ``tee`` does not buffer the whole table.
    try:
        # The constructor reads up to the header, and raises a ``Permanent`` error if no layout matches it.
        return Table(lines, layouts, is_sheet=part.is_sheet)
    except Permanent as error:
        first_lines: list[str] = []
        with suppress(Malformed):
            first_lines.extend(line for line in islice(lines_copy, TITLE_ROWS_MAX + 1) if line.strip())
        separators = "\t" if part.is_sheet else SEPARATORS
        has_rows = any(_has_rows(first_lines, separator, layout) for separator in separators for layout in layouts)
        return _NonTable(part.name, error, has_rows)


def _has_rows(first_lines: Sequence[str], separator: str, layout: Layout) -> bool:
    """Return whether these lines look like a continuation of the table, rather than notes or an unrelated table."""
    cells_min = max(len(layout.required) - 1, _ROW_CELLS_MIN)
    rows = (_split_filled_cells(line, separator) for line in first_lines)
    wide_rows = [cells for cells in rows if len(cells) >= cells_min]
    is_mostly_wide = bool(wide_rows) and len(wide_rows) >= len(first_lines) / 2
    if not is_mostly_wide:
        return False
    starts_with_data = any(map(_DATA_VALUE.search, wide_rows[0]))
    return starts_with_data or _nearly_matches_header(first_lines, layout)


def _split_filled_cells(line: str, separator: str) -> list[str]:
    texts = (cell.strip('" \r\n') for cell in line.split(separator))
    return [text for text in texts if text]


def _nearly_matches_header(first_lines: Sequence[str], layout: Layout) -> bool:
    """Return whether the lines have a header that lacks only one of the required columns."""
    lacking_one = combinations(layout.required, max(len(layout.required) - 1, 1))
    with suppress(Permanent):
        Table(first_lines, [replace(layout, required=required) for required in lacking_one])
        return True
    return False
