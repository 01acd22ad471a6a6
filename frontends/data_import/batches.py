"""Read the spreadsheets of an import as a stream of batches. The same file always yields the same batches.

A column map translates the vendor's column names, dates and values into ours. A survey is a first pass over a file,
which checks the header and draws a sample of the rows before anything is sent.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import tzinfo
from difflib import get_close_matches
from pathlib import Path
from random import Random
from typing import IO, Any, Final, NamedTuple

from pydantic import BaseModel

from frontends.command_support.files import open_for_reading, prefix_errors_with_path, read_file_bytes
from frontends.command_support.terminal import print_stderr
from messages.asap.values import Pharmacy, Record
from messages.errors import FieldFault, Invalid, Malformed
from messages.files.archives import ArchiveLimits
from messages.files.documents import parse_toml
from messages.files.table_files import FoundTable, open_table
from messages.files.tables import Row, Table
from messages.fill_columns import COLUMNS
from messages.import_ import Batch
from messages.sheets.cells import DateParser, has_day_first
from messages.sheets.column_map import ColumnMap, parse_column_map
from messages.sheets.sheet import Column, RowReader, Sheet
from messages.values.garbled_names import is_garbled

LIMITS: Final = ArchiveLimits(bytes_max=64 * 1024**3)
"""Enough for six years of a large state's fills. Files are streamed, so their size does not affect memory."""
REFUSAL_COLUMNS: Final = ("refused_file", "refused_line", "refused_reason")
"""The columns that we add to a file of refused rows. They are ignored when that file is imported again."""
BATCH_ROWS: Final = 250
BATCH_BYTES: Final = 800_000
"""A batch ends at this size. Even with one more row, it is within the workers' limit for JSON."""
BROKEN_ROW_ERROR: Final = (
    "The row has too many or too few cells, or is cut off. Correct it in a copy of the original file. Values that "
    "contain a separator or a line break must be quoted, and the last line must end with a line break"
)
_SAMPLE_ROWS: Final = 1000
"""A sample of this size shows the share of rows with an error to within three percent, in a file of any size."""
_DAY_FIRST_ERROR: Final = (
    "has the day before the month, so a date like 04/03/2021 in this file is ambiguous. Nothing was "
    'imported. Add date_format = "%d/%m/%Y" to a mapping file, and pass that file with --columns. If '
    'only this cell is wrong, use "%m/%d/%Y".'
)


class SourceRow(NamedTuple):
    """A source row: its line in the file, and its cells as they are written there."""

    line: int
    cells: Sequence[str]
    is_whole: bool = True
    """False if the row has too many or too few cells, or is cut off."""


@dataclass(slots=True)
class ReadBatch:
    """Some rows of one file, after validation.

    Args:
        file: The file that contains the rows.
        header: The column names for the cells of each source row.
        message: The message with the rows that can be sent, or None if there are none.
        origins: The source row of each row in the message.
        refused: The rows that cannot be sent, each with its reason.
        bytes_read: How much of the file has been read.
        name_of: Returns the vendor's name for one of our columns.
        warnings: The warnings about rows in the message.
        faults: The validation errors that refuse rows, as far as they can be found without the database.
        empty: For each of our columns, how many of the valid rows have no value in it.
        cell_of: Returns a row's cell in one of our columns, translated by the column map.
        fills: The valid rows as the workers will parse them, if they are fills.
        pharmacies: The pharmacies of these fills.
    """

    file: Path
    header: Sequence[str]
    message: Batch | None = None
    origins: list[SourceRow] = field(default_factory=list)
    refused: list[tuple[SourceRow, str]] = field(default_factory=list)
    bytes_read: int = 0
    name_of: Callable[[str], str] = str
    warnings: Sequence[tuple[SourceRow, FieldFault]] = ()
    faults: Sequence[tuple[SourceRow, FieldFault]] = ()
    empty: Mapping[str, int] = field(default_factory=dict)
    cell_of: Callable[[SourceRow, str], str] = lambda _origin, _column: ""
    fills: Sequence[Record] = ()
    pharmacies: Sequence[Pharmacy] = ()

    @property
    def is_asap(self) -> bool:
        """Whether the file is an ASAP file. It has no header of its own, and is given the ``COLUMNS`` object itself."""
        return self.header is COLUMNS

    def reason(self, column: str, text: str) -> str:
        """Return the text of an error, prefixed with the vendor's name for its column."""
        return f"{self.name_of(column)}: {text}" if column else text


@dataclass(frozen=True, slots=True)
class FileSurvey:
    """The result of a first pass over a file.

    Args:
        sheet: The definition of our table.
        column_map: How the vendor writes the table. None for ASAP files, to which no map applies.
        sample: Random rows from all over the file.
        present: Our names of the columns that the file has, or for which the map has a default.
        ignored: The file's other columns, each with the missing column of ours that it resembles, or None.
        has_refused_rows: Whether this is a file of refused rows that an earlier import wrote.
    """

    sheet: Sheet
    column_map: ColumnMap | None
    sample: Sequence[ReadBatch]
    present: Sequence[str] = ()
    ignored: Mapping[str, str | None] = field(default_factory=dict)
    has_refused_rows: bool = False


