"""Read tables and ASAP files of fills as a stream of batches."""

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
from messages.asap.stream import CutRecord, is_asap, records_of
from messages.dispenser import Exempt
from messages.errors import FieldFault, Malformed
from messages.files.archives import Member, is_workbook, members_of
from messages.files.table_files import open_table
from messages.files.tables import Row, Table
from messages.fill_columns import AS_IS, COLUMNS, EXEMPTION, EXTRACTED_AT, FillRows, WrongCell, cells_in
from messages.import_ import FILL_CHARS_MAX, SEQ_MAX, BatchRange, ImportFills
from messages.record_layout import VERSION
from messages.sheets.cells import Calendar
from messages.sheets.column_map import ColumnMap
from messages.sheets.sheet import Column, Sheet
from messages.values.amounts import plain_amount, shows_decimal_commas
from messages.values.identifiers import FIRST_YEAR
from workers.command_support.files import naming, reading
from workers.data_import.batches import (
    BATCH_BYTES,
    LIMITS,
    NOT_WHOLE,
    OWN_COLUMNS,
    Origin,
    ReadBatch,
    SheetReader,
    Survey,
    cell_reader,
    sample_of,
)
from workers.data_import.fill_checks import checked
from workers.data_import.transaction_times import date_transaction
from workers.factory import now

_BATCH_ROWS: Final = 2500
_TOO_LONG: Final = f"The row has more than {FILL_CHARS_MAX:,} characters"
_LIMITS: Final = replace(LIMITS, members_max=10_000)
"""An archive may have the daily files of many years."""
_ALL_BATCHES: Final = (BatchRange(first_seq=0, last_seq=SEQ_MAX),)
"""A file of refused rows continues an earlier import. Without a time, any stored batch may belong to its extract."""
_EXEMPTION_AT, _EXTRACTED_AT = COLUMNS.index(EXEMPTION), COLUMNS.index(EXTRACTED_AT)


class _FillSheet(Sheet):
    """The table of fills. It has no model for a row, because that would take most of the time of an import."""

    @cached_property
    def columns(self) -> tuple[Column, ...]:
        """Return all columns, in the order of an export."""
        types = dict.fromkeys(fill_columns.DATES, date) | {EXTRACTED_AT: datetime}
        return tuple(Column(name, (name,), types.get(name, str), name in fill_columns.REQUIRED) for name in COLUMNS)


FILLS: Final = _FillSheet("fills", ImportFills)


class _Form(NamedTuple):
    """What the rows of one batch have in common."""

    version: str
    separator: str
    terminator: str
    extracted_at: datetime | None
    earlier_batches: tuple[BatchRange, ...] | None = None


class _Fill(NamedTuple):
    """A row on its way into a batch. One with a ``reason`` is refused, for the sake of ``column`` if it has one."""

    form: _Form
    origin: Origin
    text: str = ""
    exemption: Exempt | None = None
    reason: str = ""
    column: str = ""


