"""Read spreadsheets as a stream of batches. The same file always gives the same batches."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import tzinfo
from difflib import get_close_matches
from pathlib import Path
from random import Random
from typing import IO, Any, Final, NamedTuple, TypeVar

from pydantic import BaseModel

from messages.asap.values import Pharmacy, Record
from messages.errors import FieldFault, Invalid, Malformed
from messages.files.archives import ArchiveLimits
from messages.files.documents import toml_of
from messages.files.table_files import FoundTable, open_table
from messages.files.tables import Row, Table
from messages.import_ import Batch
from messages.sheets.cells import Calendar, has_day_first
from messages.sheets.column_map import ColumnMap, column_map_of
from messages.sheets.sheet import Column, RowReader, Sheet
from workers.command_support.files import naming, read, reading
from workers.command_support.terminal import hint

LIMITS: Final = ArchiveLimits(64 * 1024**3)
"""Six years of a large state's fills. Nothing is held in memory."""
OWN_COLUMNS: Final = ("refused_file", "refused_line", "refused_reason")
"""What the file of refused rows adds. An import ignores these."""
BATCH_BYTES: Final = 800_000
"""With one more row, this is still within the workers' limit for JSON."""
NOT_WHOLE: Final = (
    "The row has too many or too few cells, or is cut off. Repair it in a copy of the original file. "
    "A value with a separator or a line break needs quotation marks, and a complete last line needs a line break"
)
_SAMPLE_ROWS: Final = 1000
"""So many rows show the share of a fault in a file of any size, to within three percent."""
_DAY_FIRST: Final = (
    "has the day before the month, so a date like 04/03/2021 in this file could mean two days. Nothing was imported. "
    'Write date_format = "%d/%m/%Y" into a file, and name it with --columns. If only this cell is wrong, write "%m/%d/%Y".'
)

_T = TypeVar("_T")


class Origin(NamedTuple):
    """Where a row stands in its file, and its cells as they are written there."""

    line: int
    cells: Sequence[str]
    is_whole: bool = True


@dataclass(slots=True)
class ReadBatch:
    """Some rows of one file.

    Args:
        file: the file.
        header: the names of the cells in each origin.
        message: the rows that can be sent; None if there are none.
        origins: the origin of each row of the message.
        refused: the rows that cannot be sent, each with its reason.
        bytes_read: how far the file is read.
        name_of: gives the file's name for one of our columns.
        warnings: what an operator should know about rows of the message.
        faults: the columns and causes for which rows are refused, as far as that shows without the store.
        empty: for each of our columns, how many of the other rows have no value in it.
        cell_of: gives a row's cell in one of our columns, in our words.
        fills: the other rows as the workers read them, if they are fills.
        pharmacies: those of the fills.
    """

    file: Path
    header: Sequence[str]
    message: Batch | None = None
    origins: list[Origin] = field(default_factory=list)
    refused: list[tuple[Origin, str]] = field(default_factory=list)
    bytes_read: int = 0
    name_of: Callable[[str], str] = str
    warnings: Sequence[tuple[Origin, FieldFault]] = ()
    faults: Sequence[tuple[Origin, FieldFault]] = ()
    empty: Mapping[str, int] = field(default_factory=dict)
    cell_of: Callable[[Origin, str], str] = lambda _origin, _column: ""
    fills: Sequence[Record] = ()
    pharmacies: Sequence[Pharmacy] = ()

    def reason(self, column: str, text: str) -> str:
        """Return the reason for a refusal in the words of the file."""
        return f"{self.name_of(column)}: {text}" if column else text


@dataclass(frozen=True, slots=True)
class Survey:
    """What a first pass over a file has found.

    Args:
        sheet: the table.
        column_map: the vendor's way to write it. None for ASAP files, which no map changes.
        sample: rows from all over the file.
        present: our names of the columns that the file or the map's defaults have.
        ignored: the file's other columns, each with the missing column of ours that it resembles, or None.
        has_refused_rows: whether an import has written the file.
    """

    sheet: Sheet
    column_map: ColumnMap | None
    sample: Sequence[ReadBatch]
    present: Sequence[str] = ()
    ignored: Mapping[str, str | None] = field(default_factory=dict)
    has_refused_rows: bool = False


