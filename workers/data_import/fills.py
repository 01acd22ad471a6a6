"""Read spreadsheets and ASAP files of fills as a stream of batches.

Every row is sent to the workers as ASAP text, so the rows of a spreadsheet are converted first. An extract is what the
state's previous system exported at one time. That time decides which of two versions of a fill wins.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import date, datetime
from functools import cache, cached_property, partial
from itertools import groupby
from operator import attrgetter, itemgetter
from pathlib import Path
from typing import IO, Any, Final, NamedTuple, cast, get_args

from pydantic_core import to_json

from handlers.program.policy import Policy
from messages import fill_columns
from messages.asap.stream import RawRecord, is_asap, split_records
from messages.dispenser import Exempt
from messages.errors import FieldFault, Malformed
from messages.files.archives import Member, is_workbook, open_members
from messages.files.table_files import open_table
from messages.files.tables import Row, Table
from messages.fill_columns import AS_IS, COLUMNS, EXEMPTION, EXTRACTED_AT, FillRows, WrongCell, convert_record_to_row
from messages.import_ import FILL_CHARS_MAX, SEQ_MAX, BatchRange, ImportFills
from messages.record_layout import VERSION
from messages.sheets.cells import DateParser
from messages.sheets.column_map import ColumnMap
from messages.sheets.sheet import Column, Sheet
from messages.values.amounts import normalize_amount, shows_decimal_commas
from messages.values.identifiers import FIRST_YEAR
from workers.command_support.files import open_for_reading, prefix_errors_with_path
from workers.data_import.batches import (
    BATCH_BYTES,
    BROKEN_ROW_ERROR,
    LIMITS,
    REFUSAL_COLUMNS,
    FileSurvey,
    ReadBatch,
    SheetReader,
    SourceRow,
    SurveyWatcher,
    build_cell_reader,
    sample_rows_randomly,
)
from workers.data_import.fill_checks import validate_fill_batch
from workers.data_import.transaction_times import find_transaction_time
from workers.factory import now

_BATCH_ROWS: Final = 2500
_TOO_LONG: Final = f"The row has more than {FILL_CHARS_MAX:,} characters"
_ASAP_ARCHIVE_LIMITS: Final = replace(LIMITS, members_max=10_000)
"""An archive may have the daily files of many years."""
_ALL_BATCHES: Final = (BatchRange(first_seq=0, last_seq=SEQ_MAX),)
"""A file of refused rows continues an earlier import. Without an extract time, any stored batch may belong to its extract."""
_CREATED: Final = ", created "
"""The ``extracted_at`` cell of a refused row can end with this and the time of its ASAP file, so that it keeps its order."""
_EXEMPTION_INDEX: Final = COLUMNS.index(EXEMPTION)
_EXTRACTED_AT_INDEX: Final = COLUMNS.index(EXTRACTED_AT)


class _FillSheet(Sheet):
    """The table of fills. It has no model for a row, because that would take most of the time of an import."""

    @cached_property
    def columns(self) -> tuple[Column, ...]:
        """Return all columns, in the order of an export."""
        types = dict.fromkeys(fill_columns.DATES, date) | {EXTRACTED_AT: datetime}
        return tuple(Column(name, (name,), types.get(name, str), name in fill_columns.REQUIRED) for name in COLUMNS)


FILLS: Final = _FillSheet("fills", ImportFills)


class _BatchHeader(NamedTuple):
    """The fields of an ``ImportFills`` message that all its rows share."""

    version: str
    """The ASAP version."""
    separator: str
    terminator: str
    extracted_at: datetime | None
    earlier_batches: tuple[BatchRange, ...] | None = None
    """The batches that belong to the same extract, if no time identifies the extract."""
    created_at: datetime | None = None
    """The time in an ASAP file's header, if the operator has given the extract another."""


class _FillRow(NamedTuple):
    """One fill that has been read, but is not in a batch yet."""

    batch_header: _BatchHeader
    origin: SourceRow
    """The source row, with its line number."""
    text: str = ""
    """The fill as ASAP text."""
    exemption: Exempt | None = None
    reason: str = ""
    """Why the row is refused. Empty if it can be sent."""
    column: str = ""
    """The column that caused the refusal, if any."""