type SurveyWatcher = Callable[[Path, IO[bytes], Iterable[Any]], Iterable[Any]]
"""Passes on all rows of an open file while its sample is drawn, for example to show the progress."""


@dataclass(frozen=True, slots=True)
class SheetReader:
    """Reads the files of one table.

    Args:
        sheet: The definition of our table.
        column_map: How the vendor writes the table.
        zone: The time zone of timestamps that have no offset.
        batch_rows: The maximum number of rows in a batch. Its transaction should take well under a second.
        check: Returns the validation errors of a row that can be found without the database.
        warn: Returns the warnings that the workers would give for a row. A dry run needs them.
    """

    sheet: Sheet
    column_map: ColumnMap
    zone: tzinfo
    batch_rows: int = BATCH_ROWS
    check: Callable[[Any], Sequence[FieldFault]] = lambda _: ()
    warn: Callable[[Any], Sequence[FieldFault]] = lambda _: ()
    watch_survey: SurveyWatcher = lambda _file, _stream, rows: rows

    def survey(
        self, file: Path, read_rows: Callable[[Table, list[Row]], Iterable[ReadBatch]] | None = None
    ) -> FileSurvey:
        """Check a file's header and dates, and return its columns with a sample of its rows.

        ``read_rows`` replaces this reader's way to read the sample.
        """
        with self._open_table(file) as (stream, opened):
            table = opened.table
            sample_rows = self._sample_checked_rows(file, stream, opened)
            sample = list(read_rows(table, sample_rows) if read_rows else self._read_batches(file, sample_rows, stream))
        # The layout has the vendor's names for our columns, in the same order.
        layout, columns = self.column_map.build_layout(self.sheet)
        absent = [column.name for title, column in zip(layout.columns, columns, strict=True) if title in table.absent]
        return FileSurvey(
            self.sheet,
            self.column_map,
            sample,
            present=[name for name in self.sheet.header if name not in absent or name in self.column_map.defaults],
            ignored={name: _find_similar_column(name, absent) for name in _list_unknown_columns(table)},
            has_refused_rows=any(name in REFUSAL_COLUMNS for name in table.unknown),
        )

    def _sample_checked_rows(self, file: Path, stream: IO[bytes], opened: FoundTable) -> list[Row]:
        """Print which sheets are left out, read the whole table to check its dates, and return a sample of its rows."""
        if opened.left_out:
            print_stderr(f"{file}: These sheets or files will not be imported: {'; '.join(opened.left_out)}.")
        all_rows = opened.table if self.column_map.date_format else self._reject_day_first_dates(opened.table)
        return sample_rows_randomly(self.watch_survey(file, stream, all_rows))

    def _reject_day_first_dates(self, table: Table) -> Iterator[Row]:
        """Yield the rows, checking each one: even the last row may show that the dates of the first would be misread."""
        layout, columns = self.column_map.build_layout(self.sheet)
        date_indexes = [
            index
            for index, column in enumerate(columns)
            if column.has_dates and layout.columns[index] not in table.absent
        ]
        for row in table:
            line, cells, is_whole = row
            for index in date_indexes:
                if is_whole and has_day_first(cells[index]):
                    raise Malformed(f"line {line}, {layout.columns[index]}: {_DAY_FIRST_ERROR}")
            yield row

    def batches(self, file: Path) -> Iterator[ReadBatch]:
        """Yield the rows of a file.

        Raises:
            Malformed: the file is damaged. The batches before the damage have been yielded.
        """
        with self._open_table(file) as (stream, opened):
            yield from self._read_batches(file, opened.table, stream)

    def _read_batches(self, file: Path, table: Iterable[Row], stream: IO[bytes]) -> Iterator[ReadBatch]:
        layout, columns = self.column_map.build_layout(self.sheet)
        reader = RowReader(self.sheet, columns, DateParser(self.column_map.date_format, self.zone))
        batch = self._start_batch(file, layout.columns)
        valid_rows = []
        batch_bytes = 0
        for line, cells, is_whole in table:
            origin = SourceRow(line, cells, is_whole)
            try:
                row, warnings = self._parse_row(reader, columns, origin)
            except Invalid as error:
                reasons = [batch.reason(fault.field, fault.text) for fault in error.faults]
                batch.refused.append((origin, "; ".join(reasons)))
                batch.faults = [*batch.faults, *((origin, fault) for fault in error.faults)]
                batch_bytes += sum(map(len, cells))
            else:
                valid_rows.append(row)
                batch.origins.append(origin)
                if warnings:
                    batch.warnings = [*batch.warnings, *((origin, warning) for warning in warnings)]
                batch_bytes += len(row.__pydantic_serializer__.to_json(row, exclude_none=True))
            if len(valid_rows) + len(batch.refused) >= self.batch_rows or batch_bytes >= BATCH_BYTES:
                yield self._finish_batch(batch, valid_rows, stream)
                batch = self._start_batch(file, layout.columns)
                valid_rows = []
                batch_bytes = 0
        yield self._finish_batch(batch, valid_rows, stream)

    def _parse_row(
        self, reader: RowReader, columns: Sequence[Column], origin: SourceRow
    ) -> tuple[BaseModel, list[FieldFault]]:
        """Return a row as a model, with its warnings. Raise ``Invalid`` if it fails validation."""
        if not origin.is_whole:
            raise Invalid(BROKEN_ROW_ERROR, faults=(FieldFault(field="", code="not_valid", text=BROKEN_ROW_ERROR),))
        row, warnings = reader.read_with_warnings(self.column_map.translate_cells(columns, origin.cells))
        if faults := self.check(row):
            raise Invalid("The row is not valid.", faults=tuple(faults))
        return row, [*warnings, *self.warn(row), *_list_garbled_names(row)]

    def _start_batch(self, file: Path, header: Sequence[str]) -> ReadBatch:
        return ReadBatch(file, header, name_of=self.column_map.name_of)

    def _finish_batch(self, batch: ReadBatch, rows: Sequence[Any], stream: IO[bytes]) -> ReadBatch:
        """Give the batch its message, which needs no second validation, and count its empty cells."""
        batch.message = self.sheet.batch.model_construct(rows=tuple(rows)) if rows else None
        batch.bytes_read = stream.tell()
        _, columns = self.column_map.build_layout(self.sheet)
        translated_rows = [self.column_map.translate_cells(columns, origin.cells) for origin in batch.origins]
        batch.empty = {
            column.name: [row[index] for row in translated_rows].count("") for index, column in enumerate(columns)
        }
        batch.cell_of = build_cell_reader(self.column_map, columns)
        return batch

    @contextmanager
    def _open_table(self, file: Path) -> Iterator[tuple[IO[bytes], FoundTable]]:
        layout, _ = self.column_map.build_layout(self.sheet)
        with (
            open_for_reading(file) as stream,
            prefix_errors_with_path(file),
            open_table(stream, [layout], LIMITS) as opened,
        ):
            yield stream, opened