@dataclass(frozen=True, slots=True)
class SheetReader:
    """Reads the files of one table.

    Args:
        sheet: the table.
        column_map: the vendor's way to write it.
        zone: the time zone of moments that name none.
        batch_rows: the most rows in a batch. Its transaction should take well under a second.
        check: returns the faults of a row that show without the store.
        warn: returns the warnings that the workers would give a row. A dry run needs it.
    """

    sheet: Sheet
    column_map: ColumnMap
    zone: tzinfo
    batch_rows: int = 250
    check: Callable[[Any], Sequence[FieldFault]] = lambda _: ()
    warn: Callable[[Any], Sequence[FieldFault]] = lambda _: ()

    def check_header(self, file: Path) -> None:
        """Say what will not be read of a file.

        Raises:
            Malformed: it cannot be read, lacks a required column, or has the day first without a ``date_format``.
        """
        if ignored := self.survey(file, lambda *_: ()).ignored:
            hint(f"{file}: These columns of the file are not imported: {', '.join(ignored)}. --columns can map them.")

    def survey(self, file: Path, read_rows: Callable[[Table, list[Row]], Iterable[ReadBatch]] | None = None) -> Survey:
        """Check a file like ``check_header``, and read a sample. The ignored columns are returned instead of printed.

        ``read_rows`` replaces this reader's way to read the sample.
        """
        with self._opened(file) as (stream, found):
            table = found.table
            unknown = [name for name in table.unknown if name not in OWN_COLUMNS]
            if found.left_out:
                hint(f"{file}: These parts are not imported: {'; '.join(found.left_out)}.")
            rows = sample_of(table if self.column_map.date_format else self._with_month_first(table))
            sample = list(read_rows(table, rows) if read_rows else self._batches(file, rows, stream))
        layout, columns = self.column_map.layout_of(self.sheet)
        absent = [column.name for title, column in zip(layout.columns, columns, strict=True) if title in table.absent]
        return Survey(
            self.sheet,
            self.column_map,
            sample,
            present=[name for name in self.sheet.header if name not in absent or name in self.column_map.defaults],
            ignored={name: _twin_of(name, absent) for name in unknown},
            has_refused_rows=any(name in OWN_COLUMNS for name in table.unknown),
        )

    def _with_month_first(self, table: Table) -> Iterator[Row]:
        """Check every row, because the last may show that the dates of the first would be misread."""
        layout, columns = self.column_map.layout_of(self.sheet)
        places = [
            place for place, one in enumerate(columns) if one.has_dates and layout.columns[place] not in table.absent
        ]
        for row in table:
            line, cells, is_whole = row
            for place in places:
                if is_whole and has_day_first(cells[place]):
                    raise Malformed(f"line {line}, {layout.columns[place]}: {_DAY_FIRST}")
            yield row

    def batches(self, file: Path) -> Iterator[ReadBatch]:
        """Yield the rows of a file.

        Raises:
            Malformed: the file is damaged. The batches before the damage have been yielded.
        """
        with self._opened(file) as (stream, found):
            yield from self._batches(file, found.table, stream)

    def _batches(self, file: Path, table: Iterable[Row], stream: IO[bytes]) -> Iterator[ReadBatch]:
        layout, columns = self.column_map.layout_of(self.sheet)
        reader = RowReader(self.sheet, columns, Calendar(self.column_map.date_format, self.zone))
        batch, rows, size = self._empty(file, layout.columns), [], 0
        for line, cells, is_whole in table:
            origin = Origin(line, cells, is_whole)
            try:
                row, warnings = self._row(reader, columns, origin)
            except Invalid as error:
                batch.refused.append((origin, "; ".join(batch.reason(one.field, one.text) for one in error.faults)))
                batch.faults = [*batch.faults, *((origin, fault) for fault in error.faults)]
                size += sum(map(len, cells))
            else:
                rows.append(row)
                batch.origins.append(origin)
                if warnings:
                    batch.warnings = [*batch.warnings, *((origin, warning) for warning in warnings)]
                size += len(row.__pydantic_serializer__.to_json(row, exclude_none=True))
            if len(rows) + len(batch.refused) >= self.batch_rows or size >= BATCH_BYTES:
                yield self._filled(batch, rows, stream)
                batch, rows, size = self._empty(file, layout.columns), [], 0
        yield self._filled(batch, rows, stream)

    def _row(self, reader: RowReader, columns: Sequence[Column], origin: Origin) -> tuple[BaseModel, list[FieldFault]]:
        if not origin.is_whole:
            raise Invalid(NOT_WHOLE, faults=(FieldFault("", "not_valid", NOT_WHOLE),))
        row, warnings = reader.read_with_warnings(self.column_map.translated(columns, origin.cells))
        if faults := self.check(row):
            raise Invalid("The row does not fit.", faults=tuple(faults))
        return row, [*warnings, *self.warn(row)]

    def _empty(self, file: Path, header: Sequence[str]) -> ReadBatch:
        return ReadBatch(file, header, name_of=self.column_map.name_of)

    def _filled(self, batch: ReadBatch, rows: Sequence[Any], stream: IO[bytes]) -> ReadBatch:
        batch.message = self.sheet.batch.model_construct(rows=tuple(rows)) if rows else None
        batch.bytes_read = stream.tell()
        _, columns = self.column_map.layout_of(self.sheet)
        texts = [self.column_map.translated(columns, origin.cells) for origin in batch.origins]
        batch.empty = {column.name: [row[place] for row in texts].count("") for place, column in enumerate(columns)}
        batch.cell_of = cell_reader(self.column_map, columns)
        return batch

    @contextmanager
    def _opened(self, file: Path) -> Iterator[tuple[IO[bytes], FoundTable]]:
        layout, _ = self.column_map.layout_of(self.sheet)
        with reading(file) as stream, naming(file), open_table(stream, [layout], LIMITS) as found:
            yield stream, found