@dataclass(frozen=True, slots=True)
class FillReader:
    """Reads files of fills. A file's content shows whether it is ASAP or a spreadsheet.

    Args:
        column_map: Translates the vendor's column names, dates and values into ours.
        policy: The program's rules, including its time zone.
        extracted_at: When the files were made. If it is None, an ASAP header or a column may give the time.
        checks_rows: Whether rows that the workers would refuse count as refused already. A dry run sets this.
    """

    column_map: ColumnMap
    policy: Policy
    extracted_at: datetime | None = None
    checks_rows: bool = False
    watch_survey: SurveyWatcher = lambda _file, _stream, rows: rows

    def check_header(self, file: Path) -> None:
        """Check a file's header, and print which of its columns and sheets will not be imported.

        Raises:
            Malformed: The file cannot be read, lacks a required column, or is an ASAP file that cannot be imported.
        """
        with open_for_reading(file) as stream, prefix_errors_with_path(file), _open_asap_files(stream) as members:
            for member in members:
                next(_read_records(member), None)
        if not members:
            SheetReader(FILLS, self.column_map, self.policy.zone).check_header(file)

    def survey(self, file: Path) -> FileSurvey:
        """Check a file's header, and return its columns with a random sample of its rows."""
        with open_for_reading(file) as stream:
            with prefix_errors_with_path(file), _open_asap_files(stream) as members:
                if members:
                    all_fills = (fill for member in members for fill in self._read_until_damage(member))
                    fills = sample_rows_randomly(self.watch_survey(file, stream, all_fills))
                    sample = list(self._split_into_batches(fills, _build_asap_template(file), stream))
                    return FileSurvey(FILLS, column_map=None, sample=sample)
            reader = SheetReader(FILLS, self.column_map, self.policy.zone, watch_survey=self.watch_survey)
            return reader.survey(file, lambda table, rows: self._read_table(file, table, rows, stream))

    def batches(self, file: Path) -> Iterator[ReadBatch]:
        """Yield the fills of a file.

        Raises:
            Malformed: the file is damaged. The batches before the damage have been yielded.
        """
        with open_for_reading(file) as stream, prefix_errors_with_path(file):
            with _open_asap_files(stream) as members:
                for member in members:
                    template = _build_asap_template(file / member.name.lstrip("/"))
                    yield from self._split_into_batches(self._read_asap(member), template, stream)
            if not members:
                layout, _ = self.column_map.build_layout(FILLS)
                with open_table(stream, [layout], LIMITS) as opened:
                    yield from self._read_table(file, opened.table, opened.table, stream)

    def _read_table(self, file: Path, table: Table, rows: Iterable[Row], stream: IO[bytes]) -> Iterator[ReadBatch]:
        may_have_decimal_commas = cache(partial(self._may_have_decimal_commas, file))
        fills = _TableRows(table, rows, self, may_have_decimal_commas)
        cell_of = build_cell_reader(self.column_map, fills.columns)
        template = ReadBatch(file, fills.header, name_of=self.column_map.name_of, cell_of=cell_of)
        return self._split_into_batches(fills, template, stream)

    def _read_until_damage(self, member: Member) -> Iterator[_FillRow]:
        """Yield the fills of a file that has a usable header. The import reports later damage when it gets there."""
        next(_read_records(member), None)
        member.stream.seek(0)
        with suppress(Malformed):
            yield from self._read_asap(member)

    def _may_have_decimal_commas(self, file: Path) -> bool:
        """Read the file once more, because its last quantity may show what the comma of the first one means."""
        layout, columns = self.column_map.build_layout(FILLS)
        quantity_index = [column.name for column in columns].index("quantity")
        with open_for_reading(file) as stream, open_table(stream, [layout], LIMITS) as opened:
            # Files that are separated by semicolons usually have decimal commas. A file of refused rows may have them too,
            # although the rows that proved it are no longer in it.
            is_likely = opened.table.separator == ";" or REFUSAL_COLUMNS[0] in opened.table.unknown
            return shows_decimal_commas(
                (row.cells[quantity_index] for row in opened.table if row.is_whole), is_likely=is_likely
            )

    def _read_asap(self, member: Member) -> Iterator[_FillRow]:
        for (header, separator, terminator), records in groupby(_read_records(member), attrgetter("transaction")):
            # Finding the time may consume some records, so ``dated_records`` replaces ``records``.
            made_at, dated_records = find_transaction_time(header, records, self.policy.zone)
            extracted_at = self.extracted_at or made_at
            if extracted_at is None:
                # TH05 and TH06 are the date and time fields of the transaction header.
                raise Malformed(
                    "TH05 and TH06 do not contain a valid creation date and time. Specify it with --extracted-at."
                )
            created_at = made_at if self.extracted_at else None
            batch_header = _BatchHeader(header.version, separator, terminator, extracted_at, created_at=created_at)
            for record in dated_records:
                origin = SourceRow(
                    record.line, _CellsOfRecord(record, extracted_at, created_at), is_whole=not record.fault
                )
                yield _FillRow(batch_header, origin, record.text, exemption=None, reason=record.fault)

    def _split_into_batches(
        self, fills: Iterable[_FillRow], template: ReadBatch, stream: IO[bytes]
    ) -> Iterator[ReadBatch]:
        """Yield batches of limited size. A new batch also begins wherever the shared header fields change."""
        for _, similar_fills in groupby(fills, attrgetter("batch_header")):
            pending: list[_FillRow] = []
            pending_bytes = 0
            for fill in similar_fills:
                is_too_long = len(fill.text) > FILL_CHARS_MAX
                pending.append(fill._replace(reason=_TOO_LONG, column="") if is_too_long else fill)
                pending_bytes += len(to_json(fill.text))
                if len(pending) >= _BATCH_ROWS or pending_bytes >= BATCH_BYTES:
                    yield self._build_batch(pending, replace(template, bytes_read=stream.tell()))
                    pending = []
                    pending_bytes = 0
            if pending:
                yield self._build_batch(pending, replace(template, bytes_read=stream.tell()))

    def _build_batch(self, fills: Sequence[_FillRow], template: ReadBatch) -> ReadBatch:
        """Return a copy of the empty ``template`` batch with these fills, validated as the workers will validate them."""
        sendable = [fill for fill in fills if not fill.reason]
        errors = [(fill.origin, FieldFault(fill.column, "not_valid", fill.reason)) for fill in fills if fill.reason]
        # ``origins`` has the source row of each row in the message, and ``faults`` has the errors of the refused rows.
        batch = replace(template, origins=[fill.origin for fill in sendable], faults=errors)
        if sendable:
            exemptions = tuple(fill.exemption for fill in sendable)
            message = ImportFills.model_construct(
                **sendable[0].batch_header._asdict(),
                rows=tuple(fill.text for fill in sendable),
                exemptions=exemptions if any(exemptions) else (),
            )
            batch = validate_fill_batch(batch, message, now(), self.policy)
        if self.checks_rows:  # No worker will reply, so apply the errors that validation has just added.
            errors = list(batch.faults)
            # ``batch.fills`` has the valid records, and a record's "line" is its index in ``origins``.
            batch.origins = [batch.origins[record.line] for record in batch.fills]
            batch.fills = [record._replace(line=index) for index, record in enumerate(batch.fills)]
        # ``batch.reason`` formats an error for the file of refused rows.
        batch.refused = [(origin, batch.reason(error.field, error.text)) for origin, error in errors]
        return batch


