"""Count what an import has understood of its rows. The counts have no patient's data, and their memory has a limit."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from typing import Final

from handlers.patients.names import name_words
from messages.asap.fields import ANIMAL, species_of
from messages.asap.values import Record
from messages.errors import FieldFault
from messages.fill_columns import INGREDIENTS
from messages.import_ import ImportedRows, RefusedRow
from workers.data_import.batches import Origin, ReadBatch, Survey

UNDERSTOOD, EMPTY, UNUSABLE = _VERDICTS = "understood", "empty", "unusable"
"""What a cell can be. A fault whose code is none of these makes its cell unusable, unless that is empty."""
_HASHES_MAX: Final = 20_000
"""About 2 MB. Beyond that, an estimate is within three percent."""
_HASH_BYTES: Final = 8

_Noted = tuple[Origin, FieldFault]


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
class Amount:
    """A number of different things."""

    number: int
    is_estimate: bool


@dataclass(frozen=True, slots=True)
class FillSummary:
    """The fills that are neither refused nor voids. ``unknown_drugs`` counts fills, and is None if it was not checked."""

    first_day: str | None
    last_day: str | None
    pharmacies: Amount
    patients: Amount
    for_animals: int
    unknown_drugs: int | None
    months: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class Summary:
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
        self.rows = self.warned_rows = 0
        self.lacking = Counter[str]()
        self._is_sample = is_sample
        self._cells = defaultdict[str, Counter[str]](Counter)
        self._names: dict[str, str] = {}
        self._present: set[str] = set()
        self._has_asap = False
        self._ignored: dict[str, str | None] = {}
        self._faults: dict[tuple[str, str, bool], FaultCount] = {}
        self._fills: _Fills | None = None

    def expect(self, survey: Survey) -> None:
        """Note the columns of a file."""
        name_of = survey.column_map.name_of if survey.column_map else str
        self._names = {column: name_of(column) for column in survey.sheet.header} | self._names
        self._present.update(survey.present)
        self._has_asap |= survey.column_map is None
        self._ignored.update(survey.ignored)
        if survey.sheet.name == "fills":
            self._fills = self._fills or _Fills()

    def add(self, batch: ReadBatch, result: ImportedRows | None = None) -> list[_Noted]:
        """Count a batch, and the workers' result if it was sent. Return the warnings of the rows that were taken."""
        unread = {origin.line for origin, _ in (*batch.refused, *batch.faults)}
        conflicts, remarks = list[_Noted](), list[_Noted]()
        if result is not None:
            conflicts = [noted for noted in _noted(batch, result.refused, "not_valid") if noted[0].line not in unread]
            known = {(origin.line, fault.field, fault.text) for origin, fault in batch.warnings}
            remarks = [
                (origin, fault)
                for origin, fault in _noted(batch, result.warnings, UNDERSTOOD)
                if (origin.line, fault.field, fault.text) not in known
            ]
        refused = unread | {origin.line for origin, _ in conflicts}
        warnings = [noted for noted in (*batch.warnings, *remarks) if noted[0].line not in refused]
        rows = len(batch.origins) + len(batch.refused)
        self.rows += rows
        self.warned_rows += len({origin.line for origin, _ in warnings})
        self._count_cells(batch, rows - len(unread), (*warnings, *conflicts))
        self.lacking[INGREDIENTS] += sum(fault.field == INGREDIENTS and fault.code == EMPTY for _, fault in warnings)
        self._count_faults(batch, (*batch.faults, *conflicts), is_refused=True)
        self._count_faults(batch, warnings, is_refused=False)
        if self._fills is not None and batch.fills:
            self._fills.add(batch, result)
        return warnings

    def summary(self) -> Summary:
        """Return the counts. A column that the files lack is left out, unless that is a fault."""
        shown = self._present | {fault.column for fault in self._faults.values()}
        columns = [
            ColumnCounts(column, name, cells[UNDERSTOOD], cells[EMPTY], cells[UNUSABLE])
            for column, name in self._names.items()
            if ((cells := self._cells[column])[UNDERSTOOD] and self._has_asap) or column in shown
        ]
        faults = sorted(self._faults.values(), key=lambda fault: (not fault.is_refused, -fault.rows))
        fills = self._fills.summary() if self._fills else None
        return Summary(self.rows, self._is_sample, self.warned_rows, columns, self._ignored, faults, fills)

    def _count_cells(self, batch: ReadBatch, rows: int, faults: Iterable[_Noted]) -> None:
        """Count the cells of so many rows that were read whole, with their faults, and those that refused the others."""
        unusable = {
            (fault.field, origin.line) for origin, fault in faults if verdict_of(batch, origin, fault) == UNUSABLE
        }
        by_column = Counter(column for column, _ in unusable)
        for column, empty in batch.empty.items():
            self._cells[column].update(
                {UNDERSTOOD: rows - empty - by_column[column], EMPTY: empty, UNUSABLE: by_column[column]}
            )
        refusing = {(fault.field, origin.line): verdict_of(batch, origin, fault) for origin, fault in batch.faults}
        for (column, _), verdict in refusing.items():
            self._cells[column][verdict] += 1
            self.lacking[column] += verdict == EMPTY

    def _count_faults(self, batch: ReadBatch, faults: Iterable[_Noted], *, is_refused: bool) -> None:
        lines = defaultdict[tuple[str, str, bool], set[int]](set)
        for origin, fault in faults:
            lines[fault.field, fault.text, is_refused].add(origin.line)
        for kind, its_lines in lines.items():
            self._faults.setdefault(kind, FaultCount(*kind, str(batch.file), min(its_lines))).rows += len(its_lines)


