"""Build the profile of an import: statistics on its columns, its validation errors and its fills.

Each cell of a row counts as understood, empty or unusable. The profile contains no patient data, and its memory is
bounded.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from typing import Final

from handlers.patients.names import name_words
from messages.asap.fields import ANIMAL, resolve_species
from messages.asap.values import Record
from messages.errors import FieldFault
from messages.fill_columns import INGREDIENTS
from messages.import_ import ImportedRows, RefusedRow
from workers.data_import.batches import FileSurvey, ReadBatch, SourceRow

UNDERSTOOD: Final = "understood"
EMPTY: Final = "empty"
UNUSABLE: Final = "unusable"
_CELL_STATES: Final = (UNDERSTOOD, EMPTY, UNUSABLE)
"""A fault may have one of these as its code. Any other fault makes its cell unusable, unless the cell is empty."""
_HASHES_MAX: Final = 20_000
"""About 2 MB. Beyond that, an estimate is within three percent."""
_HASH_BYTES: Final = 8

# The numbers of fields in PAT, the patient segment of an ASAP record.
_LAST_NAME: Final = 7
_FIRST_NAME: Final = 8
_ALL_NAMES: Final = slice(7, 12)
_SPECIES: Final = 20
_ANIMAL_NAME: Final = 23

_RowFault = tuple[SourceRow, FieldFault]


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
class DistinctCount:
    """A count of distinct values, which is an estimate if there are very many."""

    number: int
    is_estimate: bool


@dataclass(frozen=True, slots=True)
class FillSummary:
    """The fills that are neither refused nor voids. ``unknown_drugs`` counts fills, and is None if it was not checked."""

    first_day: str | None
    last_day: str | None
    pharmacies: DistinctCount
    patients: DistinctCount
    for_animals: int
    unknown_drugs: int | None
    months: Mapping[str, int]
    """The number of fills in each month, such as ``2026-01``, including months without any."""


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
        self._fills: _FillStatistics | None = None

    def expect(self, survey: FileSurvey) -> None:
        """Register the columns of a file before its batches are added."""
        # ``name_of`` translates our name for a column into the vendor's. An ASAP file has no map, and keeps our names.
        name_of = survey.column_map.name_of if survey.column_map else str
        self._vendor_names = {column: name_of(column) for column in survey.sheet.header} | self._vendor_names
        self._present_columns.update(survey.present)
        self._has_asap |= survey.column_map is None
        self._ignored.update(survey.ignored)
        if survey.sheet.name == "fills":
            self._fills = self._fills or _FillStatistics()

    def add(self, batch: ReadBatch, result: ImportedRows | None = None) -> list[_RowFault]:
        """Count a batch, with the workers' result if it was sent. Return the warnings of the accepted rows."""
        # ``refused`` has one entry for each row that was not sent. ``faults`` has one for each error, including the errors of
        # rows that are sent anyway, which are already in ``origins``.
        invalid_lines = {origin.line for origin, _ in (*batch.refused, *batch.faults)}
        conflicts = _find_conflicts(batch, result, invalid_lines)
        refused_lines = invalid_lines | {origin.line for origin, _ in conflicts}
        all_warnings = (*batch.warnings, *_find_worker_warnings(batch, result))
        warnings = [(origin, warning) for origin, warning in all_warnings if origin.line not in refused_lines]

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


def is_for_animal(record: Record) -> bool:
    """Return whether a fill is stored as an animal's."""
    return resolve_species(record.pat[_SPECIES], record.pat[_ANIMAL_NAME], record.pat[_ALL_NAMES]) == ANIMAL


def build_patient_key(record: Record) -> str:
    """Return the name and date of birth of a fill's patient, or of the animal's owner, however the name is typed."""
    return f"{name_words(record.pat[_LAST_NAME])}{name_words(record.pat[_FIRST_NAME])}{record.born_on}"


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


