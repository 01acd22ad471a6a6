"""Read spreadsheets and ASAP files of fills as a stream of batches.

Every row is sent to the workers as ASAP text, so the rows of a spreadsheet are converted first. An extract is what the
state's previous system exported at one time. That time decides which of two versions of a fill wins.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import groupby
from operator import attrgetter
from pathlib import Path
from typing import IO, Final

from pydantic_core import to_json

from frontends.command_support.errors import WrongUse
from frontends.command_support.files import open_for_reading, prefix_errors_with_path
from frontends.data_import._asap_fills import AsapFills, open_asap_files
from frontends.data_import._fill_rows import FILLS, FillRow
from frontends.data_import._table_fills import NO_TIME, TableFills, parse_extract_time
from frontends.data_import.batches import (
    BATCH_BYTES,
    LIMITS,
    FileSurvey,
    ReadBatch,
    SheetReader,
    SourceRow,
    SurveyWatcher,
    build_cell_reader,
    sample_rows_randomly,
)
from frontends.data_import.fill_checks import validate_fill_batch
from handlers.program.policy import Policy
from messages.errors import FieldFault
from messages.files.archives import Member
from messages.files.table_files import open_table
from messages.files.tables import Row, Table
from messages.fill_columns import COLUMNS
from messages.import_ import FILL_CHARS_MAX, ImportFills
from messages.sheets.column_map import ColumnMap
from workers.factory import now

__all__ = ["FILLS", "FillReader", "parse_extract_time"]

_BATCH_ROWS: Final = 2500
_TOO_LONG: Final = f"The row has more than {FILL_CHARS_MAX:,} characters"


@dataclass(frozen=True, slots=True)
class FillReader:
    """Reads files of fills. A file's content shows whether it is ASAP or a spreadsheet.

    Args:
        column_map: Translates the vendor's column names, dates and values into ours.
        policy: The program's rules, including its time zone.
        extracted_at: When the files were made. If it is None, an ASAP header or a column must give the time.
        checks_rows: Whether rows that the workers would refuse count as refused already. A dry run sets this.
            It stores nothing, so its rows need no time.
    """

    column_map: ColumnMap
    policy: Policy
    extracted_at: datetime | None = None
    checks_rows: bool = False
    watch_survey: SurveyWatcher = lambda _file, _stream, rows: rows

    def survey(self, file: Path) -> FileSurvey:
        """Check a file's header, and return its columns with a random sample of its rows.

        Raises:
            WrongUse: The file is a table without a time.
        """
        with open_for_reading(file) as stream:
            with prefix_errors_with_path(file), open_asap_files(stream) as members:
                if members:
                    return self._survey_asap(file, members, stream)
            reader = SheetReader(FILLS, self.column_map, self.policy.zone, watch_survey=self.watch_survey)
            survey = reader.survey(file, lambda table, rows: self._read_table(file, table, rows, stream))
        lacks_times = any(fault.text == NO_TIME for batch in survey.sample for _, fault in batch.faults)
        if lacks_times and not any(batch.origins for batch in survey.sample):
            raise WrongUse(
                f"{file} does not say when it was extracted. Specify that with --extracted-at or in a column named "
                "extracted_at, so that an old extract cannot overwrite a newer one."
            )
        return survey

    def batches(self, file: Path) -> Iterator[ReadBatch]:
        """Yield the fills of a file.

        Raises:
            Malformed: the file is damaged. The batches before the damage have been yielded.
        """
        with open_for_reading(file) as stream, prefix_errors_with_path(file):
            with open_asap_files(stream) as members:
                if members:
                    yield from self._read_asap(file, members, stream)
                    return
            layout, _ = self.column_map.build_layout(FILLS)
            with open_table(stream, [layout], LIMITS) as opened:
                yield from self._read_table(file, opened.table, opened.table, stream)

    def _survey_asap(self, file: Path, members: Sequence[Member], stream: IO[bytes]) -> FileSurvey:
        all_fills = AsapFills(self.policy.zone, self.extracted_at).read_until_damage(members)
        fills = sample_rows_randomly(self.watch_survey(file, stream, all_fills))
        sample = list(self._split_into_batches(fills, _build_asap_template(file), stream))
        return FileSurvey(FILLS, column_map=None, sample=sample)

    def _read_asap(self, file: Path, members: Sequence[Member], stream: IO[bytes]) -> Iterator[ReadBatch]:
        reader = AsapFills(self.policy.zone, self.extracted_at)
        for member in members:
            template = _build_asap_template(file / member.name.lstrip("/"))
            yield from self._split_into_batches(reader.read(member), template, stream)

    def _read_table(self, file: Path, table: Table, rows: Iterable[Row], stream: IO[bytes]) -> Iterator[ReadBatch]:
        extracted_at = self.extracted_at or (now() if self.checks_rows else None)
        reader = TableFills(file, table, self.column_map, self.policy, extracted_at)
        cell_of = build_cell_reader(self.column_map, reader.selection.columns)
        template = ReadBatch(file, reader.selection.vendor_names, name_of=self.column_map.name_of, cell_of=cell_of)
        return self._split_into_batches(reader.read(rows), template, stream)

    def _split_into_batches(
        self, fills: Iterable[FillRow], template: ReadBatch, stream: IO[bytes]
    ) -> Iterator[ReadBatch]:
        """Yield batches of limited size. A new batch also begins wherever the shared header fields change."""
        for _, similar_fills in groupby(fills, attrgetter("batch_header")):
            pending: list[FillRow] = []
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

    def _build_batch(self, fills: Sequence[FillRow], template: ReadBatch) -> ReadBatch:
        """Return a copy of the empty ``template`` batch with these fills, validated as the workers will validate them."""
        sendable = [fill for fill in fills if not fill.reason]
        errors = [(fill.origin, FieldFault(fill.column, "not_valid", fill.reason)) for fill in fills if fill.reason]
        batch = replace(template, origins=[fill.origin for fill in sendable], faults=errors)
        if sendable:
            batch = validate_fill_batch(batch, _build_message(sendable), now(), self.policy)
        return _refuse_invalid_rows(batch) if self.checks_rows else _with_refusals(batch, errors)


def _build_asap_template(file: Path) -> ReadBatch:
    return ReadBatch(file, COLUMNS, cell_of=build_cell_reader(ColumnMap(), FILLS.columns))


def _build_message(fills: Sequence[FillRow]) -> ImportFills:
    exemptions = tuple(fill.exemption for fill in fills)
    return ImportFills.model_construct(
        **fills[0].batch_header._asdict(),
        rows=tuple(fill.text for fill in fills),
        exemptions=exemptions if any(exemptions) else (),
    )


def _with_refusals(batch: ReadBatch, errors: Iterable[tuple[SourceRow, FieldFault]]) -> ReadBatch:
    return replace(batch, refused=[(origin, batch.reason(error.field, error.text)) for origin, error in errors])


def _refuse_invalid_rows(batch: ReadBatch) -> ReadBatch:
    """Return the batch with only its valid rows, as the workers' reply would leave it. A dry run gets no reply."""
    # A record's "line" is its index in ``origins``, so the remaining records are renumbered.
    valid_origins = [batch.origins[record.line] for record in batch.fills]
    valid_fills = [record._replace(line=index) for index, record in enumerate(batch.fills)]
    return _with_refusals(replace(batch, origins=valid_origins, fills=valid_fills), batch.faults)