def sample_of(rows: Iterable[_T]) -> list[_T]:
    """Return a random sample in the order of the rows. The beginning of a sorted file says little about the rest."""
    draw = Random(0).random  # noqa: S311 - a dry run and the import must judge the same rows
    drawn = heapq.nsmallest(_SAMPLE_ROWS, enumerate(rows), key=lambda _: draw())
    return [row for _, row in sorted(drawn)]


def cell_reader(column_map: ColumnMap, columns: Sequence[Column]) -> Callable[[Origin, str], str]:
    """Return ``ReadBatch.cell_of`` for rows with these columns. A column that they lack is empty."""
    places = {column.name: place for place, column in enumerate(columns)}
    return lambda origin, name: column_map.translated(columns, origin.cells)[places[name]] if name in places else ""


def _twin_of(name: str, ours: Sequence[str]) -> str | None:
    """Return the column of ours whose name is most like this one, with or without a prefix such as ``patient.``."""
    spellings = {spelling: column for column in reversed(ours) for spelling in (column, column.rpartition(".")[2])}
    close = get_close_matches(name.casefold().replace(" ", "_"), spellings, n=1, cutoff=0.8)
    return spellings[close[0]] if close else None


def load_column_map(file: Path | None, sheet: Sheet) -> ColumnMap:
    """Return the map in a file. Without a file, the columns have our names.

    Raises:
        Malformed: it cannot be read, or does not fit the table.
    """
    if file is None:
        return ColumnMap()
    raw = read(file)
    with naming(file):
        return column_map_of(toml_of(raw), sheet)
