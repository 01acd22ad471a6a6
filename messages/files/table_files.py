"""Find the tables in a file: text in any usual encoding or an Excel workbook, also in a ZIP or gzip archive."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import IO, Final

from messages.errors import Malformed, Permanent
from messages.files.archives import ArchiveLimits, is_workbook, members_of
from messages.files.tables import Layout, Table
from messages.files.text import lines_of
from messages.files.workbooks import sheets_of

_TABLES: Final = ("", ".txt", ".csv", ".tsv", ".tab", ".psv", ".dat")


@dataclass(frozen=True, slots=True)
class Part:
    """A file of an archive, or a sheet of a workbook. ``name`` is empty for a plain file.

    ``may_be_other``: if it has no header, it is no broken table but notes or a document, and can be left out.
    """

    name: str
    lines: Iterator[str]
    may_be_other: bool = False
    is_sheet: bool = False


@dataclass(frozen=True, slots=True)
class FoundTable:
    """The table of a file. ``left_out`` names the other sheets and files, which the user should be told about."""

    table: Table
    name: str
    left_out: tuple[str, ...]


@contextmanager
def parts_of(file: IO[bytes], limits: ArchiveLimits) -> Iterator[Sequence[Part]]:
    """Provide what may be a table in a seekable stream. A readme is left out, and files of other kinds have no lines.

    Raises:
        Malformed: it is past a limit, encrypted or damaged. Damage may show only when the block reads.
    """
    with ExitStack() as stack:
        streams = [("", file)]
        if not is_workbook(file):
            streams = [(member.name, member.stream) for member in stack.enter_context(members_of(file, limits))]
        workbooks = [stream for _, stream in streams if is_workbook(stream)]
        parts, others = [], []
        for name, stream in streams:
            path = PurePosixPath(name.lower())
            if stream in workbooks:
                sheets = stack.enter_context(sheets_of(stream, ArchiveLimits(limits.bytes_max // len(workbooks))))
                prefix = f"{name}, sheet" if name else "sheet"
                parts += [Part(f"{prefix} {title}", lines, may_be_other=True, is_sheet=True) for title, lines in sheets]
            elif path.stem == "readme":
                continue
            elif path.suffix in _TABLES:
                parts.append(Part(name, stack.enter_context(closing(lines_of(stream)))))
            else:
                others.append(Part(name, iter(()), may_be_other=True))
        if not parts:
            raise Malformed("It has no table: no .txt or .csv file, and no visible sheet with any text.")
        yield parts + others


@contextmanager
def open_table(file: IO[bytes], layouts: Sequence[Layout], limits: ArchiveLimits) -> Iterator[FoundTable]:
    """Provide the one table of a seekable stream that fits a layout. Rows are read as the block asks for them.

    Raises:
        Malformed: as ``parts_of``, or several sheets or files fit.
        Invalid: none fits, or, while rows are read, a quotation has no end.
    """
    with parts_of(file, limits) as parts:
        tables: list[tuple[str, Table]] = []
        errors: list[tuple[str, Permanent]] = []
        for part in parts:
            try:
                tables.append((part.name, Table(part.lines, layouts, is_sheet=part.is_sheet)))
            except Permanent as error:
                if len(parts) == 1:
                    raise
                errors.append((part.name, error))
        if not tables:
            raise Malformed(" ".join(f"{name}: {error.text}" for name, error in errors))
        if len(tables) > 1:
            names = "; ".join(name for name, _ in tables)
            raise Malformed(f"It has {len(tables)} tables ({names}). Save each as a file of its own.")
        name, table = tables[0]
        yield FoundTable(table, name, tuple(name for name, _ in errors))