def _build_asap_template(file: Path) -> ReadBatch:
    return ReadBatch(file, COLUMNS, cell_of=build_cell_reader(ColumnMap(), FILLS.columns))


class _TableRows:
    """Converts the rows of one spreadsheet to ASAP text. For speed, it handles only the columns that the file has."""

    def __init__(
        self, table: Table, rows: Iterable[Row], reader: FillReader, may_have_decimal_commas: Callable[[], bool]
    ) -> None:
        self._rows = rows
        self._column_map = reader.column_map
        self._extracted_at = reader.extracted_at
        self._is_file_of_refused_rows = any(name in REFUSAL_COLUMNS for name in table.unknown)

        # The layout has the vendor's names for our columns, in the same order. A column that the file lacks is kept if it
        # has a default. So is AS_IS, which says that a row's numbers have not lost their leading zeros in a spreadsheet.
        layout, all_columns = self._column_map.build_layout(FILLS)
        always_kept = (AS_IS, *self._column_map.defaults)
        kept_indexes = [
            index
            for index, (vendor_name, column) in enumerate(zip(layout.columns, all_columns, strict=True))
            if vendor_name not in table.absent or column.name in always_kept
        ]
        self.header = [layout.columns[index] for index in kept_indexes]
        self.columns = [all_columns[index] for index in kept_indexes]
        self._select_present_cells = itemgetter(*kept_indexes)

        # Each row gets an empty cell at its end, which stands in for all the columns that were not kept.
        index_by_name = {column.name: index for index, column in enumerate(self.columns)}
        empty_cell_index = len(index_by_name)
        self._reorder_cells = itemgetter(*(index_by_name.get(name, empty_cell_index) for name in COLUMNS))

        self._calendar = DateParser(self._column_map.date_format, reader.policy.zone)
        # The converter turns a row's cells into ASAP text, with these parsers for dates and amounts.
        self._converter = FillRows(
            read_day=self._calendar.parse_date,
            ndc_digits=reader.policy.ndc_digits,  # The length of a National Drug Code.
            read_birth_day=self._calendar.parse_birth_date,
            read_amount=lambda text: normalize_amount(text, self._column_map.decimal_mark, may_have_decimal_commas),
        )

    def __iter__(self) -> Iterator[_FillRow]:
        default_header = self._build_batch_header(self._extracted_at)
        # A refused row keeps the previous row's header, so that it does not split a batch.
        batch_header = default_header
        for line, all_cells, is_whole in self._rows:
            origin = SourceRow(line, self._select_present_cells(all_cells), is_whole)
            if not is_whole:
                yield _FillRow(batch_header, origin, reason=BROKEN_ROW_ERROR)
                continue
            cells = self._reorder_cells([*self._column_map.translate_cells(self.columns, origin.cells), ""])
            try:
                if time_text := cells[_EXTRACTED_AT_INDEX]:
                    batch_header = self._parse_batch_header(time_text)
                else:
                    batch_header = default_header
                asap_text = self._converter.text_of(cells)
                yield _FillRow(batch_header, origin, asap_text, _parse_exemption(cells[_EXEMPTION_INDEX]))
            except WrongCell as error:
                yield _FillRow(batch_header, origin, reason=error.cause, column=error.column)

    def _build_batch_header(self, extracted_at: datetime | None) -> _BatchHeader:
        earlier_batches = _ALL_BATCHES if self._is_file_of_refused_rows and extracted_at is None else None
        return _BatchHeader(VERSION, fill_columns.SEPARATOR, fill_columns.TERMINATOR, extracted_at, earlier_batches)

    def _parse_batch_header(self, text: str) -> _BatchHeader:
        extract_time, _, file_time = text.partition(_CREATED)
        try:
            header = self._build_batch_header(parse_extract_time(extract_time, self._calendar))
            return header._replace(created_at=parse_extract_time(file_time, self._calendar)) if file_time else header
        except ValueError as error:
            raise WrongCell(EXTRACTED_AT, str(error)) from None