def _list_garbled_names(row: BaseModel) -> list[FieldFault]:
    text = "seems garbled, probably because of the file's text encoding. Save the file as UTF-8"
    names = (
        (field, value)
        for field, value in row
        if field == "name" or field.endswith(("first_name", "middle_name", "last_name"))
    )
    return [FieldFault(field=field, code="not_valid", text=text) for field, name in names if name and is_garbled(name)]


def _list_unknown_columns(table: Table) -> list[str]:
    return [name for name in table.unknown if name not in REFUSAL_COLUMNS]


def sample_rows_randomly[T](rows: Iterable[T]) -> list[T]:
    """Return a random sample in the order of the rows. The beginning of a sorted file says little about the rest."""
    random_number = Random(0).random  # noqa: S311 - a dry run and the import must judge the same rows
    sampled = heapq.nsmallest(_SAMPLE_ROWS, enumerate(rows), key=lambda _: random_number())
    return [row for _, row in sorted(sampled)]


def build_cell_reader(column_map: ColumnMap, columns: Sequence[Column]) -> Callable[[SourceRow, str], str]:
    """Return ``ReadBatch.cell_of`` for rows with these columns. A column that they lack is empty."""
    indexes = {column.name: index for index, column in enumerate(columns)}

    def read_cell(origin: SourceRow, column_name: str) -> str:
        if column_name not in indexes:
            return ""
        return column_map.translate_cells(columns, origin.cells)[indexes[column_name]]

    return read_cell


def _find_similar_column(name: str, our_columns: Sequence[str]) -> str | None:
    """Return the column of ours whose name is most like this one, with or without a prefix such as ``patient.``."""
    spellings = {
        spelling: column for column in reversed(our_columns) for spelling in (column, column.rpartition(".")[2])
    }
    matches = get_close_matches(name.casefold().replace(" ", "_"), spellings, n=1, cutoff=0.8)
    return spellings[matches[0]] if matches else None


def load_column_map(file: Path | None, sheet: Sheet) -> ColumnMap:
    """Load a column map from a TOML file. Without a file, the vendor's columns have our names.

    Raises:
        Malformed: The file cannot be read, or does not fit the table.
    """
    if file is None:
        return ColumnMap()
    raw = read_file_bytes(file)
    with prefix_errors_with_path(file):
        return parse_column_map(parse_toml(raw), sheet)