@dataclass(frozen=True, slots=True)
class FillReader:
    """Reads files of fills. The content of a file says whether it is ASAP or a table.

    Args:
        column_map: the vendor's way to write a table.
        policy: the program's time zone and numbers.
        extracted_at: when the files were made. Without it, an ASAP header or a column may say so.
        checks_rows: whether to list the rows that the workers would refuse as refused, for a dry run.
    """

    column_map: ColumnMap
    policy: Policy
    extracted_at: datetime | None = None
    checks_rows: bool = False

    def check_header(self, file: Path) -> None:
        """Say what will not be read of a file.

        Raises:
            Malformed: it cannot be read, lacks a required column, or is no ASAP file that can be imported.
        """
        with reading(file) as stream, naming(file), _asap_files(stream) as members:
            for member in members:
                next(_records_in(member), None)
        if not members:
            SheetReader(FILLS, self.column_map, self.policy.zone).check_header(file)

    def survey(self, file: Path) -> Survey:
        """Do what ``check_header`` does, and read a sample."""
        with reading(file) as stream:
            with naming(file), _asap_files(stream) as members:
                if members:
                    fills = sample_of(fill for member in members for fill in self._up_to_damage(member))
                    return Survey(FILLS, None, list(self._cut(fills, _asap_batch(file), stream)))
            reader = SheetReader(FILLS, self.column_map, self.policy.zone)
            return reader.survey(file, lambda table, rows: self._of_table(file, table, rows, stream))

    def batches(self, file: Path) -> Iterator[ReadBatch]:
        """Yield the fills of a file.

        Raises:
            Malformed: the file is damaged. The batches before the damage have been yielded.
        """
        with reading(file) as stream, naming(file):
            with _asap_files(stream) as members:
                for member in members:
                    yield from self._cut(self._of_asap(member), _asap_batch(file / member.name.lstrip("/")), stream)
            if not members:
                with open_table(stream, [self.column_map.layout_of(FILLS)[0]], LIMITS) as found:
                    yield from self._of_table(file, found.table, found.table, stream)

    def _of_table(self, file: Path, table: Table, rows: Iterable[Row], stream: IO[bytes]) -> Iterator[ReadBatch]:
        fills = _TableRows(table, rows, self, cache(partial(self._may_have_decimal_commas, file)))
        cell_of = cell_reader(self.column_map, fills.columns)
        empty = ReadBatch(file, fills.header, name_of=self.column_map.name_of, cell_of=cell_of)
        return self._cut(fills, empty, stream)

    def _up_to_damage(self, member: Member) -> Iterator[_Fill]:
        """Yield the fills of a file that has a usable header. The import reports later damage when it gets there."""
        next(_records_in(member), None)
        member.stream.seek(0)
        with suppress(Malformed):
            yield from self._of_asap(member)

    def _may_have_decimal_commas(self, file: Path) -> bool:
        """Read the file once more, because its last quantity may show what the comma of the first one means."""
        layout, columns = self.column_map.layout_of(FILLS)
        place = [column.name for column in columns].index("quantity")
        with reading(file) as stream, open_table(stream, [layout], LIMITS) as found:
            # Semicolons go with decimal commas, and a file of refused rows lacks the rows that showed them.
            is_likely = found.table.separator == ";" or OWN_COLUMNS[0] in found.table.unknown
            return shows_decimal_commas((row.cells[place] for row in found.table if row.is_whole), is_likely=is_likely)

    def _of_asap(self, member: Member) -> Iterator[_Fill]:
        for (header, separator, terminator), records in groupby(_records_in(member), attrgetter("transaction")):
            made_at, dated_records = date_transaction(header, records, self.policy.zone)
            made_at = self.extracted_at or made_at
            if made_at is None:
                raise Malformed("TH05 and TH06 do not say when it was made. Say that with --extracted-at.")
            form = _Form(header.version, separator, terminator, made_at)
            for record in dated_records:
                origin = Origin(record.line, _CellsOfRecord(record, made_at), not record.fault)
                yield _Fill(form, origin, record.text, None, record.fault)

    def _cut(self, fills: Iterable[_Fill], empty: ReadBatch, stream: IO[bytes]) -> Iterator[ReadBatch]:
        for _, of_form in groupby(fills, attrgetter("form")):
            some, size = list[_Fill](), 0
            for fill in of_form:
                is_too_long = len(fill.text) > FILL_CHARS_MAX
                some.append(fill._replace(reason=_TOO_LONG, column="") if is_too_long else fill)
                size += len(to_json(fill.text))
                if len(some) >= _BATCH_ROWS or size >= BATCH_BYTES:
                    yield self._batch(some, replace(empty, bytes_read=stream.tell()))
                    some, size = [], 0
            if some:
                yield self._batch(some, replace(empty, bytes_read=stream.tell()))

    def _batch(self, fills: Sequence[_Fill], empty: ReadBatch) -> ReadBatch:
        good = [one for one in fills if not one.reason]
        faults = [(one.origin, FieldFault(one.column, "not_valid", one.reason)) for one in fills if one.reason]
        batch = replace(empty, origins=[one.origin for one in good], faults=faults)
        if good:
            exemptions = tuple(one.exemption for one in good)
            message = ImportFills.model_construct(
                **good[0].form._asdict(),
                rows=tuple(one.text for one in good),
                exemptions=exemptions if any(exemptions) else (),
            )
            batch = checked(batch, message, now(), self.policy)
        if self.checks_rows:
            faults, batch.origins = list(batch.faults), [batch.origins[record.line] for record in batch.fills]
        batch.refused = [(origin, batch.reason(fault.field, fault.text)) for origin, fault in faults]
        return batch


def _asap_batch(file: Path) -> ReadBatch:
    return ReadBatch(file, COLUMNS, cell_of=cell_reader(ColumnMap(), FILLS.columns))