class _Distinct:
    """Counts distinct strings by their hashes, in bounded memory.

    Whenever it is full, it keeps only the lower half of its range of hashes, so each remaining hash stands for twice
    as many strings. For example, 12,000 hashes after two halvings mean about 48,000 strings.
    """

    def __init__(self) -> None:
        self._hashes: set[int] = set()
        self._halvings = 0

    def add(self, texts: set[str]) -> None:
        hashes = [int.from_bytes(blake2b(text.encode(), digest_size=_HASH_BYTES).digest()) for text in texts]
        self._hashes |= self._filter_sampled(hashes)
        while len(self._hashes) > _HASHES_MAX:
            self._halvings += 1
            self._hashes = self._filter_sampled(self._hashes)

    def amount(self, without: _Distinct | None = None) -> DistinctCount:
        """Return the count, leaving out the strings in ``without``. An estimate has three significant digits."""
        hashes = self._hashes - without._hashes if without else self._hashes
        if not self._halvings:
            return DistinctCount(len(hashes), is_estimate=False)
        estimate = len(hashes) << self._halvings
        return DistinctCount(int(float(f"{estimate:.3g}")), is_estimate=True)

    def _filter_sampled(self, hashes: Iterable[int]) -> set[int]:
        limit = 256**_HASH_BYTES >> self._halvings
        return {value for value in hashes if value < limit}


class _FillStatistics:
    def __init__(self) -> None:
        self._fills_by_day = Counter[str]()
        self._pharmacies = _Distinct()
        self._alternate_numbers = _Distinct()
        """The NPI and NCPDP numbers of pharmacies that are already counted under another number."""
        self._patients = _Distinct()
        self._for_animals = 0
        self._unknown_drugs = 0
        self._are_drugs_checked = True

    def add(self, batch: ReadBatch, result: ImportedRows | None) -> None:
        """Count the accepted fills of a batch. ``result`` is None in a dry run."""
        unknown_drugs = result.unknown_drugs if result else None
        refused_rows = {refusal.row for refusal in result.refused} if result else set()
        # A record's "line" is its index in the batch.
        fills = [record for record in batch.fills if record.status != "void" and record.line not in refused_rows]
        human_fills = [fill for fill in fills if not is_for_animal(fill)]
        self._fills_by_day.update([fill.filled_on for fill in fills])
        self._count_pharmacies(batch, fills, result)
        self._patients.add(set(map(build_patient_key, human_fills)))
        self._for_animals += len(fills) - len(human_fills)
        self._unknown_drugs += unknown_drugs or 0
        self._are_drugs_checked &= unknown_drugs is not None

    def _count_pharmacies(self, batch: ReadBatch, fills: Sequence[Record], result: ImportedRows | None) -> None:
        # The workers translate each number of a registered pharmacy to the one under which its fills are stored.
        main_numbers = result.contained.stored_under if result and result.contained else {}
        pharmacies = [batch.pharmacies[index] for index in {fill.pharmacy for fill in fills}]
        self._pharmacies.add({main_numbers.get(pharmacy.dispenser, pharmacy.dispenser) for pharmacy in pharmacies})
        # Without that translation, only a row with several numbers shows that they belong to one pharmacy.
        alternate_numbers = {
            number
            for pharmacy in pharmacies
            for number in (pharmacy.npi, pharmacy.ncpdp)
            if number != pharmacy.dispenser
        }
        self._alternate_numbers.add(alternate_numbers)

    def summary(self) -> FillSummary:
        first_day = min(self._fills_by_day, default=None)
        last_day = max(self._fills_by_day, default=None)
        months = dict.fromkeys(_list_months(first_day, last_day) if first_day and last_day else (), 0)
        for day, fills in self._fills_by_day.items():
            months[day[:7]] += fills
        return FillSummary(
            first_day=first_day,
            last_day=last_day,
            pharmacies=self._pharmacies.amount(without=self._alternate_numbers),
            patients=self._patients.amount(),
            for_animals=self._for_animals,
            unknown_drugs=self._unknown_drugs if self._are_drugs_checked and self._fills_by_day else None,
            months=months,
        )


def _list_months(first_day: str, last_day: str) -> list[str]:
    """Return the months from one ISO date to another, such as ``["2025-12", "2026-01"]``."""
    first, last = (int(day[:4]) * 12 + int(day[5:7]) - 1 for day in (first_day, last_day))
    return [f"{month // 12}-{month % 12 + 1:02}" for month in range(first, last + 1)]
