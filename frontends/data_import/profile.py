"""Build the profile of an import: statistics on its columns, its validation errors and its fills.

Each cell of a row counts as understood, empty or unusable. The profile contains no patient data, and its memory is
bounded.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from frontends.data_import.batches import FileSurvey, ReadBatch, SourceRow
from frontends.data_import.fill_statistics import FillStatistics, FillSummary
from messages.errors import FieldFault
from messages.fill_columns import INGREDIENTS
from messages.import_ import ImportedRows, RefusedRow

UNDERSTOOD: Final = "understood"
EMPTY: Final = "empty"
UNUSABLE: Final = "unusable"
_CELL_STATES: Final = (UNDERSTOOD, EMPTY, UNUSABLE)
"""A fault may have one of these as its code. Any other fault makes its cell unusable, unless the cell is empty."""
type _RowFault = tuple[SourceRow, FieldFault]


@dataclass(frozen=True, slots=True)
class ColumnCounts:
    """The cells of one column. A row that is refused before it is sent counts only in the columns that refuse it."""

    column: str
    name_in_file: str
    understood: int
    empty: int
    unusable: int


@dataclass(slots=True)
class FaultCount:
    """One kind of fault, and the first row that has it. ``column`` is empty if it is about the whole row."""

    column: str
    text: str
    is_refused: bool
    file: str
    first_line: int
    rows: int = 0


@dataclass(frozen=True, slots=True)
class ProfileSummary:
    """A profile as it is printed. ``ignored`` has the missing column of ours that each ignored one resembles."""

    rows: int
    is_sample: bool
    warned_rows: int
    columns: Sequence[ColumnCounts]
    ignored: Mapping[str, str | None]
    faults: Sequence[FaultCount]
    fills: FillSummary | None


class Profile:
    """The counts of some batches.

    ``lacking`` has, by column, the rows that are refused because it is empty, and the compounds that have no ingredients.
    """

    def __init__(self, *, is_sample: bool = False) -> None:
        self.rows = 0
        self.warned_rows = 0
        self.lacking = Counter[str]()
        self._is_sample = is_sample
        self._cell_counts = defaultdict[str, Counter[str]](Counter)
        self._vendor_names: dict[str, str] = {}
        self._present_columns: set[str] = set()
        self._has_asap = False
        self._ignored: dict[str, str | None] = {}
        self._faults: dict[tuple[str, str, bool], FaultCount] = {}
        self._fills: FillStatistics | None = None

    def expect(self, survey: FileSurvey) -> None:
        """Register the columns of a file before its batches are added."""
        # ``name_of`` translates our name for a column into the vendor's. An ASAP file has no map, and keeps our names.
        name_of = survey.column_map.name_of if survey.column_map else str
        self._vendor_names = {column: name_of(column) for column in survey.sheet.header} | self._vendor_names
        self._present_columns.update(survey.present)
        self._has_asap |= survey.column_map is None
        self._ignored.update(survey.ignored)
        if survey.sheet.name == "fills":
            self._fills = self._fills or FillStatistics()

    def add(self, batch: ReadBatch, result: ImportedRows | None = None) -> list[_RowFault]:
        """Count a batch, with the workers' result if it was sent. Return the warnings of the accepted rows."""
        invalid_lines, conflicts, warnings = _classify_rows(batch, result)
        row_count = len(batch.origins) + len(batch.refused)
        self.rows += row_count
        self.warned_rows += len({origin.line for origin, _ in warnings})
        self._count_cells(batch, row_count - len(invalid_lines), (*warnings, *conflicts))
        # A compound without ingredients is accepted with a warning, so ``_count_cells`` does not count it as lacking.
        self.lacking[INGREDIENTS] += sum(fault.field == INGREDIENTS and fault.code == EMPTY for _, fault in warnings)
        self._count_faults(batch, (*batch.faults, *conflicts), is_refused=True)
        self._count_faults(batch, warnings, is_refused=False)
        if self._fills is not None and batch.fills:
            self._fills.add(batch, result)
        return warnings

    def summary(self) -> ProfileSummary:
        """Return the counts. A column that the files lack is left out, unless that is a fault."""
        always_shown = self._present_columns | {fault.column for fault in self._faults.values()}
        columns = []
        for column, vendor_name in self._vendor_names.items():
            counts = self._cell_counts[column]
            # An ASAP file has no header, so only its values show which columns it has.
            if column in always_shown or (self._has_asap and counts[UNDERSTOOD]):
                columns.append(ColumnCounts(column, vendor_name, counts[UNDERSTOOD], counts[EMPTY], counts[UNUSABLE]))
        faults = sorted(self._faults.values(), key=lambda fault: (not fault.is_refused, -fault.rows))
        fills = self._fills.summary() if self._fills else None
        return ProfileSummary(self.rows, self._is_sample, self.warned_rows, columns, self._ignored, faults, fills)

    def _count_cells(self, batch: ReadBatch, valid_row_count: int, faults: Iterable[_RowFault]) -> None:
        """Count all cells of the valid rows, which have these ``faults``. Of an invalid row, count only the invalid cells."""
        unusable_cells = {
            (fault.field, origin.line) for origin, fault in faults if classify_cell(batch, origin, fault) == UNUSABLE
        }
        unusable_by_column = Counter(column for column, _ in unusable_cells)
        for column, empty in batch.empty.items():
            unusable = unusable_by_column[column]
            understood = valid_row_count - empty - unusable
            self._cell_counts[column].update({UNDERSTOOD: understood, EMPTY: empty, UNUSABLE: unusable})
        invalid_cells = {
            (fault.field, origin.line): classify_cell(batch, origin, fault) for origin, fault in batch.faults
        }
        for (column, _), cell_state in invalid_cells.items():
            self._cell_counts[column][cell_state] += 1
            if cell_state == EMPTY:
                self.lacking[column] += 1

    def _count_faults(self, batch: ReadBatch, faults: Iterable[_RowFault], *, is_refused: bool) -> None:
        lines_by_kind = defaultdict[tuple[str, str, bool], set[int]](set)
        for origin, fault in faults:
            lines_by_kind[fault.field, fault.text, is_refused].add(origin.line)
        for kind, lines in lines_by_kind.items():
            if kind not in self._faults:
                self._faults[kind] = FaultCount(*kind, file=str(batch.file), first_line=min(lines))
            self._faults[kind].rows += len(lines)


