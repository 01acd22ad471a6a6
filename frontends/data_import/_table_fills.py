"""Convert the rows of a spreadsheet of fills to ASAP text."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from functools import cache, partial
from operator import itemgetter
from pathlib import Path
from typing import Final, cast, get_args

from frontends.command_support.files import open_for_reading
from frontends.data_import._fill_rows import CREATED_SEPARATOR, EXTRACTED_AT_INDEX, FILLS, BatchHeader, FillRow
from frontends.data_import.batches import (
    BROKEN_ROW_ERROR,
    LIMITS,
    REFUSAL_COLUMNS,
    SourceRow,
)
from handlers.program.policy import Policy
from messages import fill_columns
from messages.dispenser import Exempt
from messages.files.table_files import open_table
from messages.files.tables import Row, Table
from messages.fill_columns import AS_IS, COLUMNS, EXEMPTION, EXTRACTED_AT, FillRows, WrongCell
from messages.record_layout import VERSION
from messages.sheets.cells import DateParser
from messages.sheets.column_map import ColumnMap
from messages.values.amounts import normalize_amount, shows_decimal_commas
from messages.values.identifiers import FIRST_YEAR
from workers.factory import now

NO_TIME: Final = "is required. Say when the extract was created, here or with --extracted-at"
"""Without its time, an old extract would overwrite the fills of a newer one."""
_EXEMPTION_INDEX: Final = COLUMNS.index(EXEMPTION)


class _ColumnSelection:
    """The columns that one file has, or for which it needs a default. For speed, the others are never translated."""

    def __init__(self, table: Table, column_map: ColumnMap) -> None:
        layout, all_columns = column_map.build_layout(FILLS)
        # AS_IS says that a row's numbers have not lost their leading zeros in a spreadsheet.
        always_kept = (AS_IS, *column_map.defaults)
        kept_indexes = [
            index
            for index, (vendor_name, column) in enumerate(zip(layout.columns, all_columns, strict=True))
            if vendor_name not in table.absent or column.name in always_kept
        ]
        self.vendor_names = [layout.columns[index] for index in kept_indexes]
        self.columns = [all_columns[index] for index in kept_indexes]
        self.select_cells = itemgetter(*kept_indexes)
        self._column_map = column_map

        index_by_name = {column.name: index for index, column in enumerate(self.columns)}
        padding_index = len(index_by_name)
        self._spread_cells: Callable[[list[str]], Sequence[str]] = itemgetter(
            *(index_by_name.get(name, padding_index) for name in COLUMNS)
        )

    def expand(self, selected_cells: Sequence[str]) -> Sequence[str]:
        """Return the translated cells in the order of ``COLUMNS``. One empty cell of padding fills all other columns."""
        return self._spread_cells([*self._column_map.translate_cells(self.columns, selected_cells), ""])


class TableFills:
    """Converts the rows of one spreadsheet. ``extracted_at`` applies to those that have no time of their own."""

    def __init__(
        self, file: Path, table: Table, column_map: ColumnMap, policy: Policy, extracted_at: datetime | None
    ) -> None:
        self.selection = _ColumnSelection(table, column_map)
        self._extracted_at = extracted_at
        self._calendar = DateParser(column_map.date_format, policy.zone)
        self._converter = _build_converter(file, column_map, self._calendar, policy)

    def read(self, rows: Iterable[Row]) -> Iterator[FillRow]:
        """Yield each row as ASAP text, or with the reason why it is refused."""
        default_header = self._build_batch_header(self._extracted_at)
        # A row whose extract time cannot be read keeps the previous row's header, so that it does not split a batch.
        batch_header = default_header
        for line, all_cells, is_whole in rows:
            origin = SourceRow(line, self.selection.select_cells(all_cells), is_whole)
            if not is_whole:
                yield FillRow(batch_header, origin, reason=BROKEN_ROW_ERROR)
                continue
            cells = self.selection.expand(origin.cells)
            time_text = cells[EXTRACTED_AT_INDEX]
            if not time_text and self._extracted_at is None:
                yield FillRow(batch_header, origin, reason=NO_TIME, column=EXTRACTED_AT)
                continue
            try:
                batch_header = self._parse_batch_header(time_text) if time_text else default_header
                asap_text = self._converter.text_of(cells)
                yield FillRow(batch_header, origin, asap_text, _parse_exemption(cells[_EXEMPTION_INDEX]))
            except WrongCell as error:
                yield FillRow(batch_header, origin, reason=error.cause, column=error.column)

    def _build_batch_header(self, extracted_at: datetime | None) -> BatchHeader:
        return BatchHeader(VERSION, fill_columns.SEPARATOR, fill_columns.TERMINATOR, extracted_at)

    def _parse_batch_header(self, text: str) -> BatchHeader:
        extract_time, _, file_time = text.partition(CREATED_SEPARATOR)
        try:
            header = self._build_batch_header(parse_extract_time(extract_time, self._calendar))
            return header._replace(created_at=parse_extract_time(file_time, self._calendar)) if file_time else header
        except ValueError as error:
            raise WrongCell(EXTRACTED_AT, str(error)) from None


def _build_converter(file: Path, column_map: ColumnMap, calendar: DateParser, policy: Policy) -> FillRows:
    may_have_decimal_commas = cache(partial(_may_have_decimal_commas, file, column_map))
    return FillRows(
        read_day=calendar.parse_date,
        ndc_digits=policy.ndc_digits,
        read_birth_day=calendar.parse_birth_date,
        read_amount=lambda text: normalize_amount(text, column_map.decimal_mark, may_have_decimal_commas),
    )


def _may_have_decimal_commas(file: Path, column_map: ColumnMap) -> bool:
    """Read the file once more, because its last quantity may show what the comma of the first one means."""
    layout, columns = column_map.build_layout(FILLS)
    quantity_index = [column.name for column in columns].index("quantity")
    with open_for_reading(file) as stream, open_table(stream, [layout], LIMITS) as opened:
        # Files that are separated by semicolons usually have decimal commas. A file of refused rows may have them too,
        # although the rows that proved it are no longer in it.
        is_likely = opened.table.separator == ";" or REFUSAL_COLUMNS[0] in opened.table.unknown
        return shows_decimal_commas(
            (row.cells[quantity_index] for row in opened.table if row.is_whole), is_likely=is_likely
        )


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