def verdict_of(batch: ReadBatch, origin: Origin, fault: FieldFault) -> str:
    """Return what a fault makes of its cell."""
    if fault.code in _VERDICTS:
        return fault.code
    return UNUSABLE if fault.field and batch.cell_of(origin, fault.field) else EMPTY


def is_for_animal(record: Record) -> bool:
    """Return whether a fill is stored as an animal's."""
    return species_of(record.pat[20], record.pat[23], record.pat[7:12]) == ANIMAL


def patient_of(record: Record) -> str:
    """Return the name and date of birth of a fill's patient, or of the animal's owner, however the name is typed."""
    return f"{name_words(record.pat[7])}{name_words(record.pat[8])}{record.born_on}"


def _noted(batch: ReadBatch, rows: Iterable[RefusedRow], code: str) -> list[_Noted]:
    return [(batch.origins[row.row], FieldFault(row.field, code, row.text)) for row in rows]


class _Distinct:
    """Counts different texts by their hashes. When it is full, it keeps only the lower half of the range of hashes."""

    def __init__(self) -> None:
        self._hashes: set[int] = set()
        self._halvings = 0

    def add(self, texts: set[str]) -> None:
        hashes = [int.from_bytes(blake2b(text.encode(), digest_size=_HASH_BYTES).digest()) for text in texts]
        self._hashes |= self._in_range(hashes)
        while len(self._hashes) > _HASHES_MAX:
            self._halvings += 1
            self._hashes = self._in_range(self._hashes)

    def amount(self, without: _Distinct | None = None) -> Amount:
        number = len(self._hashes - without._hashes if without else self._hashes) << self._halvings
        return Amount(int(float(f"{number:.3g}")) if self._halvings else number, is_estimate=self._halvings > 0)

    def _in_range(self, hashes: Iterable[int]) -> set[int]:
        limit = 256**_HASH_BYTES >> self._halvings
        return {value for value in hashes if value < limit}


class _Fills:
    def __init__(self) -> None:
        self._days = Counter[str]()
        self._pharmacies, self._further_numbers, self._patients = _Distinct(), _Distinct(), _Distinct()
        self._for_animals = self._unknown_drugs = 0
        self._are_drugs_checked = True

    def add(self, batch: ReadBatch, result: ImportedRows | None) -> None:
        unknown_drugs = result.unknown_drugs if result else None
        stored_under = result.contained.stored_under if result and result.contained else {}
        refused_rows = {refusal.row for refusal in result.refused} if result else set()
        fills = [record for record in batch.fills if record.status != "void" and record.line not in refused_rows]
        of_people = [fill for fill in fills if not is_for_animal(fill)]
        self._days.update([fill.filled_on for fill in fills])
        named = [batch.pharmacies[place] for place in {fill.pharmacy for fill in fills}]
        self._pharmacies.add({stored_under.get(pharmacy.dispenser, pharmacy.dispenser) for pharmacy in named})
        # Without the register, only a row with several numbers shows that they are one pharmacy's.
        self._further_numbers.add(
            {number for pharmacy in named for number in (pharmacy.npi, pharmacy.ncpdp) if number != pharmacy.dispenser}
        )
        self._patients.add(set(map(patient_of, of_people)))
        self._for_animals += len(fills) - len(of_people)
        self._unknown_drugs += unknown_drugs or 0
        self._are_drugs_checked &= unknown_drugs is not None

    def summary(self) -> FillSummary:
        first_day, last_day = min(self._days, default=None), max(self._days, default=None)
        months = dict.fromkeys(_months(first_day, last_day) if first_day and last_day else (), 0)
        for day, fills in self._days.items():
            months[day[:7]] += fills
        return FillSummary(
            first_day=first_day,
            last_day=last_day,
            pharmacies=self._pharmacies.amount(without=self._further_numbers),
            patients=self._patients.amount(),
            for_animals=self._for_animals,
            unknown_drugs=self._unknown_drugs if self._are_drugs_checked and self._days else None,
            months=months,
        )


def _months(first_day: str, last_day: str) -> list[str]:
    first, last = (int(day[:4]) * 12 + int(day[5:7]) - 1 for day in (first_day, last_day))
    return [f"{month // 12}-{month % 12 + 1:02}" for month in range(first, last + 1)]