def _parse_exemption(text: str) -> Exempt | None:
    if text and text not in get_args(Exempt):
        raise WrongCell(EXEMPTION, f"must be empty or one of {', '.join(get_args(Exempt))}")
    return cast("Exempt", text) if text else None


def parse_extract_time(text: str, calendar: DateParser) -> datetime:
    """Parse the time at which an extract was made.

    Raises:
        ValueError: The text is not a time in the past.
    """
    extracted_at = datetime.fromisoformat(calendar.moment(text))
    if extracted_at.year < FIRST_YEAR or extracted_at > now():
        raise ValueError(f"must be between the year {FIRST_YEAR} and now")
    return extracted_at


class _CellsOfRecord(Sequence[str]):
    """A record of an ASAP file as a row of a table. Only refused records need that, so it is made on demand."""

    def __init__(self, record: RawRecord, extracted_at: datetime, created_at: datetime | None) -> None:
        self._record = record
        self._extracted_at = extracted_at
        self._created_at = created_at

    @cached_property
    def _cells(self) -> list[str]:
        cells = convert_record_to_row(self._record, min(self._extracted_at, now()))
        if self._created_at is not None:
            cells[_EXTRACTED_AT_INDEX] += _CREATED + min(self._created_at, now()).isoformat()
        return cells

    def __getitem__(self, index: Any) -> Any:
        return self._cells[index]

    def __len__(self) -> int:
        return len(COLUMNS)


@contextmanager
def _open_asap_files(stream: IO[bytes]) -> Iterator[Sequence[Member]]:
    """Yield the files in a stream, which may be an archive, if any of them is ASAP. Otherwise yield an empty sequence."""
    if is_workbook(stream):
        yield ()
        return
    with open_members(stream, _ASAP_ARCHIVE_LIMITS) as members:
        yield members if any(is_asap(member.stream) for member in members) else ()


def _read_records(member: Member) -> Iterator[RawRecord]:
    try:
        yield from split_records(member.stream)
    except Malformed as error:
        raise Malformed(f"{member.name}: {error.text}" if member.name else error.text) from None