def classify_cell(batch: ReadBatch, origin: SourceRow, fault: FieldFault) -> str:
    """Return whether the cell that caused a fault counts as understood, empty or unusable."""
    if fault.code in _CELL_STATES:
        return fault.code
    return UNUSABLE if fault.field and batch.cell_of(origin, fault.field) else EMPTY


class _ClassifiedRows(NamedTuple):
    invalid_lines: set[int]
    """The rows that fail validation, whether or not they were sent."""
    conflicts: list[_RowFault]
    """The valid rows that the workers have refused."""
    warnings: list[_RowFault]
    """The warnings about accepted rows."""


def _classify_rows(batch: ReadBatch, result: ImportedRows | None) -> _ClassifiedRows:
    invalid_lines = {origin.line for origin, _ in (*batch.refused, *batch.faults)}
    conflicts = _find_conflicts(batch, result, invalid_lines)
    refused_lines = invalid_lines | {origin.line for origin, _ in conflicts}
    all_warnings = (*batch.warnings, *_find_worker_warnings(batch, result))
    warnings = [(origin, warning) for origin, warning in all_warnings if origin.line not in refused_lines]
    return _ClassifiedRows(invalid_lines, conflicts, warnings)


def _find_conflicts(batch: ReadBatch, result: ImportedRows | None, invalid_lines: set[int]) -> list[_RowFault]:
    """Return the workers' refusals of rows that passed validation here. They conflict with other rows or stored data."""
    if result is None:
        return []
    refusals = _attach_source_rows(batch, result.refused, "not_valid")
    return [(origin, fault) for origin, fault in refusals if origin.line not in invalid_lines]


def _find_worker_warnings(batch: ReadBatch, result: ImportedRows | None) -> list[_RowFault]:
    """Return the workers' warnings that validation had not already found here."""
    if result is None:
        return []
    local_warnings = {(origin.line, fault.field, fault.text) for origin, fault in batch.warnings}
    return [
        (origin, fault)
        for origin, fault in _attach_source_rows(batch, result.warnings, UNDERSTOOD)
        if (origin.line, fault.field, fault.text) not in local_warnings
    ]


def _attach_source_rows(batch: ReadBatch, rows: Iterable[RefusedRow], code: str) -> list[_RowFault]:
    return [(batch.origins[row.row], FieldFault(row.field, code, row.text)) for row in rows]