class _TableRows:
    """The rows of one table. Only the columns that it has are looked at, because most tables have few of them."""

    def __init__(
        self, table: Table, rows: Iterable[Row], reader: FillReader, may_have_decimal_commas: Callable[[], bool]
    ) -> None:
        self._table, self._map, self._extracted_at = rows, reader.column_map, reader.extracted_at
        self._has_refused_rows = any(name in OWN_COLUMNS for name in table.unknown)
        layout, columns = self._map.layout_of(FILLS)
        places = [
            place
            for place, (title, column) in enumerate(zip(layout.columns, columns, strict=True))
            if title not in table.absent or column.name in (AS_IS, *self._map.defaults)
        ]
        self.header = [layout.columns[place] for place in places]
        self.columns, self._present = [columns[place] for place in places], itemgetter(*places)
        at = {column.name: place for place, column in enumerate(self.columns)}
        self._in_our_order = itemgetter(*(at.get(name, len(at)) for name in COLUMNS))
        self._calendar = Calendar(self._map.date_format, reader.policy.zone)
        self._rows = FillRows(
            self._calendar.date_of,
            reader.policy.ndc_digits,
            read_birth_day=self._calendar.birth_date_of,
            read_amount=lambda text: plain_amount(text, self._map.decimal_mark, may_have_decimal_commas),
        )

    def __iter__(self) -> Iterator[_Fill]:
        form = usual = self._build_form(self._extracted_at)
        for line, all_cells, is_whole in self._table:
            origin = Origin(line, self._present(all_cells), is_whole)
            if not is_whole:
                yield _Fill(form, origin, reason=NOT_WHOLE)
                continue
            cells = self._in_our_order([*self._map.translated(self.columns, origin.cells), ""])
            try:
                form = self._build_form(self._moment(cells[_EXTRACTED_AT])) if cells[_EXTRACTED_AT] else usual
                yield _Fill(form, origin, self._rows.text_of(cells), _exemption(cells[_EXEMPTION_AT]))
            except WrongCell as wrong:
                yield _Fill(form, origin, reason=wrong.cause, column=wrong.column)

    def _build_form(self, extracted_at: datetime | None) -> _Form:
        earlier_batches = _ALL_BATCHES if self._has_refused_rows and extracted_at is None else None
        return _Form(VERSION, fill_columns.SEPARATOR, fill_columns.TERMINATOR, extracted_at, earlier_batches)

    def _moment(self, text: str) -> datetime:
        try:
            return moment_of(text, self._calendar)
        except ValueError as error:
            raise WrongCell(EXTRACTED_AT, str(error)) from None


def _exemption(text: str) -> Exempt | None:
    if text and text not in get_args(Exempt):
        raise WrongCell(EXEMPTION, f"must be empty or one of {', '.join(get_args(Exempt))}")
    return cast("Exempt", text) if text else None


def moment_of(text: str, calendar: Calendar) -> datetime:
    """Return when an extract was made.

    Raises:
        ValueError: the text is no moment that has passed.
    """
    moment = datetime.fromisoformat(calendar.moment(text))
    if moment.year < FIRST_YEAR or moment > now():
        raise ValueError(f"must be between the year {FIRST_YEAR} and now")
    return moment


class _CellsOfRecord(Sequence[str]):
    """A record of an ASAP file as a row of a table. Only refused records need that, so it is made on demand."""

    def __init__(self, record: CutRecord, made_at: datetime) -> None:
        self._record, self._made_at = record, made_at

    @cached_property
    def _cells(self) -> list[str]:
        return cells_in(self._record, min(self._made_at, now()))

    def __getitem__(self, place: Any) -> Any:
        return self._cells[place]

    def __len__(self) -> int:
        return len(COLUMNS)


@contextmanager
def _asap_files(stream: IO[bytes]) -> Iterator[Sequence[Member]]:
    """Provide the files in a stream if one of them is ASAP, and otherwise none."""
    if is_workbook(stream):
        yield ()
        return
    with members_of(stream, _LIMITS) as members:
        yield members if any(is_asap(member.stream) for member in members) else ()


def _records_in(member: Member) -> Iterator[CutRecord]:
    try:
        yield from records_of(member.stream)
    except Malformed as error:
        raise Malformed(f"{member.name}: {error.text}" if member.name else error.text) from None
